//! How much each kind of harm costs, and how it is usually fixed.

use recoup_judge::HarmKind;
use recoup_model::{faults::Difference, result::Severity};

use super::naming::is_of_deletions;
use crate::{
    manifests::{holds_data, is_cheap},
    trial::FaultKind,
};

pub(super) const NO_DEFAULT_ON_ERROR: &str =
    "Use a default only if a read returns 404. Return any other error, so that the object is queued again.";
const NAME_OR_EXPECT: &str = "Derive each object's name from its owner, so that a second creation gets AlreadyExists. With \
    `generateName`, remember the creations that the cache has yet to show, and delete spare objects.";
const VERIFY_BEFORE_DELETING: &str = "Before you replace or delete an object, read it from the API server, take only 404 for \
    its absence, and compare the UID of its owner.";

pub(super) fn severity(harm: &HarmKind) -> Severity {
    match harm {
        HarmKind::TwoLeaders
        | HarmKind::NotReady
        | HarmKind::Outage
        | HarmKind::LostWatch { .. }
        | HarmKind::StoppedRequest { .. }
        | HarmKind::WebhookDown => Severity::High,
        HarmKind::Excess { limit } if is_of_deletions(limit) => Severity::High,
        HarmKind::Untouched {
            difference: Difference::Missing { object } | Difference::Field { object, .. },
        }
        | HarmKind::Untouched { difference: Difference::CreatedAgain { object } }
        | HarmKind::Objects { difference: Difference::CreatedAgain { object }, .. }
            if holds_data(&object.kind) =>
        {
            Severity::High
        }
        HarmKind::Objects { difference: Difference::Count { of, found, wanted }, .. }
            if found.len() > *wanted && is_cheap(&of.kind) =>
        {
            Severity::Low
        }
        HarmKind::RetryStorm => Severity::Low,
        _ => Severity::Medium,
    }
}

/// Empty for the user's own assertions.
pub(super) fn usual_fix(harm: &HarmKind, fault: FaultKind) -> &'static str {
    match harm {
        HarmKind::TwoLeaders => {
            "Exit as soon as the Lease is lost, and give each renewal a timeout below the Lease's duration."
        }
        HarmKind::RetryStorm => "Retry with an exponential back-off, as a rate-limited work queue does.",
        HarmKind::NotReady | HarmKind::WebhookDown => {
            "Retry what has failed, or exit so that the kubelet restarts the container."
        }
        HarmKind::Outage => {
            "Retry failed requests, and keep serving from the last known state while the API does not answer."
        }
        HarmKind::LostWatch { .. } => {
            "Give each watch a timeout, and list and watch again after any error, with a back-off."
        }
        HarmKind::StoppedRequest { .. } => {
            "Give each request a timeout, and handle errors inside the loop, or exit when the loop ends."
        }
        HarmKind::Panic if fault == FaultKind::ExpiredWatch => {
            "Handle `cache.DeletedFinalStateUnknown`, which an informer gives to a handler for a deletion that it has missed."
        }
        HarmKind::Panic => {
            "Check each error before you use the result, and each type: a handler of deletions may get a `cache.DeletedFinalStateUnknown`."
        }
        HarmKind::Excess { limit } if is_of_deletions(limit) => VERIFY_BEFORE_DELETING,
        HarmKind::Excess { .. } => NAME_OR_EXPECT,
        HarmKind::Untouched { .. } => VERIFY_BEFORE_DELETING,
        HarmKind::Objects { difference, .. } => for_objects(difference, fault),
        HarmKind::Other { .. } => "",
    }
}

fn for_objects(difference: &Difference, fault: FaultKind) -> &'static str {
    match difference {
        Difference::CreatedAgain { .. } => VERIFY_BEFORE_DELETING,
        Difference::NotDeleted { .. } => {
            "Retry the clean-up until it succeeds, and take NotFound for success."
        }
        Difference::Count { wanted: 0, .. } => {
            "Give these objects an owner reference, or hold their owner with a finalizer until they are deleted."
        }
        Difference::Count { found, wanted, .. } if found.len() > *wanted => NAME_OR_EXPECT,
        _ if matches!(
            fault,
            FaultKind::FailedRequest | FaultKind::LastingErrors | FaultKind::SlowRequest
        ) =>
        {
            "Queue the object again after every error, without a limit, and write its status after each attempt."
        }
        _ => {
            "In every reconciliation, compare each object with what it should be, instead of relying on an event or an earlier step."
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
            severity(&HarmKind::Objects { action: 0, difference })
        };
        let object = ObjectRef::namespaced("db", "persistentvolumeclaims", "data");
        let lost = severity(&HarmKind::Untouched { difference: Difference::Missing { object } });
        assert_eq!(
            [spare("controllerrevisions.apps"), spare("pods"), lost],
            [Severity::Low, Severity::Medium, Severity::High]
        );
    }
}
