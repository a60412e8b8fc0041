//! Selects and shuffles the scenarios of a game day.

use std::{ops::Deref, path::Path};

use anyhow::{Result, bail};
use recoup_model::{
    hash,
    plan::{Plan, builtin::scenarios},
    random::mixed,
    time::Span,
};
use serde_json::json;

use crate::{
    exit::{CliError, Exit},
    input::select::{load_files, require_suite_files},
    output::print,
};

/// The minimum time limit. recoup detects a repair only after the cluster has been stable for a while.
const SHORTEST: Span = Span::seconds(30);
const LONGEST: Span = Span::seconds(8 * 3600);

fn name(plan: &Plan) -> &str {
    plan.id.strip_prefix("gameday/built-in/").unwrap_or(&plan.id)
}

pub fn list() -> Result<()> {
    let all = scenarios()?;
    let lines =
        all.iter().filter_map(|plan| Some(format!("{}\n    {}\n", name(plan), plan.gameday.as_ref()?.cause)));
    print(&lines.collect::<String>())
}

/// Loads the named scenarios, or all built-in ones. `limit` replaces the duration of their faults.
pub fn select(named: &[String], limit: Option<Span>) -> Result<Vec<Plan>> {
    let known = scenarios()?;
    let mut plans = if named.is_empty() { known.clone() } else { Vec::new() };
    for requested in named {
        if let Some(plan) = known.iter().find(|plan| name(plan) == requested || plan.id == *requested) {
            plans.push(plan.clone());
        } else if Path::new(requested).exists() {
            plans.extend(load_files(&require_suite_files(Path::new(requested))?)?);
        } else {
            let help = format!(
                "the built-in scenarios are: {}",
                known.iter().map(name).collect::<Vec<_>>().join(", ")
            );
            bail!(CliError::new(
                Exit::Usage,
                format!("{requested:?} is neither a scenario nor a suite file"),
                help
            ));
        }
    }
    if let Some(plan) = plans.iter().find(|plan| plan.gameday.is_none()) {
        let message = format!("{} is not a game day scenario", plan.id);
        bail!(CliError::new(
            Exit::Usage,
            message,
            "add the field `gameday` to its variant: see docs/reference/gameday.md"
        ));
    }
    let Some(limit) = limit else { return Ok(plans) };
    if !(SHORTEST..=LONGEST).contains(&limit) {
        let message = format!("--limit {} is out of range", limit.written());
        bail!(CliError::new(Exit::Usage, message, "use a duration from 30s to 8h"));
    }
    for step in plans
        .iter_mut()
        .flat_map(|plan| &mut plan.steps)
        .filter(|step| step.is_fault() && step.duration().is_some())
    {
        let mut written = json!(step);
        written[step.key()]["for"] = json!(limit);
        *step = serde_json::from_value(written)?;
    }
    Ok(plans)
}

/// Puts the scenarios into the order in which they are tried.
pub fn shuffle(plans: &mut [impl Deref<Target = Plan>], seed: u64) {
    plans.sort_by_key(|plan| hash::stable(mixed(seed), &plan.id));
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use recoup_model::faults::Step;

    use super::*;

    #[test]
    fn a_seed_always_draws_the_same_scenario_and_each_of_the_eight_can_be_drawn() {
        let drawn = |seed, is_reversed| {
            let all = scenarios().unwrap();
            let mut plans = Vec::from_iter(&all);
            if is_reversed {
                plans.reverse();
            }
            shuffle(&mut plans, seed);
            plans[0].id.clone()
        };
        assert_eq!(drawn(7, false), drawn(7, true));
        assert_eq!((0..60).map(|seed| drawn(seed, false)).collect::<BTreeSet<_>>().len(), 8);
    }

    #[test]
    fn the_limit_replaces_the_duration_of_every_fault_and_no_wait() {
        let plans = select(&[], Some(Span::seconds(90))).unwrap();
        for plan in &plans {
            assert_eq!(
                plan.steps.iter().filter_map(Step::duration).max(),
                Some(Span::seconds(90)),
                "{}",
                plan.id
            );
        }
        let waits = |plans: &[Plan]| {
            plans
                .iter()
                .flat_map(|plan| plan.steps.clone())
                .filter(|step| !step.is_fault())
                .collect::<Vec<_>>()
        };
        assert_eq!(waits(&plans), waits(&scenarios().unwrap()));
    }

    #[test]
    fn what_recoup_does_beside_the_fault_is_the_same_in_every_scenario() {
        let plans = scenarios().unwrap();
        let visible = |plan: &Plan| (plan.probes, plan.declared.clone(), plan.workload, plan.setup.clone());
        assert!(plans.iter().all(|plan| visible(plan) == visible(&plans[0])));
    }
}
