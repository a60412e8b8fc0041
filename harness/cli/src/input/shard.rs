//! `--shard`: splits experiments by how long they are expected to take.

use std::time::Duration;

use anyhow::{Result, bail};
use recoup_model::{
    action::StaticPod,
    humanize::count,
    plan::{Plan, ResolvedPlan, predict::Prediction, shard::Shard},
};

use crate::{
    exit::{CliError, Exit},
    input::prediction::predict_from_defaults,
    output::{
        describe::{about, duration, is_procedure},
        terminal::terminal,
    },
};

// Measured on kind with two cores.
/// The mean time that an experiment needs besides its baseline, faults and recovery: for its setup, echo pods, health
/// checks and snapshots, and for the wait until its objects converge.
const PREPARATION: Duration = Duration::from_secs(30);
/// The time to change and restore the flags of a static pod on three control plane nodes.
const FLAGS: Duration = Duration::from_secs(200);
/// The time to change and restore etcd's flags, which also disrupts the API servers.
const ETCD_FLAGS: Duration = Duration::from_secs(420);

/// The experiments of one shard, in their order. The split depends only on the experiments and the version of recoup.
pub fn take(shard: Shard, mut plans: Vec<Plan>) -> Result<Vec<Plan>> {
    let all = count(plans.len(), "experiment");
    if plans.len() < shard.of as usize {
        let message = format!("{all} cannot be split into {} shards", shard.of);
        bail!(CliError::new(
            Exit::Usage,
            message,
            "use fewer shards, or select more experiments, for example with --all"
        ));
    }
    let expected =
        plans.iter().map(|plan| Ok((plan.id.clone(), expected_duration(&predict_from_defaults(plan)?))));
    let expected: Vec<(String, Duration)> = expected.collect::<Result<_>>()?;
    let own = shard.take(expected.iter().map(|(id, time)| (id.as_str(), *time)));
    plans.retain(|plan| own.contains(&plan.id.as_str()));
    let time = expected.iter().filter(|(id, _)| own.contains(&id.as_str())).map(|(_, time)| *time).sum();
    terminal().say(&format!("shard {shard} has {} of {all}, which take about {}", own.len(), about(time)));
    Ok(plans)
}

/// How long an experiment with predictions usually takes. Recoveries end near the beginning of their predicted intervals,
/// and procedures take about twice their shortest time.
fn expected_duration(plan: &ResolvedPlan) -> Duration {
    let shortest = duration(plan).0 * if plan.steps.iter().any(is_procedure) { 2 } else { 1 };
    let latest =
        |bound: fn(&Prediction) -> Duration| plan.predictions.values().map(bound).max().unwrap_or_default();
    let low = latest(|one| one.low.0);
    let high = latest(|one| one.high.0);
    let recovery = plan.baseline.0 + low * 4 / 3 + plan.stable.0;
    let flags = plan.flags.keys().map(|pod| if *pod == StaticPod::Etcd { ETCD_FLAGS } else { FLAGS });
    PREPARATION + shortest.max(recovery) + high / 6 + flags.sum::<Duration>()
}

#[cfg(test)]
mod tests {
    use recoup_model::plan::builtin::builtin;

    use super::*;

    #[test]
    fn six_shards_have_every_experiment_once_and_the_longest_is_near_the_mean() {
        let mut all: Vec<Plan> = builtin().unwrap();
        all.retain(|plan| !plan.lacks_release());
        let shards: Vec<Vec<Plan>> =
            Shard { number: 1, of: 6 }.all().map(|shard| take(shard, all.clone()).unwrap()).collect();
        let ids = |plans: &[Plan]| {
            let mut ids: Vec<String> = plans.iter().map(|plan| plan.id.clone()).collect();
            ids.sort();
            ids
        };
        assert_eq!(ids(&shards.concat()), ids(&all));
        let time = |plans: &Vec<Plan>| {
            plans
                .iter()
                .map(|plan| expected_duration(&predict_from_defaults(plan).unwrap()))
                .sum::<Duration>()
        };
        let longest = shards.iter().map(time).max().unwrap();
        assert!(longest <= (time(&all) / 6).mul_f64(1.05), "{longest:?} of {:?}", time(&all));
    }
}
