//! Replaces the names and addresses in a record that is to be published.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::Path,
};

use recoup_model::credentials::{AROUND_PROXY_HOST, HIDDEN, hide_in_urls};
use serde_json::json;

/// Replaces everything that identifies a cluster and its users. Equal names get equal replacements, so the record's
/// verdicts stay the same.
pub struct Redactor {
    /// Texts, each with its replacement.
    names: Vec<(String, String)>,
    addresses: BTreeMap<IpAddr, String>,
}

impl Redactor {
    /// Creates a redactor that also hides the kubeconfig context, the paths of the vendor's drivers, and the
    /// user's home directory.
    pub fn new(context: Option<&str>, drivers: &[String], home: Option<&str>) -> Redactor {
        let mut names = Vec::new();
        if let Some(context) = context {
            const REPLACEMENT: &str = "the-cluster";
            let name = escape(context);
            names.push((format!(r#""cluster":"{name}""#), format!(r#""cluster":"{REPLACEMENT}""#)));
            // A plain word such as `default` has other meanings elsewhere.
            if !context.chars().all(char::is_alphanumeric) {
                names.push((name, REPLACEMENT.to_owned()));
            }
        }
        for driver in drivers {
            let file = Path::new(driver).file_name().unwrap_or_default().to_string_lossy();
            names.push((escape(driver), escape(&file)));
        }
        // The home directory contains the user's name.
        if let Some(home) = home.filter(|home| home.len() > 1) {
            names.push((format!("{}/", escape(home)), "~/".to_owned()));
        }
        Redactor { names, addresses: BTreeMap::new() }
    }

    /// Replaces the names and addresses in a line of a record.
    pub fn redact(&mut self, line: &str) -> String {
        let replace = |line: String, (name, by): &(String, String)| line.replace(name, by);
        let line = self.names.iter().fold(hide_names(&replace_hosts(&hide_in_urls(line))), replace);
        let is_part = |c: char| c.is_ascii_alphanumeric() || ":.-".contains(c);
        let mut text = String::with_capacity(line.len());
        for piece in line.split_inclusive(|c: char| !is_part(c)) {
            // A sentence or a list may go on after the address.
            let word = piece.trim_end_matches(|c: char| !is_part(c) || c == '.');
            let word = if word.ends_with("::") { word } else { word.trim_end_matches(':') };
            match word.parse::<Ipv6Addr>() {
                Ok(address) => {
                    text += &self.replacement(address.into());
                    text += &piece[word.len()..];
                }
                Err(_) => self.replace_ipv4(piece, &mut text),
            }
        }
        text
    }

    /// Appends `rest` to `text` with its IPv4 addresses replaced, including those in node names such as
    /// `ip-10-0-1-2`.
    fn replace_ipv4(&mut self, mut rest: &str, text: &mut String) {
        while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
            let (before, from_digit) = rest.split_at(start);
            text.push_str(before);
            let joined_by = |separator: char| {
                let end = from_digit.find(|c: char| !c.is_ascii_digit() && c != separator);
                from_digit[..end.unwrap_or(from_digit.len())].trim_end_matches(separator)
            };
            let address = |separator: char| {
                let address = joined_by(separator).replace(separator, ".").parse::<Ipv4Addr>().ok()?;
                Some((separator, address))
            };
            let dotted = address('.')
                .filter(|(_, address)| !is_version(text, *address, &from_digit[joined_by('.').len()..]));
            let found = dotted.or_else(|| address('-'));
            let number = joined_by(found.map_or('.', |(separator, _)| separator));
            match found {
                Some((separator, address)) => {
                    text.push_str(&self.replacement(address.into()).replace('.', &separator.to_string()));
                }
                None => text.push_str(number),
            }
            rest = &from_digit[number.len()..];
        }
        text.push_str(rest);
    }

    /// The replacement for an address, from a reserved range. Loopback and unspecified addresses are kept.
    fn replacement(&mut self, address: IpAddr) -> String {
        /// The largest range that is not for real hosts: 198.18.0.0/15 (RFC 2544).
        const RANGE: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 0);
        if address.is_loopback() || address.is_unspecified() {
            return address.to_string();
        }
        let next = self.addresses.len() as u32 + 1;
        let replacement = || match address {
            IpAddr::V4(_) => Ipv4Addr::from_bits(RANGE.to_bits() + next).to_string(),
            IpAddr::V6(_) => format!("2001:db8::{next:x}"),
        };
        self.addresses.entry(address).or_insert_with(replacement).clone()
    }
}

/// True if four numbers with dots are part of a version, judging by the text before and after them.
fn is_version(before: &str, numbers: Ipv4Addr, after: &str) -> bool {
    let word =
        before.rsplit(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c)).next().unwrap_or_default();
    // For example, 5.14.0-70.13.1.1.el9.
    let is_release = word.strip_suffix('-').is_some_and(|version| {
        let parts: Vec<&str> = version.trim_start_matches('v').split('.').collect();
        parts.len() == 3 && parts.iter().all(|part| part.parse::<u32>().is_ok())
    });
    // For example, 6.6.87.2-microsoft-standard-WSL2. But a node name such as 10.0.0.7-worker starts with an
    // address.
    let [major, minor, ..] = numbers.octets();
    let has_suffix = after.strip_prefix('-').is_some_and(|rest| rest.starts_with(char::is_alphabetic))
        || after.starts_with(['+', '~', '_']);
    word == "v" || is_release || before.ends_with(r#""kernel":""#) || (has_suffix && major < 10 && minor < 50)
}

/// A text as it appears within a JSON string.
fn escape(text: &str) -> String {
    let quoted = json!(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

/// Hides the kubeconfig's user and the namespace, which appear in API errors, and the proxy, which appears in a note.
fn hide_names(line: &str) -> String {
    let hide = |line: String, (before, after): (&str, &str)| {
        let mut parts = line.split(before);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, part| text + before + "..." + &part[part.find(after).unwrap_or_default()..])
    };
    let named = [(r#"User \""#, r#"\""#), (r#"in the namespace \""#, r#"\""#), AROUND_PROXY_HOST];
    named.into_iter().fold(line.to_owned(), hide)
}

/// Replaces the host names in URLs, which may be those of API servers.
fn replace_hosts(line: &str) -> String {
    let mut parts = line.split_inclusive("://");
    let mut text = parts.next().unwrap_or_default().to_owned();
    let user = format!("{HIDDEN}@");
    for part in parts {
        let part = part.strip_prefix(&user).unwrap_or(part);
        let end = part.find(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c)).unwrap_or(part.len());
        let (host, rest) = part.split_at(end);
        let is_web = text.ends_with("http://") || text.ends_with("https://");
        let is_name = host.contains(|c: char| c.is_ascii_alphabetic());
        text += if is_web && is_name { "server.example" } else { host };
        text += rest;
    }
    text
}

#[cfg(test)]
mod tests {
    use recoup_model::credentials::proxy_note;

    use super::*;

    #[test]
    fn addresses_are_replaced_consistently_and_versions_and_times_are_kept() {
        let mut redactor = Redactor::new(None, &[], None);
        for (text, redacted) in [
            ("connect 172.18.0.5:6443, v1.36.2, 127.0.0.1.", "connect 198.18.0.1:6443, v1.36.2, 127.0.0.1."),
            ("10.0.0.7 and 172.18.0.5", "198.18.0.2 and 198.18.0.1"),
            ("ip-10-0-0-7.eu-west-1.internal", "ip-198-18-0-2.eu-west-1.internal"),
            ("[fc00::2]:443, fc00::2: refused, ::1.", "[2001:db8::3]:443, 2001:db8::3: refused, ::1."),
            ("address fc00:0:0:0::2/64 in fc00::/7", "address 2001:db8::3/64 in 2001:db8::4/7"),
            ("2026-01-31T10:23:44Z std::fs [0,-12.5,3]", "2026-01-31T10:23:44Z std::fs [0,-12.5,3]"),
        ] {
            assert_eq!(redactor.redact(text), redacted);
        }
    }

    #[test]
    fn a_version_with_four_numbers_is_not_an_address() {
        let mut redactor = Redactor::new(None, &[], None);
        for version in [
            "on 6.6.87.2-microsoft-standard-WSL2",
            "5.14.0-70.13.1.1.el9_0.x86_64",
            "v1.30.2.1, 1.7.2.1+k3s1",
            r#"{"kernel":"5.15.167.4"}"#,
        ] {
            assert_eq!(redactor.redact(version), version);
        }
        assert_eq!(
            redactor.redact("10.0.0.7-worker, dev10.0.0.7, 6.6.87.2, 10.0.0.7-6.6.87.2"),
            "198.18.0.1-worker, dev198.18.0.1, 198.18.0.2, 198.18.0.1-198.18.0.2"
        );
    }

    #[test]
    fn passwords_and_tokens_in_urls_are_skipped() {
        let line =
            r#"{"message":"https://me:hunter2@api.shop.test/x?token=hunter2 http://me:hunter2@10.0.0.7:80"}"#;
        let redacted = r#"{"message":"https://server.example/x?*** http://198.18.0.1:80"}"#;
        assert_eq!(Redactor::new(None, &[], None).redact(line), redacted);
    }

    #[test]
    fn the_user_the_namespace_and_the_proxy_of_the_kubeconfig_are_hidden() {
        let denied = "403 User \"me@corp\" cannot list \"pods\" in the namespace \"team-x\"";
        let denied = json!({ "message": denied }).to_string();
        assert_eq!(hide_names(&denied), denied.replace("me@corp", "...").replace("team-x", "..."));
        let note = |host: &str| json!({ "message": proxy_note(host), "step": 1 }).to_string();
        for host in ["gate.corp", "[fd00::1]"] {
            assert_eq!(hide_names(&note(host)), note("..."));
        }
        let unrelated = r#"{"detail":"it had not renewed its Lease through the proxy for 5 s","step":1}"#;
        assert_eq!(hide_names(unrelated), unrelated);
    }

    #[test]
    fn context_driver_and_servers_are_replaced() {
        let driver = "/opt/shop/fail-over";
        let file = "fail-over";
        let account = "arn:aws:eks:eu-west-1:123456789012:cluster/shop";
        let line = |cluster: &str, driver: &str, host: &str| {
            format!(
                r#"{{"cluster":"{cluster}","message":"{driver}: https://{host}:6443/, containerd://2.1"}}"#
            )
        };
        let mut redactor = Redactor::new(Some(account), &[driver.to_owned()], None);
        assert_eq!(
            redactor.redact(&line(account, driver, "api.shop.test")),
            line("the-cluster", file, "server.example")
        );
        // A name that is also a word is replaced only where it names the cluster.
        assert_eq!(
            Redactor::new(Some("default"), &[], None).redact(&line("default", "default", "localhost")),
            line("the-cluster", "default", "server.example")
        );
    }
}
