//! The reasons to inject nothing.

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
use reqwest::{Client, Url};
use serde_json::Value;
use tokio::runtime::Handle;

use super::{Args, hours::Allowed, http};
use crate::{metrics::StreamMetrics, user_file};

/// The annotation of the namespace kube-system that pauses every watch. Its value is the reason.
const PAUSE: &str = "recoup.dev/pause";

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

/// A reason, and a sentence for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspension {
    pub reason: Reason,
    pub why: String,
}

/// The answer of a guard: whether it objects, or why that is not known.
pub type Objection = Result<Option<Suspension>, Suspension>;

/// What the user has named as reasons to stop.
pub struct Guards {
    allowed: Allowed,
    pub streams: Streams,
    outage: Span,
    /// Each query, with the URL that asks it.
    queries: Vec<(String, Client, Url)>,
    /// Runs in real time, also beside the simulation.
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

    /// Objects if one of the guard's streams has been out for too long.
    pub fn outage(&self, running: &StreamMetrics) -> Option<Suspension> {
        let is_guard = |stream: &str| self.streams.contains_key(stream.split('/').next().unwrap_or_default());
        let (name, _) =
            running.outages().into_iter().find(|(name, out)| is_guard(name) && *out >= self.outage.0)?;
        Some(Reason::Stream.because(format!("the stream {name} has been out for {}", self.outage)))
    }

    pub async fn queries(&self) -> Objection {
        let mut unknown = None;
        for (query, client, url) in &self.queries {
            let asked = self.runtime.spawn(has_result(client.clone(), url.clone())).await;
            match asked.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(true) => {
                    return Ok(Some(Reason::Query.because(format!("the query {query:?} has a result"))));
                }
                Ok(false) => {}
                Err(why) => {
                    unknown = Some(Reason::Query.because(format!("the query {query:?} got no answer: {why}")))
                }
            }
        }
        unknown.map_or(Ok(None), Err)
    }
}

async fn has_result(client: Client, url: Url) -> Result<bool, String> {
    let answer = client.get(url).send().await.map_err(http::cause)?;
    let status = answer.status();
    let body: Value = answer.json().await.map_err(|_| format!("{status}, and no JSON"))?;
    let result = &body["data"]["result"];
    match (body["data"]["resultType"].as_str(), result.as_array()) {
        (Some("scalar"), _) => Ok(result[1] != "0"),
        (Some("vector" | "matrix"), Some(series)) => Ok(!series.is_empty()),
        _ => Err(body["error"].as_str().map_or_else(|| format!("{status}, and no result"), str::to_owned)),
    }
}

/// Objects if somebody has set a pause on the cluster.
pub async fn pause(api: &dyn Objects) -> Objection {
    let read = ApiAction::Get { object: ObjectRef::global("namespace", "kube-system"), part: Part::Whole };
    let unread = |failure| {
        Reason::Unreachable.because(format!("the API does not say whether a pause is set: {failure}"))
    };
    let found = api.request(&read).await.map_err(unread)?.found.now.unwrap_or_default();
    let why = found["metadata"]["annotations"][PAUSE].as_str();
    Ok(why.map(|why| {
        Reason::Pause.because(format!("the namespace kube-system has the annotation {PAUSE}={why:?}"))
    }))
}
