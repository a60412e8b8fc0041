use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault, Target, lasting};
use crate::{
    action::Capability,
    cluster::{client::Client, request::RequestMatch},
    quantity::Percent,
    time::Span,
};

/// The statuses whose answers recoup knows, by who sends them.
const OF_API_SERVERS: [u16; 7] = [401, 403, 409, 429, 500, 503, 504];
const OF_LOAD_BALANCERS: [u16; 7] = [401, 403, 429, 500, 502, 503, 504];
/// The default of `within`.
const WITHIN: Span = Span::seconds(60);

/// `requests:` changes what one client sees of the API. It sets a rule in recoup's proxy, and the next step begins at once.
/// Times count from the first request that the rule hits. Give one of `answer`, `delay`, `watches`, `connections`, `view`
/// and `kill`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestsStep {
    /// The client: a selector of pods, `kube-controller-manager`, `kube-scheduler`, `kubelet`, `kube-proxy`, `coredns` or
    /// `local`.
    pub of: Client,
    /// Only the client's instances on this node (default all).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Target>,
    /// Its requests that may be hit (default all).
    #[serde(default, rename = "match", skip_serializing_if = "RequestMatch::is_empty")]
    pub matching: RequestMatch,
    /// The first match that is hit, counted from 1 (default 1).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nth: Option<u32>,
    /// The number of hits. Without this and `for`, it hits one request, or all watches that are open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<u32>,
    /// The share of the matches that it hits, chosen by the run's seed (default all).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Percent>,
    /// Duration of the fault, from the first hit.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// Time limit for the first hit or, without `for`, for all hits (default 1m).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// The answer: 401, 403, 409, 429, 500, 502, 503 or 504; `never`; or `lost`, after a write was applied. With 200 and a
    /// `delay`, a write is applied at once, and only its real answer is late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<Answer>,
    /// Whose headers and body a status has (default `apiServer`, and `loadBalancer` for 502).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Sender>,
    /// Holds each request back for this long. With a status in `answer`, that status comes after this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// What happens to watches: `cut`, `silent`, `expired`, or `{late: 5s}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watches: Option<WatchFault>,
    /// `dead`: the open connections get no more packets, and new ones work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<Connections>,
    /// `old`: lists that accept a cached answer get the objects as they were when the step began or, with
    /// `fromAction`, right before that action if it is a patch, and else right after it was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub view: Option<View>,
    /// `afterWrite`: the client's container is killed once a write was applied, before it gets the answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kill: Option<Kill>,
}

/// The answer that a hit request gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a status, as in 429, or `never`, or `lost`")]
pub enum Answer {
    /// This status. The request does not reach the API server.
    Status(#[serde(deserialize_with = "status")] u16),
    /// None.
    Missing(NoAnswer),
}

/// Reads a number, with or without quotes.
fn status<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u16, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    value.to_string().trim_matches('"').parse().map_err(serde::de::Error::custom)
}

/// The ways in which an answer can be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum NoAnswer {
    /// The request hangs until the client gives up. It does not reach the API server.
    Never,
    /// The API server applies the write, and the client's request breaks.
    Lost,
}

/// Who seems to have sent a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Sender {
    /// An API server: a `Status` object, or for 429 the text and the `Retry-After` of priority and fairness.
    ApiServer,
    /// A load balancer: a page of HTML.
    LoadBalancer,
}

/// What happens to a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum WatchFault {
    /// It breaks.
    Cut,
    /// It stays open and gets no events. With `for`, it is cut at the end.
    Silent,
    /// It gets no events during `for`, and then ends with 410 Gone.
    Expired,
    /// Its events are late by this time.
    Late(Span),
}

/// What happens to connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Connections {
    /// They get no more packets, as when a load balancer has forgotten them.
    Dead,
}

/// The state that lists show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum View {
    /// That of an API server whose cache is behind.
    Old,
}

/// When the client is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Kill {
    /// Between a write and its answer.
    AfterWrite,
}

