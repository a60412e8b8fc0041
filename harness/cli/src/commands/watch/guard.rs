//! Guards: the conditions that suspend fault injection.

use std::fmt;

use anyhow::Result;
use jiff::Timestamp;
use recoup_clusters::Objects;
use recoup_model::{
    actions::{ApiAction, Part},
    cluster::objects::ObjectRef,
    streams::{self, Streams},
    time::Span,
};
use reqwest::{Client, StatusCode, Url};
use serde_json::Value;
use tokio::{runtime::Handle, task::JoinError};

use super::http::{self, HttpError};
use crate::{
    args::{hours::Allowed, watch::Args},
    input::user_file,
    output::metrics::StreamMetrics,
};

/// The annotation of the namespace kube-system that pauses every watch. Its value is the reason.
const PAUSE: &str = "recoup.dev/pause";

/// Short outages are summed over a window of this multiple of `--guard-outage`.
const WINDOW: u32 = 4;

/// Why a watch is suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Hours,
    Pause,
    Query,
    Stream,
    Unhealthy,
    /// An experiment could not begin for another reason.
    Unready,
    Undo,
    Unreachable,
    InUse,
}

impl Reason {
    pub const LABELS: [(Reason, &str); 9] = [
        (Reason::Hours, "hours"),
        (Reason::Pause, "pause"),
        (Reason::Query, "query"),
        (Reason::Stream, "stream"),
        (Reason::Unhealthy, "unhealthy"),
        (Reason::Unready, "unready"),
        (Reason::Undo, "undo"),
        (Reason::Unreachable, "unreachable"),
        (Reason::InUse, "in-use"),
    ];

    pub fn because(self, why: impl fmt::Display) -> Suspension {
        Suspension { reason: self, why: why.to_string().lines().next().unwrap_or_default().to_owned() }
    }
}

/// The reason for a suspension, with a message for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspension {
    pub reason: Reason,
    pub why: String,
}

/// The result of a guard: `Ok(Some(_))` if it suspends the watch, and `Err` if it could not be evaluated.
pub type GuardResult = Result<Option<Suspension>, Suspension>;

/// The guards that the user configured.
pub struct Guards {
    allowed: Allowed,
    pub streams: Streams,
    outage: Span,
    /// Each PromQL query, with its client and request URL.
    queries: Vec<(String, Client, Url)>,
    /// A real-time runtime, even if the cluster is simulated.
    runtime: Handle,
}

impl Guards {
    pub fn new(args: &Args, runtime: Handle) -> Result<Guards> {
        let mut streams = Streams::new();
        if let Some(file) = &args.guard {
            streams::load(&file.display().to_string(), &user_file::read(file)?, &mut streams)?;
        }
        let mut queries = Vec::new();
        for query in &args.stop_if {
            let mut url = http::url("--prometheus", args.prometheus.as_deref().unwrap_or_default())?;
            url.set_path(&format!("{}/api/v1/query", url.path().trim_end_matches('/')));
            url.query_pairs_mut().append_pair("query", query).append_pair("limit", "1");
            queries.push((query.clone(), http::client(&url)?, url));
        }
        let allowed = Allowed::new(args.hours, args.days, args.time_zone.as_deref())?;
        Ok(Guards { allowed, streams, outage: args.guard_outage, queries, runtime })
    }

    pub fn hours(&self, now: Timestamp) -> Option<Suspension> {
        (!self.allowed.contains(now))
            .then(|| Reason::Hours.because(format!("rounds run only {}", self.allowed)))
    }

    /// Returns a suspension if a guard stream has failed for too long, continuously or in total within the
    /// window.
    pub fn outage(&self, running: &StreamMetrics) -> Option<Suspension> {
        let is_guard = |stream: &str| self.streams.contains_key(stream.split('/').next().unwrap_or_default());
        let most = self.outage;
        let window = Span(self.outage.0.saturating_mul(WINDOW));
        let at_once = running.outages().into_iter().find(|(name, out)| is_guard(name) && *out >= most.0);
        if let Some((name, _)) = at_once {
            return Some(Reason::Stream.because(format!("the stream {name} has been failing for {most}")));
        }
        let mut in_parts = running.failed_within(window.0).into_iter();
        let (name, _) = in_parts.find(|(name, out)| is_guard(name) && *out > most.0)?;
        Some(
            Reason::Stream
                .because(format!("the stream {name} has been failing for {most} of the last {window}")),
        )
    }

