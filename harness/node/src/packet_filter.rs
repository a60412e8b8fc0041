//! Manages recoup's iptables rules.
//!
//! Rules are identified by an exact match of their comment, because one tag may be a prefix of another. Each
//! change is a single iptables-restore transaction, so no packet sees a partial rule set.

use std::{collections::BTreeSet, fmt::Display, net::IpAddr};

use crate::{
    error::{Error, Result},
    node::Node,
};

/// The usual API server port. A rule for this port is assumed to target the API server.
pub const API_PORT: u16 = 6443;
/// The maximum length of a tag. An iptables comment holds 255 characters:
/// <https://github.com/torvalds/linux/blob/master/include/uapi/linux/netfilter/xt_comment.h>.
const MAX_TAG: usize = 200;
/// The tool for IPv4, which is required.
pub const V4: &str = "iptables";
/// The tool for IPv6, which is optional because a kernel without IPv6 has no such packets to filter.
pub const V6: &str = "ip6tables";

pub fn parse_peers(peers: &[String]) -> Result<Vec<IpAddr>> {
    peers
        .iter()
        .map(|peer| {
            peer.parse().map_err(|source| Error::InvalidAddress {
                what: "peer address",
                value: peer.clone(),
                source,
            })
        })
        .collect()
}

/// The rules in one iptables table that share a comment.
pub struct RuleSet<'a> {
    pub node: &'a Node,
    table: &'static str,
    pub comment: String,
}

impl RuleSet<'_> {
    /// Selects the rules for a tag.
    ///
    /// # Errors
    /// Fails if the tag cannot be written as one unquoted word. Most punctuation is allowed, because a tag
    /// starts with the cluster's name, for example `kubernetes-admin@kubernetes` or
    /// `arn:aws:eks:eu-west-1:1:cluster/a`.
    pub fn new<'a>(node: &'a Node, table: &'static str, tag: &str) -> Result<RuleSet<'a>> {
        let is_allowed = |c: char| c.is_ascii_graphic() && !"\"'\\".contains(c);
        if tag.is_empty() || tag.len() > MAX_TAG || !tag.chars().all(is_allowed) {
            return Err(Error::InvalidTag { tag: tag.to_owned(), max_length: MAX_TAG });
        }
        Ok(RuleSet { node, table, comment: format!("recoup:{tag}") })
    }

    /// The rules as iptables-save prints them, with counters, for each tool that works on this node.
    fn list(&self) -> Result<Vec<(&'static str, Vec<String>)>> {
        let quoted = format!("\"{}\"", self.comment);
        let is_ours = |line: &&str| {
            let words: Vec<&str> = line.split_whitespace().collect();
            words
                .windows(2)
                .any(|pair| pair[0] == "--comment" && (pair[1] == self.comment || pair[1] == quoted))
        };
        let list = |tool| {
            let all = self.node.run(&format!("{tool}-save"), &["-c", "-t", self.table])?;
            Ok::<_, Error>((tool, all.lines().filter(is_ours).map(str::to_owned).collect()))
        };
        let mut found = vec![list(V4)?];
        found.extend(list(V6));
        Ok(found)
    }

    /// Applies iptables-restore commands atomically.
    pub fn apply(&self, tool: &str, lines: &[String]) -> Result<()> {
        let text = format!("*{}\n{}\nCOMMIT\n", self.table, lines.join("\n"));
        let restore = format!("{tool}-restore");
        self.node.run_with_input(&restore, &["--wait", "10", "--noflush"], &text).map(drop)
    }

    /// Replaces the rules with rules that jump to `target` for the given peers (addresses or CIDRs) and TCP
    /// ports. An empty list matches all peers or ports.
    ///
    /// Each entry of `chains` contains the start of a rule and the option that matches a peer, for example
    /// `("INPUT 1", "-s")`.
    pub fn replace(
        &self,
        chains: &[(&str, &str)],
        peers: &[impl Display],
        ports: &[u16],
        target: &str,
    ) -> Result<()> {
        let sides = |port| ["--sport", "--dport"].map(|side| format!(" -p tcp {side} {port}"));
        let mut ports: Vec<String> = ports.iter().flat_map(sides).collect();
        if ports.is_empty() {
            ports.push(String::new());
        }
        let peers: Vec<String> = peers.iter().map(ToString::to_string).collect();
        let present = self.list()?;
        for tool in [V4, V6] {
            let mut rules = Vec::new();
            for (chain, option) in chains {
                let in_family = peers.iter().filter(|peer| peer.contains(':') == (tool == V6));
                let mut matches: Vec<String> = in_family.map(|peer| format!(" {option} {peer}")).collect();
                if peers.is_empty() {
                    matches.push(String::new());
                }
                for peer in matches {
                    let rule = |port| {
                        format!("-I {chain}{peer}{port} -m comment --comment {} -j {target}", self.comment)
                    };
                    rules.extend(ports.iter().map(rule));
                }
            }
            match present.iter().find(|(known, _)| *known == tool) {
                _ if rules.is_empty() => {}
                Some((_, old)) => self.apply(tool, &[deletions(old), rules].concat())?,
                None if peers.is_empty() => {}
                None => return Err(Error::Unavailable { feature: tool }),
            }
        }
        Ok(())
    }

    /// Replaces the rules of one IP family with the given iptables-restore commands.
    pub fn replace_with(&self, tool: &str, lines: Vec<String>) -> Result<()> {
        let present = self.list()?.into_iter().find(|(known, _)| *known == tool);
        let old = present.map(|(_, rules)| deletions(&rules)).unwrap_or_default();
        self.apply(tool, &[old, lines].concat())
    }

    /// Adds DROP rules. Each item contains a server's address, which selects the IP family, and the rule's
    /// chain, position and matches.
    pub fn add_drops(&self, servers: impl Iterator<Item = (IpAddr, String)>) -> Result<()> {
        let (v6, v4): (BTreeSet<_>, BTreeSet<_>) = servers.partition(|(server, _)| server.is_ipv6());
        for (tool, matches) in [(V4, v4), (V6, v6)] {
            let rule = |one: String| format!("-I {one} -m comment --comment {} -j DROP", self.comment);
            let rules: Vec<String> = matches.into_iter().map(|(_, one)| rule(one)).collect();
            if !rules.is_empty() {
                self.apply(tool, &rules)?;
            }
        }
        Ok(())
    }

    /// Removes the rules, and returns whether there were any.
    pub fn remove(&self) -> Result<bool> {
        let mut present = self.list()?;
        present.retain(|(_, rules)| !rules.is_empty());
        for (tool, rules) in &present {
            // Ignore the error if a deadline removed the rules concurrently.
            if let Err(error) = self.apply(tool, &deletions(rules))
                && self.list()?.iter().any(|(left, rules)| left == tool && !rules.is_empty())
            {
                return Err(error);
            }
        }
        Ok(!present.is_empty())
    }

    /// The number of packets that each rule has matched.
    pub fn count_packets(&self) -> Result<Vec<u64>> {
        let count = |rule: String| rule.trim_start_matches('[').split(':').next()?.parse().ok();
        Ok(self.list()?.into_iter().flat_map(|(_, rules)| rules).filter_map(count).collect())
    }
}