/// What a rule does to what it hits: the one field of [`RequestsStep`] that is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "as the fields of the step")]
pub enum Harm {
    Status(u16, Sender),
    NoAnswer(NoAnswer),
    Delay(Span),
    Watches(WatchFault),
    DeadConnections,
    OldView,
    Kill,
}

impl Harm {
    /// True if it hits only writes that the API server has applied.
    pub fn follows_write(self) -> bool {
        matches!(self, Harm::NoAnswer(NoAnswer::Lost) | Harm::Kill)
    }

    /// True if a watch that it hits must be opened again.
    pub fn ends_watch(self) -> bool {
        !matches!(self, Harm::Delay(_) | Harm::Watches(WatchFault::Late(_)))
    }

    /// What a hit request gets, for people.
    pub fn describe(self) -> String {
        match self {
            Harm::Status(status, Sender::ApiServer) => format!("answered with {status}"),
            Harm::Status(status, Sender::LoadBalancer) => format!("answered with a load balancer's {status}"),
            Harm::NoAnswer(NoAnswer::Never) => "never answered".to_owned(),
            Harm::NoAnswer(NoAnswer::Lost) => "applied, and the answer lost".to_owned(),
            Harm::Delay(delay) => format!("delayed by {delay}"),
            Harm::Watches(WatchFault::Cut) => "cut".to_owned(),
            Harm::Watches(WatchFault::Silent) => "silent".to_owned(),
            Harm::Watches(WatchFault::Expired) => "ended with 410 Gone".to_owned(),
            Harm::Watches(WatchFault::Late(delay)) => format!("late by {delay}"),
            Harm::DeadConnections => "dead".to_owned(),
            Harm::OldView => "answered with an older view".to_owned(),
            Harm::Kill => "applied, and the client killed".to_owned(),
        }
    }
}

impl RequestsStep {
    fn harms(&self) -> impl Iterator<Item = Harm> {
        let answer = if self.delays_answer() { None } else { self.answer };
        let answer = answer.map(|answer| match answer {
            Answer::Status(502) => Harm::Status(502, self.from.unwrap_or(Sender::LoadBalancer)),
            Answer::Status(status) => Harm::Status(status, self.from.unwrap_or(Sender::ApiServer)),
            Answer::Missing(how) => Harm::NoAnswer(how),
        });
        let delay = if matches!(answer, Some(Harm::Status(..))) { None } else { self.delay };
        let others = [
            delay.map(Harm::Delay),
            self.watches.map(Harm::Watches),
            self.connections.map(|_| Harm::DeadConnections),
            self.view.map(|_| Harm::OldView),
            self.kill.map(|_| Harm::Kill),
        ];
        answer.into_iter().chain(others.into_iter().flatten())
    }

    /// True if its delay begins when the API server has applied a write.
    pub fn delays_answer(&self) -> bool {
        self.answer == Some(Answer::Status(200)) && self.delay.is_some()
    }

    /// What it does; none only for a step that its check refuses.
    pub fn harm(&self) -> Option<Harm> {
        self.harms().next()
    }

    /// The time limit for its first hit.
    pub fn limit(&self) -> Span {
        self.within.unwrap_or(WITHIN)
    }

    /// True if it hits all that is open when it begins, and nothing later.
    pub fn hits_all_open(&self) -> bool {
        let is_of_open = self.watches.is_some() || self.connections.is_some();
        is_of_open && self.times.is_none() && self.nth.is_none() && self.duration.is_none()
    }

    /// What it hits, in the singular.
    pub fn noun(&self) -> &'static str {
        match self.harm() {
            Some(Harm::Watches(_)) => "watch",
            Some(Harm::DeadConnections) => "connection",
            Some(Harm::OldView) => "list",
            Some(harm) if harm.follows_write() => "write",
            _ if self.delays_answer() => "write",
            _ => "request",
        }
    }

    /// That many of what it hits, as in `2 watches`.
    pub fn counted(&self, number: u32) -> String {
        if number == 1 { format!("1 {}", self.noun()) } else { format!("{number} {}", self.plural()) }
    }

    fn plural(&self) -> String {
        format!("{}{}", self.noun(), if self.watches.is_some() { "es" } else { "s" })
    }
}

