//! Ends a game day when the team has repaired the cluster.

use std::time::Duration;

use futures::future::join_all;
use recoup_judge::{LiveJudge, UserImpact};
use recoup_model::{
    actions::{Action, ActionOutput, ApiAction, Part},
    faults::{Compare, EvidenceCheck, Reading},
    record::event::Event,
    result::RemarkKind,
};
use serde_json::Value;
use tokio::time::sleep;

use crate::{
    context::{Context, ManualRepair},
    perform::perform,
    undo::undo_log::Scope,
};

/// The time between two readings of a packet counter. A kubelet sends at least one request in this time.
const COUNTING: Duration = Duration::from_secs(10);
/// The time between two checks whether a fault is still in place.
const LOOK_PERIOD: Duration = Duration::from_secs(2);

/// Ends the faults if nothing is left to repair. It is not enough that user requests succeed: the faults must
/// be gone, and the cluster must be healthy.
pub async fn end_if_over(context: &Context, repair: &ManualRepair, live: &LiveJudge) {
    let Context { cluster, recorder, faults, .. } = context;
    let early_end = faults.early_end();
    match live.users(recorder.clock().now()) {
        UserImpact::Served if has_fault(context, repair).await => sleep(LOOK_PERIOD).await,
        UserImpact::Served if cluster.health().await.is_empty() && !early_end.is_cancelled() => {
            recorder.record(Event::Remarked { kind: RemarkKind::Mended, text: String::new() });
            early_end.cancel();
        }
        UserImpact::Unaffected => early_end.cancel(),
        UserImpact::Served | UserImpact::Affected => {}
    }
}

/// Returns true if any fault is still in place. An outage can end without a repair, for example when pods
/// move to another node.
async fn has_fault(context: &Context, repair: &ManualRepair) -> bool {
    for entry in context.changes.undo_log().pending_in(..=Scope::Step) {
        let (object, part, left) = match entry.undo {
            Action::Api(ApiAction::Restore { object, part, change, .. }) => (object, part, change.after),
            Action::Api(ApiAction::Recreate { object, .. }) => (object, Part::Whole, Value::Null),
            _ => continue,
        };
        let Ok(read) = context.cluster.request(&ApiAction::Get { object, part }).await else { return true };
        if has_fields(&read.found.now.unwrap_or_default(), &left) {
            return true;
        }
    }
    let checks = repair.checks();
    join_all(checks.iter().map(|check| still_shows(context, check))).await.contains(&Some(true))
}

/// Returns true if `object` contains all of `fields` with the same values. Callers compare with the faulty
/// values, because a repair need not restore the original ones.
fn has_fields(object: &Value, fields: &Value) -> bool {
    match fields.as_object() {
        Some(fields) => {
            object.is_object() && fields.iter().all(|(key, value)| has_fields(&object[key], value))
        }
        None => object == fields,
    }
}

/// Returns whether the check still detects its fault, or `None` if the reading fails, for example because the
/// team removed the packet filter rules with their counters.
async fn still_shows(context: &Context, check: &EvidenceCheck) -> Option<bool> {
    let read = || async {
        let ActionOutput { report, api } = perform(&context.cluster, &check.node, &check.read).await.ok()?;
        Some(Reading { at: context.recorder.clock().now(), report, api })
    };
    let mut earlier = None;
    if check.compare != Compare::Nothing {
        earlier = Some(read().await?);
        sleep(COUNTING).await;
    }
    let now = read().await?;
    Some((check.shows)(earlier.as_ref(), &now).is_met())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_change_is_in_place_until_its_own_fields_differ() {
        let scaled_to_zero = json!({ "spec": { "replicas": null } });
        assert!(has_fields(&json!({ "spec": { "paused": true } }), &scaled_to_zero));
        assert!(!has_fields(&json!({ "spec": { "replicas": 7 } }), &scaled_to_zero));
        assert!(!has_fields(&Value::Null, &scaled_to_zero), "the team has deleted the object");
    }
}
