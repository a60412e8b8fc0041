//! Watches: a watcher receives every change once and in order, or an error that its watch has expired.
//!
//! See <https://etcd.io/docs/v3.5/learning/api_guarantees/#watch-apis> and
//! <https://kubernetes.io/docs/reference/using-api/api-concepts/#efficient-detection-of-changes>.
//!
//! A watcher must receive every acknowledged write within the revisions that it followed, either as an event
//! or through a relist after HTTP 410. A watch that hangs or stays closed is late, but not known to be wrong.
//! recoup waits for it after the last write, and the result is inconclusive if events are still missing.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use recoup_model::{
    cluster::observation::{Failure, Observation, Observed},
    record::event::WatchEvent,
    result::{ReasonKind, Topic},
    time::Offset,
};

use crate::{
    analysis::timeline::{Timeline, responses},
    error::MissingData,
    outcome::{AssertionOutcome, Judged, fail, inconclusive, pass},
};

/// The maximum number of revisions that a message lists.
const MAX_LISTED: usize = 5;

/// One result for each watcher, or a single one if there was none.
pub(crate) fn invariants(timeline: &Timeline) -> Vec<(Topic, Judged)> {
    if timeline.watched.is_empty() {
        return vec![(ReasonKind::Watch.of(""), Err(MissingData::NoWatcher))];
    }
    if !super::writes::declared_losses(timeline).is_empty() {
        return vec![(ReasonKind::Watch.of(""), Err(MissingData::RevisionsReused))];
    }
    let written = written(timeline);
    let each = timeline.watched.iter().map(|(through, news)| {
        let mut watcher = Watcher::default();
        news.iter().for_each(|(at, news)| watcher.receive(*at, news));
        (ReasonKind::Watch.of(through), watcher.judge(&written))
    });
    each.collect()
}

/// The time and the stream name of each acknowledged write, by revision.
fn written(timeline: &Timeline) -> BTreeMap<u64, (Offset, &str)> {
    let mut written = BTreeMap::new();
    for series in &timeline.series {
        if matches!(series.stream.observation, Observation::ApiWrite { .. }) {
            for (_, done, response) in responses(series) {
                if let Observed::Acknowledged { revision: Some(revision), .. } = response {
                    written.insert(*revision, (done, series.stream.name.as_str()));
                }
            }
        }
    }
    written
}

#[derive(Default)]
struct Watcher<'t> {
    /// The revision of the first list. The watcher receives only later changes.
    first: Option<u64>,
    /// The latest revision from an event, a list or a bookmark.
    known: u64,
    changes: BTreeSet<u64>,
    /// The revision ranges that relists cover. The start is exclusive and the end is inclusive.
    listed: Vec<(u64, u64)>,
    open: bool,
    expired: bool,
    expiries: usize,
    reopened: usize,
    closed: Option<(Offset, Option<&'t Failure>)>,
    twice: Vec<u64>,
    late: Vec<u64>,
    /// Violations by the API server.
    wrong: Vec<String>,
    /// Contradictions in the record itself.
    warnings: Vec<String>,
}

impl<'t> Watcher<'t> {
    fn receive(&mut self, at: Offset, news: &'t WatchEvent) {
        match news {
            WatchEvent::Listed { revision } => self.listed(at, *revision),
            WatchEvent::Opened { after } => {
                if self.first.is_none() {
                    self.warnings
                        .push(format!("the watch was opened at revision {after} without a preceding list"));
                    self.first = Some(*after);
                    self.known = *after;
                } else if *after != self.known {
                    let known = self.known;
                    self.warnings.push(format!(
                        "at {at}, the watch resumed from revision {after}, although the watcher had \
                         reached revision {known}"
                    ));
                }
                self.reopened += usize::from(self.closed.take().is_some());
                self.open = true;
            }
            WatchEvent::Changed { revisions } => {
                if !self.open {
                    self.warnings
                        .push(format!("the watcher received events at {at} while its watch was closed"));
                }
                revisions.iter().for_each(|revision| self.changed(*revision));
            }
            // A bookmark promises that all changes up to its revision were sent. See
            // <https://kubernetes.io/docs/reference/using-api/api-concepts/#watch-bookmarks>.
            WatchEvent::Bookmark { revision } => {
                if *revision < self.known {
                    self.wrong.push(format!(
                        "a bookmark went back from revision {} to {revision} at {at}",
                        self.known
                    ));
                }
                self.known = self.known.max(*revision);
            }
            WatchEvent::Expired => {
                self.expired = true;
                self.expiries += 1;
                self.open = false;
            }
            WatchEvent::Closed { failure } => {
                self.open = false;
                self.closed = Some((at, failure.as_ref()));
            }
        }
    }