    pub async fn queries(&self) -> GuardResult {
        let mut unknown = None;
        for (query, client, url) in &self.queries {
            let asked = self.runtime.spawn(has_result(client.clone(), url.clone())).await;
            match asked.unwrap_or_else(|error| Err(QueryError::Task(error))) {
                Ok(true) => {
                    return Ok(Some(Reason::Query.because(format!("the query {query:?} returned a result"))));
                }
                Ok(false) => {}
                Err(why) => {
                    unknown = Some(Reason::Query.because(format!("the query {query:?} failed: {why}")))
                }
            }
        }
        unknown.map_or(Ok(None), Err)
    }
}

/// Why a PromQL query could not be evaluated.
#[derive(Debug, thiserror::Error)]
enum QueryError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("Prometheus returned an error: {0}")]
    Rejected(String),
    #[error("the response ({0}) contains no query result")]
    MissingResult(StatusCode),
    #[error(transparent)]
    Task(JoinError),
}

async fn has_result(client: Client, url: Url) -> Result<bool, QueryError> {
    let response = client.get(url).send().await.map_err(HttpError::transport)?;
    let status = response.status();
    let body: Value =
        response.json().await.map_err(|error| HttpError::NotJson { status, source: error.without_url() })?;
    let result = &body["data"]["result"];
    match (body["data"]["resultType"].as_str(), result.as_array()) {
        (Some("scalar"), _) => Ok(result[1] != "0"),
        (Some("vector" | "matrix"), Some(series)) => Ok(!series.is_empty()),
        _ => match body["error"].as_str() {
            Some(message) => Err(QueryError::Rejected(message.to_owned())),
            None => Err(QueryError::MissingResult(status)),
        },
    }
}

/// Returns a suspension if the namespace kube-system has the pause annotation.
pub async fn pause(api: &dyn Objects) -> GuardResult {
    let read = ApiAction::Get { object: ObjectRef::global("namespace", "kube-system"), part: Part::Whole };
    let unread = |failure| {
        Reason::Unreachable
            .because(format!("cannot read the pause annotation of the namespace kube-system: {failure}"))
    };
    let found = api.request(&read).await.map_err(unread)?.found.now.unwrap_or_default();
    let why = found["metadata"]["annotations"][PAUSE].as_str();
    Ok(why.map(|why| {
        Reason::Pause.because(format!("the namespace kube-system has the annotation {PAUSE}={why:?}"))
    }))
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        cluster::observation::{Failure, FailureClass},
        record::event::{Event, Record, Sample},
        time::Offset,
    };

    use super::*;
    use crate::output::metrics::Metrics;

    /// The attempt at which the guard trips, if one in `every` attempts fails for a minute.
    fn trips(every: u64, class: FailureClass) -> Option<u64> {
        let mut streams = Streams::new();
        streams::load("f", "shop: {http: {url: 'http://shop.example'}}", &mut streams).unwrap();
        let running = StreamMetrics::new(Metrics::default()).unwrap();
        running.begin(&streams::streams(&streams, &[], &[]));
        let allowed = Allowed::new(None, None, None).unwrap();
        let runtime = Handle::current();
        let guards = Guards { allowed, streams, outage: Span::seconds(5), queries: Vec::new(), runtime };
        (1..600).find(|number| {
            let at = Offset::default().plus(Span::millis(number * 100).0);
            let failure = (number % every == 0).then(|| Failure::new(class, "no"));
            let sample = Sample { stream: 0, due: at, sent: at, done: at, observed: None, failure };
            running.count(&Record { at, event: Event::Sample(sample) });
            guards.outage(&running).is_some()
        })
    }

    #[tokio::test]
    async fn a_guard_trips_if_every_other_request_fails() {
        assert_eq!(trips(2, FailureClass::Refused), Some(102));
        assert_eq!([trips(5, FailureClass::Refused), trips(2, FailureClass::Observer)], [None; 2]);
    }
}
