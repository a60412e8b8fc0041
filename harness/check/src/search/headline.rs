//! Writes the headline of a finding like the title of a bug report: the symptom, then its trigger.
//!
//! Object names, durations and the user's actions appear only in the finding's numbered steps.

use recoup_judge::SymptomKind;
use recoup_model::{
    cluster::request::AnyOf,
    faults::{Answer, Difference},
    suite::AtMost,
};

use super::{
    kind_names::KindNames,
    naming::{NamedSymptom, is_of_deletions},
};
use crate::{
    manifests::Manifest,
    trial::{FaultType, Trial},
};

/// Writes the headlines for one application.
#[derive(Debug)]
pub(super) struct Headlines {
    application: String,
    kinds: KindNames,
}

impl Headlines {
    pub fn new(application: &str, manifests: &[Manifest]) -> Headlines {
        Headlines { application: application.to_owned(), kinds: KindNames::new(manifests) }
    }

    /// For example, `shop creates a duplicate Job when it restarts with a stale cache.`
    pub fn headline(&self, trial: &Trial, symptom: &NamedSymptom) -> String {
        format!("{} when {}.", self.describe_symptom(trial, symptom), self.describe_trigger(trial))
    }

    /// Says what the application does wrong, as a clause with the application as its subject.
    pub fn describe_symptom(&self, trial: &Trial, symptom: &NamedSymptom) -> String {
        let predicate: String = match &symptom.kind {
            SymptomKind::TwoLeaders => "has two active leaders".to_owned(),
            SymptomKind::RetryStorm => "retries without backoff".to_owned(),
            SymptomKind::NotReady => "is left with unready pods or custom resources".to_owned(),
            SymptomKind::Outage => "has a user-facing outage".to_owned(),
            SymptomKind::LostWatch { resource } => {
                format!("does not reopen its {} watch", self.kinds.singular(resource))
            }
            SymptomKind::StoppedRequest { request } => format!("stops sending `{request}`"),
            SymptomKind::WebhookDown => "stops serving a webhook".to_owned(),
            SymptomKind::Panic => "panics".to_owned(),
            SymptomKind::Excess { limit } => self.describe_excess(limit, &symptom.controller),
            SymptomKind::Other { assertion } => format!("fails the assertion `{assertion}`"),
            SymptomKind::Untouched { difference: Difference::Field { object, .. } } => {
                format!("unexpectedly modifies {}", self.kinds.with_article(&object.kind))
            }
            SymptomKind::Untouched { difference: Difference::Missing { object } } => {
                format!("unexpectedly deletes {}", self.kinds.with_article(&object.kind))
            }
            SymptomKind::Objects { difference, .. } | SymptomKind::Untouched { difference } => {
                self.describe_difference(trial, difference)
            }
        };
        format!("{} {predicate}", self.application)
    }

    /// Describes writes beyond `limit`. `owner` is the kind that the user acted on, and may be empty.
    fn describe_excess(&self, limit: &AtMost, owner: &str) -> String {
        let resource = single(limit.matching.resource.as_ref()).unwrap_or_default();
        let kind = self.kinds.singular(resource);
        let owner_kind = self.kinds.singular(owner);
        if !is_of_deletions(limit) {
            format!("creates an unneeded {kind}")
        } else if owner.is_empty() || owner_kind == kind {
            format!("deletes {} that is still in use", self.kinds.with_article(resource))
        } else {
            format!("deletes the {kind} of a live {owner_kind}")
        }
    }

    fn describe_difference(&self, trial: &Trial, difference: &Difference) -> String {
        let one = |resource: &str| self.kinds.with_article(resource);
        match difference {
            Difference::NotDeleted { object, .. } => {
                format!("leaves {} stuck in deletion", one(&object.kind))
            }
            Difference::Count { of, wanted: 0, .. } => format!("leaks {}", one(&of.kind)),
            Difference::Count { of, found, wanted: expected } if found.len() > *expected => {
                format!("creates a duplicate {}", self.kinds.singular(&of.kind))
            }
            Difference::Count { of, .. } => format!("fails to create {}", one(&of.kind)),
            Difference::Missing { object } => format!("leaves {} missing", one(&object.kind)),
            Difference::Field { object, .. } if trial.needs_reference => {
                format!("leaves wrong content in {}", one(&object.kind))
            }
            Difference::Field { object, .. } => format!("leaves {} out of date", one(&object.kind)),
            Difference::CreatedAgain { object } => format!("deletes and recreates {}", one(&object.kind)),
        }
    }