    fn listed(&mut self, at: Offset, revision: u64) {
        match self.first {
            None => self.first = Some(revision),
            Some(_) if !self.expired => {
                self.warnings
                    .push(format!("the watcher relisted at {at}, although its revision had not expired"));
            }
            // The list is a quorum read, so it must not be older than any earlier event.
            Some(_) if revision < self.known => {
                self.wrong
                    .push(format!("a list went back from revision {} to {revision} at {at}", self.known));
            }
            Some(_) => self.listed.push((self.known, revision)),
        }
        self.expired = false;
        self.known = self.known.max(revision);
    }

    fn changed(&mut self, revision: u64) {
        if self.changes.contains(&revision) {
            self.twice.push(revision);
        } else if revision <= self.known {
            self.late.push(revision);
        }
        self.changes.insert(revision);
        self.known = self.known.max(revision);
    }

    fn judge(&self, written: &BTreeMap<u64, (Offset, &str)>) -> Judged {
        let ending = self.describe_ending();
        let Some(first) = self.first else {
            let why = MissingData::NoInitialList { ending };
            return if written.is_empty() { Err(why) } else { inconclusive(why.describe()) };
        };
        let known = self.known.max(first);
        let inside = || written.range((Bound::Excluded(first), Bound::Included(known)));
        let received = |revision: &u64| {
            self.changes.contains(revision)
                || self.listed.iter().any(|(from, to)| from < revision && revision <= to)
        };
        let missed: Vec<u64> = inside().map(|(revision, _)| *revision).filter(|r| !received(r)).collect();
        let mut wrong = self.wrong.clone();
        if let Some(first) = missed.first() {
            let ((at, by), count) = (written[first], missed.len());
            let named = list(&missed);
            wrong.push(format!(
                "{count} acknowledged changes were never delivered: revision {named} (the first was \
                 written by {by} at {at})"
            ));
        }
        for (revisions, what) in [(&self.twice, "delivered twice"), (&self.late, "delivered out of order")] {
            if !revisions.is_empty() {
                wrong.push(format!("{} changes were {what}: revision {}", revisions.len(), list(revisions)));
            }
        }
        if !self.warnings.is_empty() {
            // If recoup's watcher misbehaved, apparent violations by the server may be consequences of that.
            let all: Vec<&str> = self.warnings.iter().chain(&wrong).map(String::as_str).collect();
            let why = format!("the record contradicts itself: {}", all.join("; "));
            return Ok(AssertionOutcome::unknown(why));
        }
        if !wrong.is_empty() {
            return fail(wrong.join("; "));
        }
        let count = inside().count();
        let behind = written.range(known + 1..).count();
        if count == 0 && behind == 0 {
            return Err(MissingData::NoWatchedWrite { ending });
        }
        if behind > 0 {
            return inconclusive(format!(
                "{count} acknowledged changes were delivered once and in order, up to revision {}, but \
                 {behind} later changes had not arrived{ending}",
                self.known
            ));
        }
        let times = |count: usize, one: &str, more: &str| match count {
            0 => String::new(),
            1 => format!(", {one}"),
            n => format!(", {}", more.replace('#', &n.to_string())),
        };
        pass(format!(
            "all {count} acknowledged changes were delivered once and in order{}{}",
            times(
                self.reopened,
                "although the watch was reopened once",
                "although the watch was reopened # times"
            ),
            times(
                self.expiries,
                "with one relist after the revision expired",
                "with # relists after the revision expired"
            ),
        ))
    }

    fn describe_ending(&self) -> String {
        match &self.closed {
            Some((at, Some(failure))) => format!("; the watch has been closed since {at}: {failure}"),
            Some((at, None)) => format!("; the watch has been closed since {at}"),
            None => String::new(),
        }
    }
}

fn list(revisions: &[u64]) -> String {
    let mut named: Vec<String> = revisions.iter().take(MAX_LISTED).map(u64::to_string).collect();
    if revisions.len() > MAX_LISTED {
        named.push("…".into());
    }
    named.join(", ")
}
