//! Delays packets with netem or, if netem is unavailable, with `NFQUEUE` and the agent's `delay` command.
//!
//! netem delays outgoing packets, but `delay` holds incoming packets. Held outgoing packets would count as
//! unsent, so TCP small queues would delay the following packets further. netem avoids that problem by
//! itself.
//!
//! The iptables target `CLASSIFY` selects the packets for netem, because CNI plugins overwrite packet marks. If
//! `delay` exits, packets pass without delay. The evidence for both methods is a slower TCP handshake.

use std::{
    fs::{self, File},
    io,
    path::PathBuf,
    time::Duration,
};

use recoup_action::{
    action::{ActionReport, ProcessState, Signal},
    impairment::{DelayMethod, SlowRule, Slowed},
    time::Span,
};

use crate::{
    delay::{DelaySettings, Statistics},
    error::{Error, Result, with_path},
    node::{Node, agent_binary, create_folder_of, to_json, write},
    packet_filter::{RuleSet, V4, parse_peers},
};

/// The iptables table that contains the delay rules.
const TABLE: &str = "mangle";
/// The handle of recoup's queueing discipline.
pub(super) const ROOT: &str = "7265:";
/// The class for delayed packets. Rules select it with `CLASSIFY`, because no bit of the packet mark is
/// reliably free: Calico alone uses the upper 16 bits.
const CLASS: &str = "7265:4";
/// The handle of the netem qdisc in [`CLASS`].
const NETEM: &str = "7266:";

/// Delays packets, replacing any rule with the same tag.
pub fn add(
    node: &Node,
    rule: &SlowRule,
    life: Span,
    seed: u64,
    by: Option<DelayMethod>,
) -> Result<ActionReport> {
    let ours = RuleSet::new(node, TABLE, &rule.tag)?;
    // Validate the rule before anything is changed.
    parse_peers(&rule.peers)?;
    ours.remove_delay()?;
    let added = match by {
        Some(DelayMethod::Nfqueue) => ours.add_nfqueue(rule, life, seed),
        Some(DelayMethod::Netem) => ours.add_netem(rule),
        None => ours.add_netem(rule).or_else(|_| {
            ours.remove_delay()?;
            ours.add_nfqueue(rule, life, seed)
        }),
    };
    if added.is_err() {
        ours.remove_delay()?;
    }
    Ok(ActionReport { changed: true, how: Some(added?.name().to_owned()), ..ActionReport::default() })
}

/// Removes a delay rule, and reports its final counters.
pub fn remove(node: &Node, tag: &str) -> Result<ActionReport> {
    RuleSet::new(node, TABLE, tag)?.remove_delay()
}

/// Reports a rule's current counters, if the rule is in effect.
pub fn count(node: &Node, tag: &str) -> Result<ActionReport> {
    let rule = RuleSet::new(node, TABLE, tag)?;
    let works = !rule.count_packets()?.is_empty() && (rule.device().is_some() || rule.process().is_some());
    let slowed = if works { rule.read_counters() } else { None };
    Ok(ActionReport { slowed, ..ActionReport::default() })
}

