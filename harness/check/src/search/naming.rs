//! Names and groups symptoms. Application files list these names under `accepted`, so they must not change.

use recoup_judge::{Harm, HarmKind};
use recoup_model::{
    faults::Difference,
    suite::{Assertion, AtMost, yaml::slug},
};

use crate::manifests::without_group;

pub(super) const LOST_WATCH: &str = "lost-watch";
const STOPPED_REQUESTS: &str = "stopped-requests";

/// The symptoms of a trial that share a name.
#[derive(Clone, Debug)]
pub(super) struct NamedHarm {
    /// The beginning of a finding's name.
    pub name: String,
    /// The type of the first symptom.
    pub kind: HarmKind,
    pub evidence: Vec<String>,
    /// The kind of the object whose action has failed, which tells the controllers of an operator apart. May be empty.
    pub controller: String,
    /// The assertions that failed with these symptoms.
    pub assertions: Vec<Assertion>,
}

/// The signs that the application has stopped working, from the most direct to the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standstill {
    Pods,
    Watch,
    Requests,
    Work,
}

fn standstill(kind: &HarmKind) -> Option<Standstill> {
    match kind {
        HarmKind::NotReady => Some(Standstill::Pods),
        HarmKind::LostWatch { .. } => Some(Standstill::Watch),
        HarmKind::StoppedRequest { .. } => Some(Standstill::Requests),
        HarmKind::WebhookDown => Some(Standstill::Work),
        HarmKind::Objects { difference, .. } if difference.may_be_lateness() => Some(Standstill::Work),
        _ => None,
    }
}

/// Groups the symptoms of a trial by name. All unfinished work counts as one symptom. If there is a more
/// direct cause, such as a lost watch or unready pods, unfinished work becomes evidence for that cause.
pub(super) fn named(harms: &[Harm]) -> Vec<NamedHarm> {
    let mut ordered = Vec::from_iter(harms);
    ordered.sort_by_key(|harm| {
// A duplicate workload or custom resource comes first, because it explains the duplicate pods and PVCs.
let is_core = matches!(&harm.kind, HarmKind::Objects { difference: Difference::Count { of, .. }, .. } if !of.kind.contains('.'));
(standstill(&harm.kind), is_core && standstill(&harm.kind).is_none())
});
    let cause = ordered.iter().map(|harm| &harm.kind).find(|kind| standstill(kind).is_some());
    let mut all: Vec<NamedHarm> = Vec::new();
    for harm in &ordered {
        let kind = match cause {
            Some(cause) if standstill(&harm.kind) == Some(Standstill::Work) => cause,
            _ => &harm.kind,
        };
        let name = name(kind);
        let index = all.iter().position(|known| known.name == name).unwrap_or_else(|| {
            all.push(NamedHarm {
                name,
                kind: kind.clone(),
                evidence: Vec::new(),
                controller: String::new(),
                assertions: Vec::new(),
            });
            all.len() - 1
        });
        let named = &mut all[index];
        if !named.evidence.contains(&harm.evidence) {
            named.evidence.push(harm.evidence.clone());
        }
        named.assertions.extend(harm.assertion.clone());
    }
    all
}

fn name(kind: &HarmKind) -> String {
    let of = |word: &str, kind: &str| slug(&format!("{word} {}", without_group(kind)));
    match kind {
        HarmKind::TwoLeaders => "two-leaders".to_owned(),
        HarmKind::RetryStorm => "retry-storm".to_owned(),
        HarmKind::NotReady => "not-whole".to_owned(),
        HarmKind::Outage => "outage".to_owned(),
        HarmKind::LostWatch { .. } => LOST_WATCH.to_owned(),
        HarmKind::StoppedRequest { .. } => STOPPED_REQUESTS.to_owned(),
        HarmKind::WebhookDown => "webhook-down".to_owned(),
        HarmKind::Panic => "panic".to_owned(),
        HarmKind::Excess { limit } if is_of_deletions(limit) => of("deleted", &resource_of(limit)),
        HarmKind::Excess { limit } => of("surplus", &resource_of(limit)),
        HarmKind::Other { assertion } => slug(&format!("failed {assertion}")),
        HarmKind::Untouched { difference: Difference::Field { object, .. } } => of("changed", &object.kind),
        HarmKind::Untouched { difference: Difference::Missing { object } } => of("deleted", &object.kind),
        HarmKind::Objects { difference, .. } | HarmKind::Untouched { difference } => match difference {
            Difference::NotDeleted { .. } => "hanging-deletion".to_owned(),
            Difference::Count { of: collection, wanted: 0, .. } => of("orphaned", &collection.kind),
            Difference::Count { of: collection, found, wanted } if found.len() > *wanted => {
                of("duplicate", &collection.kind)
            }
            Difference::Count { of: collection, .. } => of("missing", &collection.kind),
            Difference::Missing { object } => of("missing", &object.kind),
            Difference::Field { object, .. } => of("stale", &object.kind),
            Difference::CreatedAgain { object } => of("recreated", &object.kind),
        },
    }
}

pub(super) fn is_of_deletions(limit: &AtMost) -> bool {
    limit.matching.allows("delete")
}

fn resource_of(limit: &AtMost) -> String {
    limit.matching.resource.as_ref().map(|any| any.words().join(" and ")).unwrap_or_default()
}

impl NamedHarm {
    /// The first and the last piece of evidence.
    pub fn evidence(&self) -> String {
        match &self.evidence[..] {
            [first, .., last] => format!("{first}; also, {last}"),
            few => few.concat(),
        }
    }
}
