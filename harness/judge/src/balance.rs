//! `balance`: a Service sends new connections only to the pods that its traffic policy and session affinity
//! allow, and spreads them evenly over these pods.
//!
//! A chi-squared test compares the connections of each worker node, and of all worker nodes together, with
//! equal shares. The verdict is Fail if the corrected p-value of any test is below [`SIGNIFICANCE_LEVEL`].
//!
//! A verdict needs [`CONNECTIONS_PER_POD`] × (pods - 1) connections, which usually suffice to detect a pod that receives
//! half of its share. With fewer connections, the verdict is Inconclusive.

use std::collections::BTreeMap;

use recoup_model::{
    cluster::{
        observation::{Observed, PodState},
        topology::next_worker,
    },
    result::Verdict,
    stats::special::chi_squared_tail,
    suite::{Pattern, Routing},
    time::Offset,
};

use super::outcome::{AssertionOutcome, Judged, undecided};
use crate::{
    analysis::{
        observer_stall::sender_pod_node,
        states::pod_lists,
        timeline::{Series, Timeline},
    },
    error::MissingData,
};

/// The significance level: the probability that a balanced Service fails the assertion.
const SIGNIFICANCE_LEVEL: f64 = 0.001;
/// The required number of connections per degree of freedom.
///
/// If one pod loses half of its share to the others, the noncentrality is connections / (4 (pods - 1)),
/// here 25. With two worker nodes, the power is then 82 % with four pods and 59 % with ten.
const CONNECTIONS_PER_POD: u64 = 100;

pub(crate) fn balance(timeline: &Timeline, streams: &Pattern, from: Offset) -> Judged {
    let matching = timeline.require(streams)?;
    let lists = pod_lists(timeline);
    let pods = lists.last().map(|(.., pods)| *pods).unwrap_or_default();
    // A small bias that all nodes share may show only when their connections are pooled.
    let even = timeline.plan.workload.routing == Routing::Even;
    let together = even.then_some((streams.0.as_str(), &matching[..]));
    let each = matching.chunks(1).map(|one| (one[0].stream.name.as_str(), one));
    let tests = matching.len() + usize::from(even);
    let judged = each.chain(together).map(|(name, series)| check(timeline, pods, name, series, from, tests));
    let worst = judged.max_by(|(one, chance), (other, other_chance)| {
        one.verdict.cmp(&other.verdict).then(other_chance.total_cmp(chance))
    });
    let (worst, _) = worst.ok_or(MissingData::NoStream)?;
    let stays = |pod: &PodState| pod.ready && pods.iter().any(|last| last.name == pod.name);
    let mut since = lists.iter().filter(|(_, done, _)| *done >= from).flat_map(|(.., pods)| *pods);
    if worst.verdict == Verdict::Fail && (pods.is_empty() || !since.all(stays)) {
        let why = "some pods were not ready throughout, so other pods may have received their connections";
        return undecided(why);
    }
    Ok(worst)
}

/// Checks the pooled connections of these streams, correcting the p-value for the number of `tests`.
fn check(
    timeline: &Timeline,
    listed: &[PodState],
    name: &str,
    streams: &[&Series],
    from: Offset,
    tests: usize,
) -> (AssertionOutcome, f64) {
    let workload = &timeline.plan.workload;
    let mut served: BTreeMap<&str, u64> = BTreeMap::new();
    let attempts = streams.iter().flat_map(|series| &series.attempts);
    for attempt in attempts.filter(|attempt| attempt.sent >= from) {
        if let Some(Observed::Served { pod }) = attempt.response() {
            *served.entry(pod).or_default() += 1;
        }
    }
    let all: u64 = served.values().sum();
    // The number of eligible pods, and the number of connections that reached other pods.
    let (pods, strays) = match workload.routing {
        Routing::Even => (u64::from(workload.replicas), 0),
        Routing::SessionAffinity => (1, all - served.values().max().unwrap_or(&0)),
        Routing::Local | Routing::External => {
            let own = streams.first().and_then(|series| sender_pod_node(&series.stream.observation));
            let next = || next_worker(&timeline.topology, own?).map(|node| node.name.as_str());
            let node = if workload.routing == Routing::Local { own } else { next() };
            let here = || listed.iter().filter(|pod| pod.node.as_deref() == node);
            let eligible: u64 = here().filter_map(|pod| served.get(pod.name.as_str())).sum();
            (here().count() as u64, all - eligible)
        }
    };
    let needed = CONNECTIONS_PER_POD * pods.saturating_sub(1).max(1);
    if all < needed || (strays == 0 && served.len() as u64 > pods) {
        let why = format!(
            "{name}: recoup observed {all} connections to {} pods, but a verdict needs {needed} \
             connections to {pods} pods",
            served.len()
        );
        return (AssertionOutcome::unknown(why), 0.0);
    }
    if strays > 0 {
        let why =
            format!("{name}: {strays} of {all} connections went to pods that the Service's settings exclude");
        return (AssertionOutcome::new(Verdict::Fail, why), 0.0);
    }
    if pods == 1 {
        let detail = format!("{name}: all {all} connections went to the same pod");
        return (AssertionOutcome::new(Verdict::Pass, detail), 1.0);
    }
    let share = all as f64 / pods as f64;
    // Pods without any connection are missing in the list.
    let silent = pods - served.len() as u64;
    let counts = || served.values().copied().chain((0..silent).map(|_| 0));
    let distance: f64 = counts().map(|count| (count as f64 - share).powi(2) / share).sum();
    let chance = chi_squared_tail(distance, u32::try_from(pods - 1).unwrap_or(u32::MAX));
    // Bonferroni's correction: with hundreds of workers, one of them often differs by chance.
    let chance = (chance * tests as f64).min(1.0);
    let verdict = if chance < SIGNIFICANCE_LEVEL { Verdict::Fail } else { Verdict::Pass };
    let percent = |count: Option<u64>| 100.0 * count.unwrap_or_default() as f64 / all as f64;
    let detail = format!(
        "{name}: each of the {pods} pods received {:.1} % to {:.1} % of {all} connections; an equal share \
         is {:.1} % (p {})",
        percent(counts().min()),
        percent(counts().max()),
        100.0 / pods as f64,
        if chance < SIGNIFICANCE_LEVEL {
            format!("< {SIGNIFICANCE_LEVEL}")
        } else {
            format!("= {chance:.2}")
        },
    );
    (AssertionOutcome::new(verdict, detail), chance)
}
