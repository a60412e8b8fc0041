//! Turns the API requests of proxied clients into rows of the report's timeline.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use recoup_model::result::{RequestOutcome, RequestRow, RequestSpan};

use super::timeline::Timeline;

/// The maximum number of request types per client that have their own row. The rest share two rows, because
/// kube-controller-manager alone sends over a hundred types.
const KINDS: usize = 6;
/// Spans with the same outcome are merged if they are closer than the experiment's duration divided by this
/// number.
const CLOSE: u32 = 400;

/// Builds the rows of each client instance. Request types that a rule matched, that failed or that are
/// frequent have their own rows.
pub(crate) fn request_rows(timeline: &Timeline) -> Vec<RequestRow> {
    let start = timeline.started();
    let end = timeline.ended();
    let requests = &timeline.requests;
    let mut instances: BTreeMap<String, BTreeMap<String, Vec<RequestSpan>>> = BTreeMap::new();
    for (answered, one) in &requests.exchanges {
        let ended = || requests.ends.get(&one.id).map_or(end, |(at, _)| *at);
        let from = one.sent.max(start);
        let to = if one.is_open_watch() { ended() } else { *answered }.min(end);
        if from > to {
            continue;
        }
        let spans = instances.entry(one.by.title()).or_default().entry(one.request.kind()).or_default();
        let mut add = |from, to, outcome, count| spans.push(RequestSpan { from, to, outcome, count });
        match requests.hit.get(&one.id) {
            Some((hit, _)) if one.is_open_watch() => {
                let hit = (*hit).clamp(from, to);
                add(from, hit, RequestOutcome::Answered, 0);
                add(hit, to, RequestOutcome::Hit, 1);
            }
            Some(_) => add(from, to, RequestOutcome::Hit, 1),
            None if one.has_failed() => add(from, to, RequestOutcome::Failed, 1),
            None => add(from, to, RequestOutcome::Answered, 1),
        }
    }
    let mut rows = Vec::new();
    for (client, kinds) in instances {
        let mut kinds = Vec::from_iter(kinds);
        kinds.sort_by_key(|(_, spans)| Reverse((spans.iter().map(|span| span.outcome).max(), spans.len())));
        let mut others: BTreeMap<String, Vec<RequestSpan>> = BTreeMap::new();
        for (kind, spans) in kinds.split_off(KINDS.min(kinds.len())) {
            let name = if kind.starts_with("watch ") { "other watches" } else { "other requests" };
            others.entry(name.to_owned()).or_default().extend(spans);
        }
        kinds.sort_by(|a, b| a.0.cmp(&b.0));
        rows.extend(kinds.into_iter().chain(others).map(|(kind, spans)| RequestRow {
            client: client.clone(),
            kind,
            spans: merged(spans, end.since(start) / CLOSE),
        }));
    }
    rows
}

/// Merges nearby spans. The worst outcome comes last, so that it is drawn on top.
fn merged(mut spans: Vec<RequestSpan>, close: Duration) -> Vec<RequestSpan> {
    spans.sort_by_key(|span| (span.outcome, span.from));
    spans.dedup_by(|next, last| {
        let is_close = next.outcome == last.outcome && next.from <= last.to.plus(close);
        if is_close {
            (last.to, last.count) = (last.to.max(next.to), last.count + next.count);
        }
        is_close
    });
    spans
}
