//! Reports show the relevant measurements, formatted for human readers.

use crate::experiments::results;

/// The badly formatted numbers in a text, each with a reason. Ignores surrounding punctuation.
fn badly_formatted(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let words: Vec<&str> = text
        .split(|c: char| c.is_whitespace() || "<>()[]{},;\"'|=`".contains(c))
        .map(|word| word.trim_end_matches(['.', ':']))
        .filter(|word| !word.is_empty())
        .collect();
    for (n, word) in words.iter().enumerate() {
        let end = word.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(word.len());
        let (number, unit) = word.split_at(end);
        if !number.starts_with(|c: char| c.is_ascii_digit()) {
            continue;
        }
        let unit = if unit.is_empty() { words.get(n + 1).copied().unwrap_or_default() } else { unit };
        let (integer_part, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = integer_part.trim_start_matches('0').len() + fraction.len();
        let wrong = match unit {
            "us" | "µs" | "ns" => true,
            "ms" => integer_part.len() > 3 || digits > 3,
            "s" => {
                number == "0"
                    || integer_part.len() > 3
                    || (digits > 3 && integer_part != "0")
                    || fraction.len() > 2
            }
            _ => false,
        };
        if wrong {
            let from = n.saturating_sub(8);
            found.push(format!("{number} {unit}: {}", words[from..words.len().min(n + 4)].join(" ")));
        }
    }
    found
}

/// A page without its styles and scripts.
fn prose(html: &str) -> String {
    let mut text = html.to_owned();
    for tag in ["style", "script"] {
        while let Some(from) = text.find(&format!("<{tag}")) {
            let to =
                text[from..].find(&format!("</{tag}>")).map_or(text.len(), |to| from + to + tag.len() + 3);
            text.replace_range(from..to, " ");
        }
    }
    text
}

#[test]
fn badly_formatted_numbers_are_detected() {
    for text in [
        "37938208us after the fault",
        "9600ms",
        "12345 ms",
        "0.4213 s",
        "131.24 s,",
        "250 µs",
        "1.2345ms",
        "0 s",
    ] {
        assert_eq!(badly_formatted(text).len(), 1, "{text}");
    }
    for text in
        ["37.9 s", "420 ms.", "0.42 ms", "100ms", "30s", "104 s", "3 s of 7", "0.05 s", "v1.33.1", "12345"]
    {
        assert_eq!(badly_formatted(text), [""; 0], "{text}");
    }
}

/// Regression: reports showed `37938208us after the fault`, `9600ms`, and `0 s` for a nonzero duration, because each
/// place formatted durations differently.
#[test]
fn every_report_formats_durations_readably() {
    let run = results(&[
        "etcd/leader-loss/kill",
        "etcd/quorum-loss",
        "controller-manager/lease-expiry/stop",
        "kubelet/down",
        "controller-manager/under-load",
        "apiserver/instance-loss/stop",
    ]);
    let texts = [
        ("terminal", recoup_report::terminal(&run)),
        ("summary", recoup_report::summary(&run)),
        ("junit", recoup_report::junit(&run).unwrap()),
        ("html", prose(&recoup_report::html(&run))),
    ];
    for (name, text) in texts {
        assert!(text.len() > 1000, "{name} says nothing");
        assert_eq!(badly_formatted(&text), [""; 0], "{name}");
    }
}

/// Regression: the summary showed when the pod was deleted and replaced, which does not depend on kube-proxy.
#[test]
fn the_summary_of_a_stopped_kube_proxy_shows_when_its_routes_recovered() {
    let run = results(&["kube-proxy/down/frozen", "kube-proxy/down/address-reused"]);
    let summaries: Vec<String> = run.experiments.iter().map(recoup_report::summarize).collect();
    assert!(summaries[0].contains("routes right again"), "{summaries:?}");
    assert!(summaries[1].contains("last response of another Service's pod"), "{summaries:?}");
}
