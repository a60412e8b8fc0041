//! Validates and merges the fields `canaries`, `optionalCanaries` and `rules` of a suite.

use crate::{
    faults::Step,
    history::{GroupFields, Resource},
    similar::choices,
    state::{RuleName, StateChecks, canaries},
    suite::{ExperimentSpec, Variant},
    yaml::ProblemCollector,
};

/// The state checks of a variant.
pub(super) fn merged(spec: &ExperimentSpec, variant: &Variant) -> StateChecks {
    let implied: &[RuleName] = if variant.final_state.is_empty() { &[] } else { &[RuleName::FinalState] };
    StateChecks {
        canaries: [&spec.canaries[..], &variant.canaries].concat(),
        optional_canaries: variant.optional_canaries.clone(),
        rules: [&spec.rules[..], &variant.rules, implied].concat(),
        final_state: variant.final_state.clone(),
        ..StateChecks::default()
    }
}

/// Checks that the canaries in the list at `at` exist.
pub(super) fn check_names(names: &[String], at: &str, found: &mut ProblemCollector<'_>) {
    for (index, name) in names.iter().enumerate().filter(|(_, name)| !canaries::all().contains_key(*name)) {
        let valid: Vec<&str> = canaries::all().keys().map(String::as_str).collect();
        found.add(format!("{at}[{index}]"), format!("unknown canary {name:?}; {}", choices(name, &valid)));
    }
}

/// Checks the canaries of a variant, and that its steps change only those.
pub(super) fn check(spec: &ExperimentSpec, variant: &Variant, at: &str, found: &mut ProblemCollector<'_>) {
    check_names(&variant.canaries, &format!("{at}.canaries"), found);
    check_names(&variant.optional_canaries, &format!("{at}.optionalCanaries"), found);
    let installed = merged(spec, variant).canaries;
    for (group, fields) in &variant.final_state {
        let at = format!("{at}.finalState");
        found.reject_if(installed.is_empty(), &at, "describes canaries: add one to `canaries`");
        found.reject_if(
            Resource::of_name(group).is_none(),
            &at,
            format!("{group:?} must be KIND/NAME of a canary's object, for example Deployment/web"),
        );
        found.reject_if(fields.is_empty(), &at, format!("{group} needs a field, for example {{count: 1}}"));
        for mistake in fields.iter().filter_map(|(path, value)| GroupFields::mistake_in(path, value)) {
            found.add(&at, mistake);
        }
    }
    for (number, step) in variant.steps.iter().enumerate() {
        let Step::Change(changes) = step else { continue };
        for (index, change) in
            changes.0.iter().enumerate().filter(|(_, name)| canaries::change(name).is_some())
        {
            let canary = change.split('/').next().unwrap_or_default();
            found.reject_if(
                !installed.iter().any(|name| name == canary),
                format!("{at}.steps[{number}].change[{index}]"),
                format!("the canary {canary:?} is not installed: add it to `canaries`"),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::from_suite::load;

    #[test]
    fn a_wrong_name_is_reported_with_its_line_and_a_fix() {
        let suite = "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {name: a/b}\nspec:\n  hypothesis: h\n  profile: small\n  \
                     canaries: [sidecar]\n  rules: [quota]\n  variants:\n  - {name: v, steps: [{change: [sidecar/crash]}, \
                     {pause: {on: worker, for: 5s}}]}\n";
        assert_eq!(load("s.yaml", suite).unwrap()[0].state.canaries, ["sidecar"]);
        for (right, wrong, line, fix) in [
            ("[sidecar]", "[sidecar, jobs]", 7, "job"),
            ("name: v,", "name: v, finalState: {web: {count: 1}},", 10, "KIND/NAME"),
            ("name: v,", "name: v, finalState: {Pod/a: {status: 1}},", 10, "does not compare"),
            ("name: v,", "name: v, finalState: {Pod/a: {.status.podIP: 10.0.0.1}},", 10, "as \"set\""),
            ("quota", "qouta", 8, "quota"),
            ("/crash", "/crsh", 10, "sidecar/crash"),
            ("sidecar/crash", "job/create", 10, "add it to `canaries`"),
        ] {
            let error = load("s.yaml", &suite.replace(right, wrong)).unwrap_err().to_string();
            assert!(error.contains(&format!("s.yaml:{line}")) && error.contains(fix), "{error}");
        }
    }
}
