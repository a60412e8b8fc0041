//! A certificate on a node's disk has expired.

use super::prelude::*;
use recoup_model::cluster::configuration::Certificate;

pub(super) const RULE: RiskRule = RiskRule {
    name: "expired-certificate",
    example: "A certificate on a node's disk has expired.",
    is_speculative: false,
    compares_nodes: false,
    check,
};

fn check(facts: &Facts) -> Vec<Finding> {
    let expired = facts.certificates.iter().filter(|certificate| certificate.days_left < 0);
    let findings = expired.map(|certificate @ Certificate { file, node, .. }| {
        let evidence = format!("The certificate {file} on {NODES} {}", certificate.time_left());
        Finding::new(format!("File {file}"), RiskTrigger::Boot, [node], evidence, "Renew it")
            .on(node)
            .about(node, [file])
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use crate::kubernetes::inspection::example::*;

    #[test]
    fn a_certificate_must_not_have_expired() {
        for (days, expected) in [(1, ""), (-1, "expired-certificate cp2")] {
            let mut facts = cluster("", "");
            let certificate = serde_json::json!({"node": "cp2", "file": "/pki/a.crt", "expires": "2000-01-01", "daysLeft": days});
            facts.certificates = vec![serde_json::from_value(certificate).unwrap()];
            assert_eq!(risks(&facts), expected);
        }
    }
}
