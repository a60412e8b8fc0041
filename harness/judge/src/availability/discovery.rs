//! The API servers refresh the discovery document of an aggregated API once a minute. After that API has recovered,
//! its document can therefore stay stale, and no namespace is deleted meanwhile. See `Run` in
//! <https://github.com/kubernetes/kube-aggregator/blob/v0.34.3/pkg/apiserver/handler_discovery.go>.

use std::time::Duration;

use recoup_model::{
    cluster::{function::ClusterFunction, observation::Observation},
    result::coverage::OutagePhase,
    suite::Availability,
};

use super::{course::Course, window::Window};
use crate::{analysis::timeline::Timeline, risk_prediction::named_in};

/// One refresh, and the retry of the namespace controller.
const REFRESH: Duration = Duration::from_secs(90);

/// Whether namespace deletion fails during the fault only because of aggregated APIs that have recently recovered.
pub(super) fn awaits_refresh(
    timeline: &Timeline,
    settings: &Availability,
    window: Window,
    course: &Course<'_>,
) -> bool {
    let has_just_recovered = |object: String| {
        let observation = Observation::Offering { function: ClusterFunction::AggregatedApis, object };
        timeline.series.iter().filter(|series| series.stream.observation == observation).any(|series| {
            let api: Course<'_> = Course::of(series, window, settings.within);
            let failures = api.recovered.zip(course.failing()).filter(|_| api.has_failed && api.is_proven);
            failures.is_some_and(|(recovered, (_, last))| last <= recovered.plus(REFRESH))
        })
    };
    if !settings.advisory
        || settings.function() != ClusterFunction::NamespaceDeletion
        || window.phase == OutagePhase::AfterUndo
    {
        return false;
    }
    let blamed: Vec<String> =
        course.typical_error().map(|error| named_in(timeline, &error)).unwrap_or_default();
    !blamed.is_empty() && blamed.into_iter().all(has_just_recovered)
}