impl RuleSet<'_> {
    /// Returns the path of one of the rule's state files: `device` for netem, or `stats` and `log` for the
    /// `delay` process.
    ///
    /// The directory is named after the rule's comment, so that an undo also finds a partly created rule.
    fn file(&self, name: &str) -> PathBuf {
        // The name of a folder cannot contain a slash.
        self.node.path(&format!("/run/recoup/{}/{name}", self.comment.replace('/', ":")))
    }

    /// The device whose netem delays this rule's packets.
    fn device(&self) -> Option<String> {
        fs::read_to_string(self.file("device")).ok()
    }

    fn statistics(&self) -> Option<Statistics> {
        serde_json::from_slice(&fs::read(self.file("stats")).ok()?).ok()
    }

    /// Returns the rule's `delay` process, if it is still running.
    fn process(&self) -> Option<ProcessState> {
        self.node.find_process(&self.statistics()?.process)
    }

    fn read_counters(&self) -> Option<Slowed> {
        let Some(device) = self.device() else {
            return self.statistics().map(|statistics| statistics.slowed);
        };
        let text = self.node.run("tc", &["-s", "qdisc", "show", "dev", &device]).ok()?;
        // ` Sent 420 bytes 6 pkt (dropped 1, overlimits 0 requeues 0)`
        let ours = text.split("qdisc ").find(|part| part.split(' ').nth(1) == Some(NETEM))?;
        let words: Vec<&str> = ours.split_once("Sent ")?.1.split([' ', ',']).collect();
        let [_, _, packets, _, _, lost, ..] = words.as_slice() else { return None };
        Some(Slowed { packets: packets.parse().ok()?, lost: lost.parse().ok()?, ..Slowed::default() })
    }

    /// Removes the rule: first from the packet filter, then netem or the `delay` process.
    fn remove_delay(&self) -> Result<ActionReport> {
        let mut report = ActionReport { changed: self.remove()?, ..ActionReport::default() };
        let folder = self.file("");
        if !folder.exists() {
            return Ok(report);
        }
        report.changed = true;
        if let Some(device) = self.device() {
            report.slowed = self.read_counters();
            self.remove_netem(&device)?;
        } else {
            // On SIGTERM, the `delay` process releases all held packets and writes its final statistics.
            self.node.signal(Signal::Term, self.process().into_iter().collect());
            self.node.wait_until(|| self.process().is_none(), 60, Duration::from_millis(50));
            report.slowed = self.read_counters();
        }
        // Removing the directory also stops a `delay` process whose PID is unknown.
        match fs::remove_dir_all(&folder) {
            // The node's deadline removed the directory concurrently.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.map_err(with_path(&folder))?,
        }
        // Fails if the folder is not empty.
        let _ = fs::remove_dir(self.node.path("/run/recoup"));
        Ok(report)
    }

    fn remove_netem(&self, device: &str) -> Result<()> {
        let is_ours = || {
            let all = self.node.run("tc", &["qdisc", "show", "dev", device]).unwrap_or_default();
            all.lines().any(|line| line.contains(&format!(" {ROOT} root")))
        };
        // Delete only recoup's qdisc. The kernel then restores the default qdisc.
        if is_ours()
            && let Err(error) = self.node.run("tc", &["qdisc", "del", "dev", device, "root"])
            && is_ours()
        {
            return Err(error);
        }
        Ok(())
    }

    /// Adds netem in a dedicated class, and the iptables rules that assign packets to that class.
    fn add_netem(&self, rule: &SlowRule) -> Result<DelayMethod> {
        if !is_supported(self.node, DelayMethod::Netem) {
            return Err(Error::Unavailable { feature: "netem" });
        }
        let device = default_device(self.node);
        let before = self.node.run("tc", &["qdisc", "show", "dev", &device])?;
        let is_default = |line: &str| line.split(' ').nth(2) == Some("0:") && line.contains(" root");
        if !before.lines().any(is_default) {
            return Err(Error::CustomQdisc { device });
        }
        write(&self.file("device"), &device)?;
        create_netem(self.node, &device, &netem_options(rule))?;
        let chain = format!("POSTROUTING 1 -o {device}");
        let target = format!("CLASSIFY --set-class {CLASS}");
        self.replace(&[(&chain, "-d")], &parse_peers(&rule.peers)?, &rule.ports, &target)?;
        Ok(DelayMethod::Netem)
    }

    fn add_nfqueue(&self, rule: &SlowRule, life: Span, seed: u64) -> Result<DelayMethod> {
        let log = self.file("log");
        create_folder_of(&log)?;
        let output = File::create(&log).map_err(with_path(&log))?;
        let settings = DelaySettings { rule: rule.clone(), life, seed, stats: self.file("stats") };
        let mut child = self.node.start_agent(&["delay", &to_json(&settings)?], output.into())?;
        for _ in 0..200 {
            if child.try_wait().map_err(with_path(&log))?.is_some() {
                break;
            }
            if let Some(Statistics { queue, .. }) = self.statistics() {
                let chain = format!("PREROUTING 1 -i {}", default_device(self.node));
                let target = format!("NFQUEUE --queue-num {queue} --queue-bypass");
                self.replace(&[(&chain, "-s")], &parse_peers(&rule.peers)?, &rule.ports, &target)?;
                return Ok(DelayMethod::Nfqueue);
            }
            self.node.pause(Duration::from_millis(50));
        }
        let _ = child.kill();
        let output = fs::read_to_string(&log).unwrap_or_default();
        Err(Error::HelperStart { command: "delay", stderr: output.trim().to_owned() })
    }
}

