//! The severity and the suggested fix for each type of symptom.

use recoup_judge::SymptomKind;
use recoup_model::{faults::Difference, result::Severity};

use super::naming::is_of_deletions;
use crate::{
    manifests::{holds_data, is_cheap},
    trial::FaultType,
};

pub(super) const NO_DEFAULT_ON_ERROR: &str = "Fall back to a default only if a read returns NotFound. \
    Return any other error, so that the object is requeued.";
const NAME_OR_EXPECT: &str = "Derive each object's name from its owner, so that a second create fails with \
    AlreadyExists. If you use `generateName`, a stale informer cache can cause duplicates. Track pending \
    creates, as the ReplicaSet controller does with its expectations, and delete any duplicates.";
const VERIFY_BEFORE_DELETING: &str = "Before you replace or delete an object, read it from the API server \
    instead of the cache, and verify the UID of its owner. Treat an object as absent only if the read \
    returns NotFound.";

pub(super) fn severity(symptom: &SymptomKind) -> Severity {
    match symptom {
        SymptomKind::TwoLeaders
        | SymptomKind::NotReady
        | SymptomKind::Outage
        | SymptomKind::LostWatch { .. }
        | SymptomKind::StoppedRequest { .. }
        | SymptomKind::WebhookDown => Severity::High,
        SymptomKind::Excess { limit } if is_of_deletions(limit) => Severity::High,
        SymptomKind::Untouched {
            difference: Difference::Missing { object } | Difference::Field { object, .. },
        }
        | SymptomKind::Untouched { difference: Difference::CreatedAgain { object } }
        | SymptomKind::Objects { difference: Difference::CreatedAgain { object }, .. }
            if holds_data(&object.kind) =>
        {
            Severity::High
        }
        SymptomKind::Objects { difference: Difference::Count { of, found, wanted: expected }, .. }
            if found.len() > *expected && is_cheap(&of.kind) =>
        {
            Severity::Low
        }
        SymptomKind::RetryStorm => Severity::Low,
        _ => Severity::Medium,
    }
}

/// Returns the suggested fix, or an empty string if one of the user's own assertions failed.
pub(super) fn usual_fix(symptom: &SymptomKind, fault: FaultType) -> &'static str {
    match symptom {
        SymptomKind::TwoLeaders => {
            "Exit as soon as the Lease is lost, and give each renewal a timeout below the Lease's duration."
        }
        SymptomKind::RetryStorm => {
            "Retry with exponential backoff, for example with a rate-limited work queue."
        }
        SymptomKind::NotReady | SymptomKind::WebhookDown => {
            "Retry the failed operation, or exit so that the kubelet restarts the container."
        }
        SymptomKind::Outage => {
            "Retry failed requests, and keep serving from the last known state while the API server is \
             unavailable."
        }
        SymptomKind::LostWatch { .. } => {
            "Set a timeout on each watch. After any error, relist and watch again with backoff, as an \
             informer does."
        }
        SymptomKind::StoppedRequest { .. } => {
            "Set a timeout on each request. Handle errors inside the polling loop, or exit the process if \
             the loop stops."
        }
        SymptomKind::Panic if fault == FaultType::ExpiredWatch => {
            "Handle `cache.DeletedFinalStateUnknown` in your delete handler. An informer passes this \
             tombstone instead of the object if its watch missed the deletion."
        }
        SymptomKind::Panic => {
            "Check each error before you use the result, and check each type assertion: a delete handler \
             may receive a `cache.DeletedFinalStateUnknown`."
        }
        SymptomKind::Excess { limit } if is_of_deletions(limit) => VERIFY_BEFORE_DELETING,
        SymptomKind::Excess { .. } => NAME_OR_EXPECT,
        SymptomKind::Untouched { .. } => VERIFY_BEFORE_DELETING,
        SymptomKind::Objects { difference, .. } => for_objects(difference, fault),
        SymptomKind::Other { .. } => "",
    }
}

fn for_objects(difference: &Difference, fault: FaultType) -> &'static str {
    match difference {
        Difference::CreatedAgain { .. } => VERIFY_BEFORE_DELETING,
        Difference::NotDeleted { .. } => {
            "Retry the finalizer's cleanup until it succeeds, and treat NotFound as success."
        }
        Difference::Count { wanted: 0, .. } => {
            "Set an owner reference on these objects, or keep a finalizer on their owner until they are \
             deleted."
        }
        Difference::Count { found, wanted: expected, .. } if found.len() > *expected => NAME_OR_EXPECT,
        _ if matches!(
            fault,
            FaultType::FailedRequest | FaultType::SustainedErrors | FaultType::SlowRequest
        ) =>
        {
            "Requeue the object after every error, with no retry limit, and update its status after each \
             attempt."
        }
        _ => {
            "Make reconciliation level-triggered: always compare each object with its desired state, \
             instead of relying on an event or an earlier step."
        }
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::{digest::Collection, objects::ObjectRef};

    use super::*;

    #[test]
    fn a_spare_revision_is_less_than_a_spare_pod_and_that_is_less_than_a_lost_volume() {
        let spare = |kind: &str| {
            let of = Collection { namespace: None, kind: kind.to_owned() };
            let difference = Difference::Count { of, found: vec![String::new(); 2], wanted: 1 };
            severity(&SymptomKind::Objects { action: 0, difference })
        };
        let object = ObjectRef::namespaced("db", "persistentvolumeclaims", "data");
        let lost = severity(&SymptomKind::Untouched { difference: Difference::Missing { object } });
        assert_eq!(
            [spare("controllerrevisions.apps"), spare("pods"), lost],
            [Severity::Low, Severity::Medium, Severity::High]
        );
    }
}
