//! The tables of rules and canaries in the manual.

use recoup_clusters::kubernetes::{RISK_RULES, RiskRule};
use recoup_judge::state::{RULES, Rule};
use recoup_model::state::canaries;

use crate::tables::table;

fn code_list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    names.map(|name| format!("`{name}`")).collect::<Vec<String>>().join(", ")
}

/// One row per rule.
pub fn rules() -> String {
    let row = |rule: &Rule| {
        let limit = rule.time_limit().map(|seconds| format!(" Time limit: {seconds} s.")).unwrap_or_default();
        vec![
            format!("[{}]({}), {}", rule.name, rule.source, rule.level),
            format!("{}{limit}", rule.statement),
            rule.exceptions.to_owned(),
            code_list(rule.symptoms.iter().copied()),
            rule.case.to_owned(),
            rule.requirement().unwrap_or_default().to_owned(),
        ]
    };
    table(
        &["rule", "what must hold", "exceptions", "symptoms", "exercised by", "needs"],
        RULES.iter().map(row),
    )
}

/// One row per rule of the inspection.
pub fn risks() -> String {
    let row = |rule: &RiskRule| {
        let mark: &str = if rule.is_speculative { " (speculative)" } else { "" };
        vec![format!("`{}`{mark}", rule.name), rule.example.to_owned()]
    };
    table(&["rule", "example"], RISK_RULES.iter().map(row))
}

/// One row per canary.
pub fn canaries() -> String {
    let rows = canaries::all().iter().map(|(name, canary)| {
        vec![
            format!("`{name}`"),
            canary.description.clone(),
            code_list(canary.changes.keys().map(String::as_str)),
        ]
    });
    table(&["canary", "what it is", "changes"], rows)
}
