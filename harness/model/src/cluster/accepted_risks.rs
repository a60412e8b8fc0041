//! Lists of accepted risks. The outage that an accepted risk predicts is reported, but does not fail a run.

use serde::Deserialize;

use super::risk::Risk;
use crate::{
    similar::{choices, similar},
    state::known_issues::matches_object,
    yaml::{self, Metadata, ProblemCollector, SuiteError},
};

/// An entry of a file of `kind: AcceptedRisks`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AcceptedRisk {
    /// The rule, for example `single-node`.
    pub rule: String,
    /// The object, for example `Deployment kube-system/metrics-server`. A trailing `*` matches any suffix.
    pub object: String,
    /// Why the risk is acceptable.
    pub reason: String,
}

impl AcceptedRisk {
    /// The entry for which `--delete-emptydir-data` stands.
    pub fn any_empty_dir() -> AcceptedRisk {
        AcceptedRisk {
            rule: EMPTY_DIR.to_owned(),
            object: "*".to_owned(),
            reason: "--delete-emptydir-data".to_owned(),
        }
    }

    /// Whether the entry accepts this risk.
    pub fn matches(&self, risk: &Risk) -> bool {
        self.rule == risk.rule && matches_object(&self.object, &risk.object)
    }
}

/// The rule for stopping the only pod of a workload that has a persistent volume.
pub const ONLY_POD_WITH_VOLUME: &str = "only-pod-with-volume";
/// The rule for stopping more pods than a PodDisruptionBudget allows.
pub const DISRUPTION_BUDGET: &str = "disruption-budget";
/// The rule for creating volumes, which may cost money.
pub const PROBE_VOLUMES: &str = "probe-volumes";
/// The rule for evicting a pod with an `emptyDir`, whose data is lost.
pub const EMPTY_DIR: &str = "empty-dir";
/// The rule for evicting a pod that nothing may recreate.
pub const UNMANAGED_POD: &str = "unmanaged-pod";
/// The rules for the risks of recoup's own actions. No inspection reports them: without an entry, recoup does not act.
const RULES_OF_ACTIONS: [&str; 5] =
    [ONLY_POD_WITH_VOLUME, DISRUPTION_BUDGET, PROBE_VOLUMES, EMPTY_DIR, UNMANAGED_POD];

/// Whether the `entries` accept a risk.
pub fn is_accepted(entries: &[AcceptedRisk], rule: &str, object: &str) -> bool {
    entries.iter().any(|entry| entry.rule == rule && matches_object(&entry.object, object))
}

/// Unless the `entries` accept a risk, tells the user which entry would.
pub fn missing_entry(entries: &[AcceptedRisk], rule: &str, object: &str) -> Option<String> {
    (!is_accepted(entries, rule, object)).then(|| format!("to accept that, add `{{rule: {rule}, object: {object:?}, reason: WHY}}` to a file for --accept-risks"))
}

/// Marks the risks that an entry accepts. Returns a description of each entry that matches no risk.
pub fn accept(risks: &mut [Risk], entries: &[AcceptedRisk]) -> Vec<String> {
    for risk in risks.iter_mut() {
        if let Some(entry) = entries.iter().find(|entry| entry.matches(risk)) {
            risk.accepted = Some(entry.reason.clone());
        }
    }
    let describe = |AcceptedRisk { rule, object, .. }: &AcceptedRisk| {
        let objects = risks.iter().filter(|risk| risk.rule == *rule).map(|risk| &*risk.object);
        let advice = similar(object, objects).first().map(|known| format!("; did you mean {known:?}?"));
        format!("rule {rule}, object {object:?}{}", advice.unwrap_or_default())
    };
    let of_inspection = entries.iter().filter(|entry| !RULES_OF_ACTIONS.contains(&&*entry.rule));
    of_inspection.filter(|entry| !risks.iter().any(|risk| entry.matches(risk))).map(describe).collect()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct AcceptedRisksFile {
    api_version: String,
    kind: String,
    #[serde(default, rename = "metadata")]
    _metadata: Option<Metadata>,
    #[serde(deserialize_with = "crate::defaults::if_empty")]
    risks: Vec<AcceptedRisk>,
}

/// Parses a file of `kind: AcceptedRisks`. `rules` are the names of the inspection's rules.
///
/// # Errors
/// The problems of the file, with their locations.
pub fn load(file: &str, text: &str, rules: &[&str]) -> Result<Vec<AcceptedRisk>, SuiteError> {
    let rules: &[&str] = &[rules, &RULES_OF_ACTIONS].concat();
    let document = yaml::only_document(file, text)?;
    document.expect_kind("AcceptedRisks")?;
    let parsed: AcceptedRisksFile = document.read()?;
    let mut found = ProblemCollector::new(&document);
    found.check_header(&parsed.api_version, &parsed.kind, "AcceptedRisks");
    for (index, AcceptedRisk { rule, object, reason }) in parsed.risks.iter().enumerate() {
        let at = |field: &str| format!("risks[{index}].{field}");
        if !rules.contains(&rule.as_str()) {
            found.add(at("rule"), format!("unknown rule {rule:?}; {}", choices(rule, rules)));
        }
        found.reject_if(
            object.trim().is_empty() || object.trim_end_matches('*').contains('*'),
            at("object"),
            "must be the object that recoup prints with the risk, with an optional trailing `*`",
        );
        found.reject_if(reason.trim().is_empty(), at("reason"), "must say why the risk is acceptable");
    }
    SuiteError::check(found.into_problems())?;
    Ok(parsed.risks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(entry: &str) -> Result<Vec<AcceptedRisk>, SuiteError> {
        load(
            "a.yaml",
            &format!("apiVersion: recoup/v1\nkind: AcceptedRisks\nrisks:\n  - {entry}\n"),
            &["single-node", "swap"],
        )
    }

    #[test]
    fn a_risk_is_accepted_only_by_its_rule_and_its_object() {
        let risk =
            |rule: &str, object: &str| Risk { rule: rule.into(), object: object.into(), ..Risk::default() };
        let mut risks = [
            risk("single-node", "Deployment a/x"),
            risk("single-node", "Deployment b/x"),
            risk("swap", "Deployment a/x"),
        ];
        accept(&mut risks, &file("{rule: single-node, object: Deployment a/*, reason: r}").unwrap());
        assert_eq!(risks.each_ref().map(|risk| risk.accepted.is_some()), [true, false, false]);
        let mistyped = file("{rule: swap, object: deployment a/x, reason: r}").unwrap();
        assert_eq!(
            accept(&mut risks, &mistyped),
            [r#"rule swap, object "deployment a/x"; did you mean "Deployment a/x"?"#]
        );
    }

    #[test]
    fn every_problem_of_an_entry_has_its_location() {
        let error = file("{rule: singlenode, object: '*x', reason: ' '}").unwrap_err().to_string();
        for expected in ["a.yaml:4", "did you mean `single-node`?", "trailing `*`", "must say why"] {
            assert!(error.contains(expected), "{error}");
        }
    }
}