/// The device of the default route, through which packets leave for other nodes and arrive from them.
pub(super) fn default_device(node: &Node) -> String {
    let routes = node.text("/proc/net/route").unwrap_or_default();
    let mut routes = routes.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let default = routes.find(|words| words.get(1) == Some(&"00000000") && words.get(7) == Some(&"00000000"));
    default.map_or("eth0", |words| words[0]).to_owned()
}

fn netem_options(rule: &SlowRule) -> String {
    let delay = rule.delay.0.as_micros();
    let jitter = rule.jitter.0.as_micros();
    let mut options = format!("limit 20000 delay {delay}us {jitter}us");
    if rule.loss.0 > 0 {
        options += &format!(" loss random {}.{:04}%", rule.loss.0 / 10_000, rule.loss.0 % 10_000);
    }
    if let Some(bandwidth) = rule.bandwidth {
        options += &format!(" rate {}bit", bandwidth.0);
    }
    options
}

fn create_netem(node: &Node, device: &str, options: &str) -> Result<()> {
    let tc = |words: String| node.run("tc", &words.split(' ').collect::<Vec<_>>()).map(drop);
    // The default priomap uses three bands, so recoup uses a fourth. See
    // <https://man7.org/linux/man-pages/man8/tc-prio.8.html>.
    if tc(format!("qdisc add dev {device} root handle {ROOT} prio bands 4")).is_err() {
        tc(format!("qdisc add dev {device} root handle {ROOT} htb"))?;
        tc(format!("class add dev {device} parent {ROOT} classid {CLASS} htb rate 10gbit"))?;
    }
    tc(format!("qdisc add dev {device} parent {CLASS} handle {NETEM} netem {options}"))
}

/// Runs [`test_method`] in a temporary network namespace.
fn is_supported(node: &Node, method: DelayMethod) -> bool {
    agent_binary()
        .is_ok_and(|program| node.run("unshare", &["--net", &program, "try", method.name()]).is_ok())
}

pub fn is_possible(node: &Node) -> bool {
    is_supported(node, DelayMethod::Netem) || is_supported(node, DelayMethod::Nfqueue)
}

/// Tries a method of delaying packets on the loopback device of the current network namespace.
pub fn test_method(node: &Node, method: &str) -> Result<()> {
    let add_rule = |chain: &str, target: &str| {
        let rule =
            format!("-A {chain} -s 192.0.2.1 -p tcp --dport 1 -m comment --comment recoup:try -j {target}");
        RuleSet::new(node, TABLE, "try")?.apply(V4, &[rule])
    };
    if method == DelayMethod::Netem.name() {
        create_netem(node, "lo", "limit 20000 delay 1000us 100us loss random 0.1000%")?;
        return add_rule("POSTROUTING -o lo", &format!("CLASSIFY --set-class {CLASS}"));
    }
    add_rule("PREROUTING -i lo", "NFQUEUE --queue-num 29000 --queue-bypass")?;
    match node.path("/proc/net/netfilter/nfnetlink_queue").exists() {
        true => Ok(()),
        false => Err(Error::Unavailable { feature: "NFQUEUE" }),
    }
}

#[cfg(test)]
mod tests {
    use recoup_action::quantity::{Bitrate, Percent};

    use super::*;
    use crate::{node::tests::FakeNode, packet_filter};

