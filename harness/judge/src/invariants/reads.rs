//! Linearizable reads: a read reflects every write that was acknowledged before the read began. See
//! <https://etcd.io/docs/v3.5/learning/api_guarantees/#linearizability>.
//!
//! The sequence number in a slot only grows. A write that timed out may still be applied seconds later, but
//! it cannot overwrite a newer write, because a slot is reused only after minutes.

use std::collections::BTreeMap;

use recoup_model::{
    cluster::observation::{Endpoint, Observation, Observed, SLOTS},
    result::{ReasonKind, Topic},
    time::Offset,
};

use super::writes::declared_losses;
use crate::{
    analysis::timeline::{Timeline, responses},
    error::MissingData,
    outcome::{Judged, fail, pass},
};

/// Checks the invariant. Returns `None` if no stream reads writes back.
pub(crate) fn invariant(timeline: &Timeline) -> Option<(Topic, Judged)> {
    let mut observations = timeline.series.iter().map(|series| &series.stream.observation);
    let has_reads = observations.any(|one| matches!(one, Observation::ApiReadBack { .. }));
    has_reads.then(|| (ReasonKind::LinearizableReads.of(""), check(timeline)))
}

/// The time and sequence number of each acknowledged write that must not be lost, by endpoint and slot.
fn acknowledged(timeline: &Timeline) -> BTreeMap<(&Endpoint, u64), Vec<(Offset, u64)>> {
    let may_be_lost = declared_losses(timeline);
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for series in &timeline.series {
        let Observation::ApiWrite { via, .. } = &series.stream.observation else { continue };
        for (sent, done, response) in responses(series) {
            if let Observed::Acknowledged { number, .. } = response
                && !may_be_lost.iter().any(|(from, to)| done >= *from && sent <= *to)
            {
                all.entry((via, number % SLOTS)).or_default().push((done, *number));
            }
        }
    }
    all
}

fn check(timeline: &Timeline) -> Judged {
    let written = acknowledged(timeline);
    let mut checked = 0;
    let mut stale = Vec::new();
    for series in &timeline.series {
        for (sent, _, response) in responses(series) {
            let Observed::Slot { writer, slot, number } = response else { continue };
            let before = written.get(&(writer, *slot)).into_iter().flatten().filter(|(done, _)| *done < sent);
            let Some((done, expected)) = before.max_by_key(|(_, number)| *number) else { continue };
            checked += 1;
            if *number < Some(*expected) {
                let name = &series.stream.name;
                stale.push((
                    sent,
                    format!(
                        "{name} at {sent} did not return write {expected}, which {writer} had acknowledged \
                         at {done}"
                    ),
                ));
            }
        }
    }
    match stale.iter().min() {
        Some((_, first)) => {
            fail(format!("{} of {checked} quorum reads were stale; the first: {first}", stale.len()))
        }
        None if checked == 0 => Err(MissingData::NoReadAfterWrite),
        None => pass(format!(
            "all {checked} quorum reads reflected the latest write that was acknowledged before they began"
        )),
    }
}
