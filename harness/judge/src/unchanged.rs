//! `unchanged`: objects are the same at the end as before the first step.

use recoup_model::{faults::Difference, humanize::count, suite::Unchanged};

use super::{
    exercise::describe,
    outcome::{Judged, fail, inconclusive, pass},
};
use crate::{analysis::timeline::Timeline, error::MissingData};

/// The changes of the selected objects, or `None` if they were not listed both before and after the steps.
pub(crate) fn differences(timeline: &Timeline, settings: &Unchanged) -> Option<Vec<Difference>> {
    Some(settings.differences(timeline.objects_before.as_ref()?, timeline.objects_after.as_ref()?))
}

pub(crate) fn unchanged(timeline: &Timeline, settings: &Unchanged) -> Judged {
    let differences = differences(timeline, settings).ok_or(MissingData::ObjectsNotListed)?;
    if !differences.is_empty() {
        return fail(format!("at the end of the experiment, {}", describe(&differences)));
    }
    match timeline.objects_before.iter().flat_map(|before| settings.selected(before)).count() {
        0 => inconclusive("no object matched the assertion before the first step"),
        compared => pass(format!("{} stayed unchanged", count(compared, "object"))),
    }
}