    /// Describes the fault as a clause that follows "when". In the clause, "it" is the application.
    fn describe_trigger(&self, trial: &Trial) -> String {
        let request = self.describe_request(trial).unwrap_or_else(|| "a write".to_owned());
        let watch: String = match trial.resource().filter(|_| trial.members.is_empty()) {
            Some(resource) => format!("its {} watch", self.kinds.singular(resource)),
            None => "a watch".to_owned(),
        };
        let status: Option<u16> = trial.rules().find_map(|rule| match rule.answer {
            Some(Answer::Status(code)) => Some(code),
            _ => None,
        });
        let with_status = status.map(|code| format!(" with HTTP {code}")).unwrap_or_default();
        match trial.kind {
            FaultType::FailedRequest => format!("{request} fails{with_status}"),
            FaultType::SustainedErrors => format!("{request} keeps failing"),
            FaultType::SlowRequest if status.is_some() => format!("{request} times out"),
            FaultType::SlowRequest => format!("{request} is slow"),
            FaultType::LostResponse => format!("{request} succeeds but the response is lost"),
            FaultType::LateResponse => format!("the response to {request} arrives after the watch event"),
            FaultType::CrashAfterWrite => format!("it crashes right after {request}"),
            FaultType::BrokenWatch => format!("{watch} disconnects"),
            FaultType::WatchError => format!("reconnecting {watch} fails{with_status}"),
            FaultType::SustainedWatchErrors => format!("reconnecting {watch} keeps failing"),
            FaultType::ExpiredWatch => format!("{watch} expires with 410 Gone"),
            FaultType::LateEvents => format!("{watch} lags behind"),
            FaultType::SilentWatch => format!("{watch} stalls"),
            FaultType::DeadConnections => "its API server connections are silently dropped".to_owned(),
            FaultType::MissedChange => "it misses a change during a crash".to_owned(),
            FaultType::Restart => "it restarts".to_owned(),
            FaultType::StaleCache => "it restarts with a stale cache".to_owned(),
            FaultType::RestartWithoutApi => "it restarts during an API server outage".to_owned(),
            FaultType::ApiOutage => "the API server is temporarily unavailable".to_owned(),
            FaultType::LeaderLoss if status.is_some() => "the leader cannot renew its lease".to_owned(),
            FaultType::LeaderLoss if trial.rules().next().is_some() => "the leader crashes".to_owned(),
            FaultType::LeaderLoss => "a replica crashes".to_owned(),
            FaultType::Drain => "its node is drained".to_owned(),
            FaultType::Pair => format!("a watch disconnects and {request} is interrupted"),
        }
    }

    /// For example, `a request to create a Job`. Returns `None` if the trial targets several types of request.
    fn describe_request(&self, trial: &Trial) -> Option<String> {
        let matching = &trial.rules().last().filter(|_| trial.members.is_empty())?.matching;
        let verb = single(matching.verb.as_ref())?;
        let object = self.kinds.with_article(single(matching.resource.as_ref())?);
        Some(match (verb, single(matching.subresource.as_ref()).unwrap_or_default()) {
            ("list" | "deletecollection", _) => format!("{object} {verb} request"),
            (_, "") => format!("a request to {verb} {object}"),
            (_, "status") => format!("a request to {verb} the status of {object}"),
            (_, subresource) => format!("{object} {subresource} request"),
        })
    }
}

/// The value of a `match` field, if the field has exactly one.
fn single(field: Option<&AnyOf>) -> Option<&str> {
    match field?.words() {
        [only] => Some(only.as_str()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::{faults::Step, suite::SetupStep};
    use serde_json::{Value, json};

    use super::*;

    fn headline(kind: SymptomKind, fault: FaultType, steps: Vec<Step>) -> String {
        let crd: Value = json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": "redis.example.com"},
            "spec": {"names": {"plural": "redis", "kind": "Redis"}},
        });
        let setup: SetupStep = serde_json::from_value(json!({"apply": {"objects": [crd]}})).unwrap();
        let symptom = NamedSymptom {
            name: String::new(),
            kind,
            evidence: Vec::new(),
            controller: "redis.example.com".to_owned(),
            assertions: Vec::new(),
        };
        let trial = Trial::new(fault, String::new(), String::new(), String::new(), steps);
        Headlines::new("shop", &Manifest::all(&[setup])).headline(&trial, &symptom)
    }

    #[test]
    fn the_symptom_comes_first_and_uses_kind_names() {
        let matching: Value = json!({"verb": "delete", "resource": "persistentvolumeclaims"});
        let limit = AtMost { matching: serde_json::from_value(matching).unwrap(), count: 0, in_action: None };
        assert_eq!(
            headline(SymptomKind::Excess { limit }, FaultType::StaleCache, Vec::new()),
            "shop deletes the PVC of a live Redis when it restarts with a stale cache."
        );
    }

    #[test]
    fn the_trigger_describes_the_request_without_the_object_name() {
        for (verb, subresource, request) in [
            ("delete", "", "a request to delete a StatefulSet"),
            ("patch", "status", "a request to patch the status of a StatefulSet"),
            ("list", "", "a StatefulSet list request"),
        ] {
            let matching: Value =
                json!({"verb": verb, "resource": "statefulsets", "subresource": subresource, "name": "db"});
            let rule: Value = json!({"of": {"namespace": "a", "deployment": "shop"}, "match": matching});
            let steps = vec![Step::Requests(serde_json::from_value(rule).unwrap())];
            assert_eq!(
                headline(SymptomKind::Panic, FaultType::SlowRequest, steps),
                format!("shop panics when {request} is slow.")
            );
        }
    }
}