    /// A fake `tc` that logs its arguments and tracks the root qdisc, because few test hosts have netem. The
    /// tests in tests/kernel use the real netem.
    const TC: &str = r#"echo "tc $*" >> "$ROOT/calls"
        case "$*" in
            "-s qdisc show "*) printf 'qdisc netem 7266: parent 7265:4 limit 20000\n Sent 420 bytes 6 pkt (dropped 1, overlimits 0 requeues 0)\n' ;;
            "qdisc show "*) [ -e "$ROOT/added" ] && echo "qdisc prio 7265: root refcnt 2 bands 4" || cat "$ROOT/before" ;;
            "qdisc add dev "*" root "*) touch "$ROOT/added" ;;
            "qdisc del dev "*" root") rm "$ROOT/added" ;;
            *netem*) [ ! -e "$ROOT/rejects" ] ;;
        esac"#;

    fn fake() -> FakeNode {
        let fake = FakeNode::new();
        packet_filter::tests::install(&fake);
        fake.command("tc", TC);
        fake.command("unshare", "");
        fake.write("/before", "qdisc noqueue 0: root refcnt 2\n");
        fake
    }

    fn rule(peers: &[&str]) -> SlowRule {
        SlowRule {
            tag: "run-1/2".into(),
            peers: peers.iter().map(ToString::to_string).collect(),
            ports: vec![2380],
            delay: Span::millis(100),
            jitter: Span::millis(10),
            loss: Percent(10_000),
            bandwidth: Some(Bitrate(1_000_000)),
        }
    }

    fn add_netem(fake: &FakeNode, rule: &SlowRule) -> Result<ActionReport> {
        add(&fake.node, rule, Span::seconds(60), 1, Some(DelayMethod::Netem))
    }

    #[test]
    fn netem_is_added_in_a_class_of_its_own_and_removed_completely() {
        let fake = fake();
        let added = add_netem(&fake, &rule(&["172.18.0.7"])).unwrap();
        assert!(added.changed && added.how.as_deref() == Some("netem"), "{}", fake.calls());
        let calls = fake.calls();
        for expected in [
            " root handle 7265: prio bands 4\n",
            " parent 7265:4 handle 7266: netem limit 20000 delay 100000us 10000us loss random 1.0000% rate 1000000bit\n",
            "-I POSTROUTING 1 -o ",
            "-d 172.18.0.7 -p tcp --sport 2380 -m comment --comment recoup:run-1/2 -j CLASSIFY --set-class 7265:4\n",
            "-d 172.18.0.7 -p tcp --dport 2380 -m comment --comment recoup:run-1/2 -j CLASSIFY --set-class 7265:4\n",
        ] {
            assert!(calls.contains(expected), "{expected:?} is missing: {calls}");
        }
        let slowed = Some(Slowed { packets: 6, lost: 1, ..Slowed::default() });
        assert_eq!(count(&fake.node, "run-1/2").unwrap().slowed, slowed);
        let removed = remove(&fake.node, "run-1/2").unwrap();
        assert_eq!((removed.changed, removed.slowed), (true, slowed), "{}", fake.calls());
        assert!(!fake.node.path("/added").exists() && !fake.node.path("/run/recoup").exists());
        assert_eq!(remove(&fake.node, "run-1/2").unwrap(), ActionReport::default(), "removed twice");
    }

    #[test]
    fn a_queueing_discipline_of_somebody_else_is_left_alone() {
        let fake = fake();
        fake.write("/before", "qdisc tbf 8001: root refcnt 2 rate 1Mbit\n");
        assert!(add_netem(&fake, &rule(&[])).is_err());
        let calls = fake.calls();
        assert!(!calls.contains("qdisc add") && !calls.contains("qdisc del"), "{calls}");
        assert!(!fake.node.path("/run").exists(), "files were left behind");
    }

    #[test]
    fn a_partly_configured_netem_is_removed() {
        let fake = fake();
        fake.write("/rejects", "");
        assert!(add_netem(&fake, &rule(&[])).is_err());
        assert!(
            !fake.node.path("/added").exists() && !fake.node.path("/run/recoup").exists(),
            "{}",
            fake.calls()
        );
    }
}
