//! Names and groups symptoms. Application files list these names under `accepted`, so they must not change.

use recoup_judge::{Symptom, SymptomKind};
use recoup_model::{
    faults::Difference,
    suite::{Assertion, AtMost},
    yaml::slug,
};

use crate::manifests::without_group;

pub(super) const LOST_WATCH: &str = "lost-watch";
const STOPPED_REQUESTS: &str = "stopped-requests";

/// The symptoms of a trial that share a name.
#[derive(Clone, Debug)]
pub(super) struct NamedSymptom {
    /// The beginning of a finding's name.
    pub name: String,
    /// The type of the first symptom.
    pub kind: SymptomKind,
    pub evidence: Vec<String>,
    /// The kind of the object whose action has failed, which tells the controllers of an operator apart. May be empty.
    pub controller: String,
    /// The assertions that failed with these symptoms.
    pub assertions: Vec<Assertion>,
}

/// The signs that the application has stopped working, from the most direct to the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stall {
    Pods,
    Watch,
    Requests,
    Work,
}

fn stall(kind: &SymptomKind) -> Option<Stall> {
    match kind {
        SymptomKind::NotReady => Some(Stall::Pods),
        SymptomKind::LostWatch { .. } => Some(Stall::Watch),
        SymptomKind::StoppedRequest { .. } => Some(Stall::Requests),
        SymptomKind::WebhookDown => Some(Stall::Work),
        SymptomKind::Objects { difference, .. } if difference.may_be_lateness() => Some(Stall::Work),
        _ => None,
    }
}

/// Groups the symptoms of a trial by name. All unfinished work counts as one symptom. If there is a more
/// direct cause, such as a lost watch or unready pods, unfinished work becomes evidence for that cause.
pub(super) fn named(symptoms: &[Symptom]) -> Vec<NamedSymptom> {
    let mut ordered = Vec::from_iter(symptoms);
    ordered.sort_by_key(|symptom| {
// A duplicate workload or custom resource comes first, because it explains the duplicate pods and PVCs.
let is_core = matches!(&symptom.kind, SymptomKind::Objects { difference: Difference::Count { of, .. }, .. } if !of.kind.contains('.'));
(stall(&symptom.kind), is_core && stall(&symptom.kind).is_none())
});
    let cause = ordered.iter().map(|symptom| &symptom.kind).find(|kind| stall(kind).is_some());
    let mut all: Vec<NamedSymptom> = Vec::new();
    for symptom in &ordered {
        let kind = match cause {
            Some(cause) if stall(&symptom.kind) == Some(Stall::Work) => cause,
            _ => &symptom.kind,
        };
        let name = name(kind);
        let index = all.iter().position(|known| known.name == name).unwrap_or_else(|| {
            all.push(NamedSymptom {
                name,
                kind: kind.clone(),
                evidence: Vec::new(),
                controller: String::new(),
                assertions: Vec::new(),
            });
            all.len() - 1
        });
        let named = &mut all[index];
        if !named.evidence.contains(&symptom.evidence) {
            named.evidence.push(symptom.evidence.clone());
        }
        named.assertions.extend(symptom.assertion.clone());
    }
    all
}

fn name(kind: &SymptomKind) -> String {
    let of = |word: &str, kind: &str| slug(&format!("{word} {}", without_group(kind)));
    match kind {
        SymptomKind::TwoLeaders => "two-leaders".to_owned(),
        SymptomKind::RetryStorm => "retry-storm".to_owned(),
        SymptomKind::NotReady => "not-whole".to_owned(),
        SymptomKind::Outage => "outage".to_owned(),
        SymptomKind::LostWatch { .. } => LOST_WATCH.to_owned(),
        SymptomKind::StoppedRequest { .. } => STOPPED_REQUESTS.to_owned(),
        SymptomKind::WebhookDown => "webhook-down".to_owned(),
        SymptomKind::Panic => "panic".to_owned(),
        SymptomKind::Excess { limit } if is_of_deletions(limit) => of("deleted", &resource_of(limit)),
        SymptomKind::Excess { limit } => of("surplus", &resource_of(limit)),
        SymptomKind::Other { assertion } => slug(&format!("failed {assertion}")),
        SymptomKind::Untouched { difference: Difference::Field { object, .. } } => {
            of("changed", &object.kind)
        }
        SymptomKind::Untouched { difference: Difference::Missing { object } } => of("deleted", &object.kind),
        SymptomKind::Objects { difference, .. } | SymptomKind::Untouched { difference } => match difference {
            Difference::NotDeleted { .. } => "hanging-deletion".to_owned(),
            Difference::Count { of: collection, wanted: 0, .. } => of("orphaned", &collection.kind),
            Difference::Count { of: collection, found, wanted: expected } if found.len() > *expected => {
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

impl NamedSymptom {
    /// The first and the last piece of evidence.
    pub fn evidence(&self) -> String {
        match &self.evidence[..] {
            [first, .., last] => format!("{first}; also, {last}"),
            few => few.concat(),
        }
    }
}
