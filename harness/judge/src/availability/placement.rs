//! Decides from the nodes of its pods whether an add-on was running. The API reports the pods of a lost node as ready
//! for about 50 s, but the judge knows when the node was off.

use std::borrow::Cow;

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        observation::{FailureClass, Observation, Observed},
    },
    humanize,
    time::Offset,
};

use crate::analysis::{
    attempt::AttemptStatus,
    timeline::{Series, Timeline},
};

/// Whether the node is off at a time. Its pods count as running again once the API says so.
pub(super) fn is_off(timeline: &Timeline, node: &str, at: Offset) -> bool {
    timeline
        .stops()
        .any(|stop| stop.node == node && stop.started <= at && stop.undone.is_none_or(|undone| at <= undone))
}

/// Returns the series with a failure for each attempt in which its add-on did not work. A DaemonSet need not work on
/// the nodes that are `away`.
pub(super) fn of_add_on<'t>(timeline: &Timeline, series: &'t Series, away: &[String]) -> Cow<'t, Series> {
    let Observation::Offering { function: ClusterFunction::AddOns, object } = &series.stream.observation
    else {
        return Cow::Borrowed(series);
    };
    let mut judged: Series = series.clone();
    for attempt in &mut judged.attempts {
        let error: String = match attempt.response() {
            Some(Observed::ReadyOn(nodes))
                if nodes.iter().all(|node| is_off(timeline, node, attempt.sent)) =>
            {
                format!("{object} has ready pods only on {}", humanize::list(nodes))
            }
            Some(Observed::UnreadyOn(nodes)) if nodes.iter().any(|node| !away.contains(node)) => {
                format!(
                    "{object} is not ready on {}",
                    humanize::list(nodes.iter().filter(|node| !away.contains(node)))
                )
            }
            _ => continue,
        };
        (attempt.outcome, attempt.error) =
            (AttemptStatus::Bad(FailureClass::Unavailable), Some(error.into()));
    }
    Cow::Owned(judged)
}
