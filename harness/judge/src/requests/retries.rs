//! `noRetryStorm`: a client does not repeat a failed request too often.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::request::ApiRequest,
    record::request::{Exchange, Instance},
    suite::NoRetryStorm,
    time::{Offset, Span},
};

use super::require_all;
use crate::{
    analysis::timeline::Timeline,
    outcome::{Judged, fail, inconclusive, pass},
};

/// The window in which retries are counted. It spans about ten retries of a client-go work queue, whose
/// back-off doubles from 5 ms. See `DefaultTypedControllerRateLimiter` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/util/workqueue/default_rate_limiters.go>.
const WINDOW: Duration = Duration::from_secs(5);

/// The sender, the request, and the object that it creates.
type Subject<'t> = (&'t Instance, &'t ApiRequest, Option<u32>);

/// Judges `noRetryStorm`. A request counts as a retry if the same instance's previous request for the same
/// object failed or was matched by a rule.
pub(crate) fn no_retry_storm(timeline: &Timeline, settings: &NoRetryStorm, fault: Offset) -> Judged {
    let requests = &timeline.requests;
    let mut series: BTreeMap<Subject<'_>, Vec<&(Offset, Exchange)>> = BTreeMap::new();
    for entry in requests.exchanges.iter().filter(|(_, one)| one.sent < timeline.ended()) {
        series.entry((&entry.1.by, &entry.1.request, entry.1.new_object)).or_default().push(entry);
    }
    let has_failed = |(answered, one): &(Offset, Exchange)| {
        requests.hit.contains_key(&one.id) || (*answered >= fault && one.has_failed())
    };
    let worst = series.iter().filter(|(_, all)| all.iter().any(|one| has_failed(one))).map(|(key, all)| {
        // A request that was sent before the previous request failed is not a retry.
        let retries = all.windows(2).filter(|pair| has_failed(pair[0]) && pair[1].1.sent >= pair[0].0);
        let mut times: Vec<Offset> = retries.map(|pair| pair[1].1.sent).collect();
        times.sort();
        let within = |(n, from): (usize, &Offset)| times[n..].partition_point(|at| at.since(*from) < WINDOW);
        (times.iter().enumerate().map(within).max().unwrap_or_default(), *key)
    });
    let Some((count, (by, request, _))) = worst.max_by_key(|(count, _)| *count) else {
        return inconclusive("no request failed, so retries were not tested");
    };
    let allowed = u64::from(settings.max.0) * WINDOW.as_secs() / 1000;
    let who = by.title();
    let limit = format!("in {}; {allowed} allowed ({})", Span(WINDOW), settings.max);
    let times = recoup_model::humanize::count(count, "time");
    if count as u64 > allowed {
        return fail(format!("{who} retried `{request}` {times} {limit}"));
    }
    require_all(timeline)?;
    pass(match count {
        0 => "no failed request was retried".to_owned(),
        _ => format!("no request was retried more than {times} {limit}"),
    })
}
