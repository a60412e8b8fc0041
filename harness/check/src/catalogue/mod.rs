//! The trials for an application, the likeliest to do harm first.
//!
//! Ranks below 20 are for faults that have broken real software, those below 40 for the rest of the first round, and the
//! others for variations of these.

mod control_plane;
mod requests;
mod watches;

use recoup_model::hash::stable;
use serde_json::{Value, json};

use crate::{
    Knowledge,
    behaviour::Behaviour,
    manifests::Workload,
    trial::{Allowance, Group, Trial},
    yaml::slug,
};

/// The rank of pairs of faults.
const PAIRS: u32 = 90;
/// Their number.
const MOST_PAIRS: usize = 12;

/// The workload that trials are written for.
#[derive(Clone, Copy)]
struct Subject<'k> {
    known: &'k Knowledge,
    index: usize,
    workload: &'k Workload,
    seen: &'k Behaviour,
}

impl Subject<'_> {
    /// A trial without steps. With several workloads, its name, its cause and its fault say which is meant.
    fn trial(self, name: &str, cause: &str, title: &'static str, fault: &str, rank: u32) -> Trial {
        let own = if self.known.workloads.len() > 1 { self.workload.name.as_str() } else { "" };
        Trial {
            name: slug(&format!("{own} {name}")),
            group: Group { cause: slug(&format!("{cause} {own}")), title },
            fault: if own.is_empty() { fault.to_owned() } else { format!("{fault} (in {own})") },
            rank,
            workload: Some(self.index),
            ..Trial::default()
        }
    }

    /// A step `requests` on its pods.
    fn rule(self, mut settings: Value) -> Value {
        settings["of"] = json!(self.workload.pods);
        json!({ "requests": settings })
    }
}

fn seconds(number: u64) -> Value {
    json!(format!("{number}s"))
}

fn wait(number: u64) -> Value {
    json!({ "wait": seconds(number) })
}

/// All trials, in the order in which they are tried. The seed orders those of the same rank, and chooses the pairs.
pub(crate) fn trials(known: &Knowledge, seed: u64) -> Vec<Trial> {
    let mut all = control_plane::outages(known);
    for (index, (workload, seen)) in known.workloads.iter().enumerate() {
        let subject = Subject { known, index, workload, seen };
        all.extend(control_plane::trials(subject));
        all.extend(watches::trials(subject));
        all.extend(requests::trials(subject));
    }
    all.sort_by_key(|trial| (trial.rank, stable(seed, &trial.name)));
    all.extend(pairs(&all, seed));
    all
}

/// A short fault of a watch together with one of another request.
fn pairs(singles: &[Trial], seed: u64) -> Vec<Trial> {
    let short = singles.iter().filter(|one| one.lasts <= 10 && one.patience <= requests::PATIENCE);
    let firsts = short.clone().filter(|one| one.needs_exercise && one.takes_lease.is_none());
    let mut all: Vec<(&Trial, &Trial)> = firsts
        .flat_map(|first| short.clone().filter(|one| one.watch.is_some()).map(move |second| (first, second)))
        .filter(|(first, second)| first.workload == second.workload)
        .collect();
    let name = |first: &Trial, second: &Trial| format!("{}-and-{}", first.name, second.name);
    all.sort_by_cached_key(|(first, second)| stable(seed, &name(first, second)));
    let pair = |(first, second): (&Trial, &Trial)| Trial {
        name: name(first, second),
        group: Group {
            cause: format!("{}-and-{}", first.group.cause, second.group.cause),
            title: "pairs of faults",
        },
        fault: format!("{} together with {}", second.fault, first.fault),
        rank: PAIRS,
        steps: [second.steps.clone(), first.steps.clone()].concat(),
        lasts: first.lasts + second.lasts,
        ends_watches: first.allowance == Allowance::None && second.ends_watches,
        smaller: vec![first.clone(), second.clone()],
        watch: second.watch.clone(),
        ..first.clone()
    };
    all.into_iter().take(MOST_PAIRS).map(pair).collect()
}
