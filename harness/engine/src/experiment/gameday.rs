//! Ends a game day when its team has mended the cluster.

use std::time::Duration;

use futures::future::join_all;
use recoup_judge::{LiveJudge, Users};
use recoup_model::{
    actions::{Action, ApiAction, Outcome, Part},
    faults::{Compare, EvidenceCheck, Reading},
    record::event::Event,
    result::RemarkKind,
};
use serde_json::Value;
use tokio::time::sleep;

use crate::{context::Context, perform::perform, sync::lock, undo::undo_log::Scope};

/// Time between two readings of a counter. A kubelet sends something within it.
const COUNTING: Duration = Duration::from_secs(10);
/// Time between two looks at a fault that is still in place.
const LOOK_PERIOD: Duration = Duration::from_secs(2);

/// Undoes the faults if nothing is left to mend. Users who are served do not suffice: the faults must be gone, and
/// the cluster healthy.
pub async fn end_if_over(context: &Context, live: &LiveJudge) {
    let Context { cluster, recorder, reached, .. } = context;
    match live.users(recorder.clock().now()) {
        Users::Served if has_fault(context).await => sleep(LOOK_PERIOD).await,
        Users::Served if cluster.health().await.is_empty() && !reached.is_cancelled() => {
            recorder.record(Event::Remarked { kind: RemarkKind::Mended, text: String::new() });
            reached.cancel();
        }
        Users::Unaffected => reached.cancel(),
        Users::Served | Users::Affected => {}
    }
}

/// True if a fault is still as it was injected. An outage may end all the same, as when pods move to another node.
async fn has_fault(context: &Context) -> bool {
    for entry in context.undo_log.pending_in(..=Scope::Step) {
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
    let checks = lock(&context.unmended).clone();
    join_all(checks.iter().map(|check| still_shows(context, check))).await.contains(&Some(true))
}

/// True if each of these fields has that value. The team's repair need not be the value from before.
fn has_fields(object: &Value, fields: &Value) -> bool {
    match fields.as_object() {
        Some(fields) => {
            object.is_object() && fields.iter().all(|(key, value)| has_fields(&object[key], value))
        }
        None => object == fields,
    }
}

/// None if it cannot be read, as when the team has removed the rules that count.
async fn still_shows(context: &Context, check: &EvidenceCheck) -> Option<bool> {
    let read = || async {
        let Outcome { report, api } = perform(&context.cluster, &check.node, &check.read).await.ok()?;
        Some(Reading { at: context.recorder.clock().now(), report, api })
    };
    let mut earlier = None;
    if check.compare != Compare::Nothing {
        earlier = Some(read().await?);
        sleep(COUNTING).await;
    }
    let now = read().await?;
    Some((check.shows)(earlier.as_ref(), &now).is_ok())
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