/// Returns the iptables-restore commands that delete `rules`.
fn deletions(rules: &[String]) -> Vec<String> {
    let deletion = |rule: &String| rule.split_once("] -A").map(|(_, rule)| format!("-D{rule}"));
    rules.iter().filter_map(deletion).collect()
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    /// Installs a fake iptables that stores its rules in a file and logs its input. It supports IPv6 if the
    /// file `v6` exists.
    pub fn install(fake: &FakeNode) {
        fake.command("iptables-save", r#"cat "$ROOT/rules" 2> /dev/null; true"#);
        fake.command("ip6tables-save", r#"[ -e "$ROOT/v6" ]"#);
        let restore = r#"while read -r line; do
            echo "$line" >> "$ROOT/calls"
            case $line in
                -I*) echo "[3:180] $line" | sed 's/-I \([A-Z]*\) 1/-A \1/' >> "$ROOT/rules" ;;
                -D*) grep -vxF -e "[3:180] -A${line#-D}" "$ROOT/rules" > "$ROOT/rest"; mv "$ROOT/rest" "$ROOT/rules" ;;
            esac
        done"#;
        fake.command("iptables-restore", restore);
        fake.command("ip6tables-restore", r#"sed 's/^/v6 /' >> "$ROOT/calls""#);
    }

    #[test]
    fn a_tag_is_one_word_and_may_begin_with_the_context_of_a_cluster() {
        let is_valid = |tag: &str| RuleSet::new(&FakeNode::new().node, "filter", tag).is_ok();
        for tag in ["", "two words", "a\n-F", "\"", &"x".repeat(300)] {
            assert!(!is_valid(tag), "{tag:?} was accepted");
        }
        assert!(is_valid("kubernetes-admin@kubernetes-1") && is_valid("arn:aws:eks:eu-west-1:1:cluster/a-1"));
    }

    #[test]
    fn only_rules_with_the_whole_comment_are_replaced_counted_and_removed() {
        let fake = FakeNode::new();
        install(&fake);
        let rules = |tag: &str| RuleSet::new(&fake.node, "filter", tag).unwrap();
        let replace =
            |tag: &str, peers: &[IpAddr]| rules(tag).replace(&[("INPUT 1", "-s")], peers, &[], "DROP");
        for tag in ["1", "1", "10"] {
            replace(tag, &[]).unwrap();
        }
        assert_eq!(rules("1").count_packets().unwrap(), [3], "replaced, not added");
        let v6 = ["fc00::7".parse().unwrap()];
        assert_eq!(replace("1", &v6).unwrap_err().full_message(), "ip6tables does not work on this node");
        assert!(rules("1").remove().unwrap() && !rules("1").remove().unwrap());
        assert_eq!(rules("10").count_packets().unwrap(), [3], "another tag's rules stay");
        fake.write("/v6", "");
        replace("1", &v6).unwrap();
        assert!(fake.calls().contains("v6 -I INPUT 1 -s fc00::7 -m comment"), "{}", fake.calls());
    }
}