impl Fault for RequestsStep {
    fn on(&self) -> Option<&Target> {
        self.on.as_ref()
    }

    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn set_up(&self) -> Span {
        self.limit()
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Requests { process: self.of.process() }]
    }

    fn needs(&self) -> Vec<Capability> {
        self.of.needs()
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some("the requests of API clients")
    }

    fn describe(&self, nodes: &str) -> String {
        let how_many = match self.times {
            Some(times) => self.counted(times),
            None if self.duration.is_some() || self.hits_all_open() => self.plural(),
            None => self.counted(1),
        };
        let on = if self.on.is_some() { format!(" on {nodes}") } else { String::new() };
        let mut which = Vec::from_iter((!self.matching.is_empty()).then(|| self.matching.to_string()));
        which.extend(self.nth.map(|nth| format!("from match {nth}")));
        which.extend(self.share.map(|share| format!("{share} of them")));
        let which = if which.is_empty() { String::new() } else { format!(" ({})", which.join(", ")) };
        let mut harm = self.harm().map(Harm::describe).unwrap_or_default();
        if self.delays_answer() {
            "applied, and answered".clone_into(&mut harm);
        }
        harm.extend(self.answer.and(self.delay).map(|delay| format!(" after {delay}")));
        format!("{how_many} of {}{on}{which} {harm}{}", self.of, lasting(self.duration))
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        self.of.check(".of", refuse);
        self.matching.check(".match", refuse);
        let message = "needs exactly one of `answer`, `delay`, `watches`, `connections`, `view` and `kill`";
        refuse(self.harms().count() != 1, "", message);
        refuse(self.nth == Some(0), ".nth", "must be at least 1");
        refuse(self.times == Some(0), ".times", "must be at least 1");
        let outside = self.share.is_some_and(|share| !(1..=1_000_000).contains(&share.0));
        refuse(outside, ".share", "must be above 0% and at most 100%");
        let is_open_ended = self.times.is_none() && self.duration.is_none() && !self.hits_all_open();
        refuse(self.share.is_some() && is_open_ended, ".share", "needs `for` or `times`");
        let message = "cannot be combined with `for`: a rule ends after its hits or after its time";
        refuse(self.times.is_some() && self.duration.is_some(), ".times", message);
        for (field, span) in [(".within", self.within), (".delay", self.delay)] {
            refuse(span.is_some_and(|span| span.0.is_zero()), field, "must be longer than 0 s");
        }
        let is_local = self.of == Client::LOCAL;
        refuse(is_local && self.on.is_some(), ".on", "is not for `local`, which runs on no node");

        let has_status = matches!(self.answer, Some(Answer::Status(_)));
        refuse(self.from.is_some() && !has_status, ".from", "is only for an `answer` with a status");
        let verbs: &[&str] = match self.harm() {
            Some(Harm::Status(status, sender)) => {
                let known = if sender == Sender::ApiServer { OF_API_SERVERS } else { OF_LOAD_BALANCERS };
                let message =
                    "must be 401, 403, 429, 500, 503 or 504, an API server's 409, or a load balancer's 502";
                return refuse(!known.contains(&status), ".answer", message);
            }
            Some(Harm::DeadConnections) => {
                refuse(
                    !self.matching.is_empty(),
                    ".match",
                    "is not for `connections`, which carry all requests",
                );
                return refuse(self.duration.is_some(), ".for", "is not for `connections`: they stay dead");
            }
            Some(Harm::Watches(fault)) => {
                refuse(
                    matches!(fault, WatchFault::Late(_)) && self.duration.is_none(),
                    "",
                    "late events need `for`",
                );
                &["watch"]
            }
            Some(Harm::OldView) => &["list"],
            Some(harm) if harm.follows_write() || self.delays_answer() => {
                &["create", "update", "patch", "delete", "deletecollection"]
            }
            _ => return,
        };
        let message = format!("can never match, because this fault hits only {}", self.plural());
        refuse(!verbs.iter().any(|verb| self.matching.allows(verb)), ".match.verb", &message);
    }
}
