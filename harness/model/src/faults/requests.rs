use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault, Target, duration_suffix};
use crate::{
    action::Capability,
    cluster::{client::Client, request::RequestMatch},
    quantity::Percent,
    time::Span,
};

/// The HTTP status codes that recoup can imitate for each [`Sender`].
const OF_API_SERVERS: [u16; 7] = [401, 403, 409, 429, 500, 503, 504];
const OF_LOAD_BALANCERS: [u16; 7] = [401, 403, 429, 500, 502, 503, 504];
/// The default of `within`.
const WITHIN: Span = Span::seconds(60);

/// `requests:` fails or delays one client's API requests. It adds a rule to recoup's proxy, and the next step
/// starts immediately. Times are measured from the first affected request. Set one of `answer`, `delay`,
/// `watches`, `connections`, `view` and `kill`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestsStep {
    /// The client: a pod selector such as `{namespace: shop}`, or one of `kube-controller-manager`,
    /// `kube-scheduler`, `kubelet`, `kube-proxy`, `coredns` and `local`.
    pub of: Client,
    /// Affects only the client's instances on this node (default: all instances).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Target>,
    /// Selects the requests, for example `{verb: create, resource: pods}` (default: all requests).
    #[serde(default, rename = "match", skip_serializing_if = "RequestMatch::is_empty")]
    pub matching: RequestMatch,
    /// The first matching request to affect. For example, `3` lets two requests pass first (default 1).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nth: Option<u32>,
    /// The number of requests to affect. Without `times` and `for`, the rule affects one request, or all open
    /// watches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<u32>,
    /// The percentage of matching requests to affect, for example `50%`. The run's seed chooses them
    /// (default: all).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Percent>,
    /// Duration of the fault, measured from the first affected request.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// How long to wait for the first matching request (default 1m). Without `for`, all affected requests
    /// must arrive within this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// The response to inject: 401, 403, 409, 429, 500, 502, 503 or 504. `never` lets the request hang.
    /// `lost` applies a write and drops its response. 200 with a `delay` applies a write immediately and
    /// delays its real response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<Answer>,
    /// Whose error response to imitate: `apiServer` or `loadBalancer`. The default is `loadBalancer` for 502,
    /// and `apiServer` otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Sender>,
    /// Delays each request, for example by `5s`. If `answer` is a status code, that response is sent after
    /// the delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// The fault to inject into watches: `cut`, `silent`, `expired`, or a delay such as `{late: 5s}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watches: Option<WatchFault>,
    /// With `dead`, the client's open connections stop receiving packets. New connections work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<Connections>,
    /// With `old`, list requests that allow a cached response return the objects from the start of the step.
    /// With `fromAction`, they return the objects from just before that action if it is a patch, and
    /// otherwise from just after it was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub view: Option<View>,
    /// With `afterWrite`, recoup kills the client's container after the API server applies a write, but
    /// before the client receives the response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kill: Option<Kill>,
}

/// The response to an affected request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected an HTTP status code such as 429, `never` or `lost`")]
pub enum Answer {
    /// An HTTP status code. The request does not reach the API server.
    Status(#[serde(deserialize_with = "status")] u16),
    /// No response.
    Missing(NoAnswer),
}

/// Reads a number, with or without quotes.
fn status<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u16, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    value.to_string().trim_matches('"').parse().map_err(serde::de::Error::custom)
}

/// The ways in which a request can get no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum NoAnswer {
    /// The request hangs until the client gives up. It does not reach the API server.
    Never,
    /// The API server applies the write, but the client's request is aborted.
    Lost,
}

/// The server whose error response recoup imitates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Sender {
    /// An API server, which returns a `Status` object. For 429, it returns the text and `Retry-After` header
    /// of API Priority and Fairness.
    // See `tooManyRequests` in
    // <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/filters/priority-and-fairness.go>.
    ApiServer,
    /// A load balancer, which returns an HTML page.
    LoadBalancer,
}

/// A fault that affects a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum WatchFault {
    /// The watch is disconnected.
    Cut,
    /// The watch stays open, but receives no events. With `for`, it is disconnected when the fault ends.
    Silent,
    /// The watch receives no events during `for`, and then fails with 410 Gone.
    Expired,
    /// Watch events are delayed by this duration.
    Late(Span),
}

/// A fault that affects a client's open connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Connections {
    /// The connections stop receiving packets, as if a load balancer had dropped them silently.
    Dead,
}

/// The state that list requests return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum View {
    /// Stale objects, as from an API server whose watch cache lags behind.
    Old,
}

/// When the client is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Kill {
    /// After a write is applied, but before the client receives the response.
    AfterWrite,
}

/// The fault that a [`RequestsStep`] injects into matching requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "as the fields of the step")]
pub enum RequestFault {
    Status(u16, Sender),
    NoAnswer(NoAnswer),
    Delay(Span),
    Watches(WatchFault),
    DeadConnections,
    OldView,
    Kill,
}

impl RequestFault {
    /// Whether the fault affects only writes that the API server has applied.
    pub fn follows_write(self) -> bool {
        matches!(self, RequestFault::NoAnswer(NoAnswer::Lost) | RequestFault::Kill)
    }

    /// Whether the client must reopen an affected watch.
    pub fn ends_watch(self) -> bool {
        !matches!(self, RequestFault::Delay(_) | RequestFault::Watches(WatchFault::Late(_)))
    }

    /// Describes what happens to an affected request, for example `rejected with 429`.
    pub fn describe(self) -> String {
        match self {
            RequestFault::Status(status, Sender::ApiServer) => format!("rejected with {status}"),
            RequestFault::Status(status, Sender::LoadBalancer) => {
                format!("rejected with a load balancer's {status}")
            }
            RequestFault::NoAnswer(NoAnswer::Never) => "left without a response".to_owned(),
            RequestFault::NoAnswer(NoAnswer::Lost) => "applied, but the response dropped".to_owned(),
            RequestFault::Delay(delay) => format!("delayed by {delay}"),
            RequestFault::Watches(WatchFault::Cut) => "disconnected".to_owned(),
            RequestFault::Watches(WatchFault::Silent) => "stalled".to_owned(),
            RequestFault::Watches(WatchFault::Expired) => "expired with 410 Gone".to_owned(),
            RequestFault::Watches(WatchFault::Late(delay)) => format!("delayed by {delay}"),
            RequestFault::DeadConnections => "silently dropped".to_owned(),
            RequestFault::OldView => "served from a stale cache".to_owned(),
            RequestFault::Kill => "applied, and the client killed".to_owned(),
        }
    }
}

impl RequestsStep {
    fn request_faults(&self) -> impl Iterator<Item = RequestFault> {
        let answer = if self.delays_answer() { None } else { self.answer };
        let answer = answer.map(|answer| match answer {
            Answer::Status(502) => RequestFault::Status(502, self.from.unwrap_or(Sender::LoadBalancer)),
            Answer::Status(status) => RequestFault::Status(status, self.from.unwrap_or(Sender::ApiServer)),
            Answer::Missing(how) => RequestFault::NoAnswer(how),
        });
        let delay = if matches!(answer, Some(RequestFault::Status(..))) { None } else { self.delay };
        let others = [
            delay.map(RequestFault::Delay),
            self.watches.map(RequestFault::Watches),
            self.connections.map(|_| RequestFault::DeadConnections),
            self.view.map(|_| RequestFault::OldView),
            self.kill.map(|_| RequestFault::Kill),
        ];
        answer.into_iter().chain(others.into_iter().flatten())
    }

    /// Whether the step delays the response to an applied write, instead of delaying the request.
    pub fn delays_answer(&self) -> bool {
        self.answer == Some(Answer::Status(200)) && self.delay.is_some()
    }

    /// The fault to inject, or `None` if the step is invalid.
    pub fn harm(&self) -> Option<RequestFault> {
        self.request_faults().next()
    }

    /// How long to wait for the first matching request.
    pub fn limit(&self) -> Span {
        self.within.unwrap_or(WITHIN)
    }

    /// Whether the step affects exactly the watches or connections that are open when it starts.
    pub fn hits_all_open(&self) -> bool {
        let is_of_open = self.watches.is_some() || self.connections.is_some();
        is_of_open && self.times.is_none() && self.nth.is_none() && self.duration.is_none()
    }

    /// The singular noun for the affected traffic, for example `watch` or `write`.
    pub fn noun(&self) -> &'static str {
        match self.harm() {
            Some(RequestFault::Watches(_)) => "watch",
            Some(RequestFault::DeadConnections) => "connection",
            Some(RequestFault::OldView) => "list",
            Some(description) if description.follows_write() => "write",
            _ if self.delays_answer() => "write",
            _ => "request",
        }
    }

    /// A count with [`RequestsStep::noun`], for example `2 watches`.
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
        which.extend(self.nth.map(|nth| format!("starting at match {nth}")));
        which.extend(self.share.map(|share| format!("{share} of them")));
        let which = if which.is_empty() { String::new() } else { format!(" ({})", which.join(", ")) };
        let mut description = self.harm().map(RequestFault::describe).unwrap_or_default();
        if self.delays_answer() {
            "applied, and the response sent".clone_into(&mut description);
        }
        description.extend(self.answer.and(self.delay).map(|delay| format!(" after {delay}")));
        format!("{how_many} of {}{on}{which} {description}{}", self.of, duration_suffix(self.duration))
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        self.of.check(".of", reject_if);
        self.matching.check(".match", reject_if);
        let message = "needs exactly one of `answer`, `delay`, `watches`, `connections`, `view` and `kill`";
        reject_if(self.request_faults().count() != 1, "", message);
        reject_if(self.nth == Some(0), ".nth", "must be at least 1");
        reject_if(self.times == Some(0), ".times", "must be at least 1");
        let outside = self.share.is_some_and(|share| !(1..=1_000_000).contains(&share.0));
        reject_if(outside, ".share", "must be above 0% and at most 100%");
        let is_open_ended = self.times.is_none() && self.duration.is_none() && !self.hits_all_open();
        reject_if(self.share.is_some() && is_open_ended, ".share", "needs `for` or `times`");
        let message = "cannot be combined with `for`: set either a number of requests or a duration";
        reject_if(self.times.is_some() && self.duration.is_some(), ".times", message);
        for (field, span) in [(".within", self.within), (".delay", self.delay)] {
            reject_if(span.is_some_and(|span| span.0.is_zero()), field, "must be longer than 0 s");
        }
        let is_local = self.of == Client::LOCAL;
        reject_if(
            is_local && self.on.is_some(),
            ".on",
            "cannot be used with the client `local`, which does not run on a node",
        );

        let has_status = matches!(self.answer, Some(Answer::Status(_)));
        reject_if(
            self.from.is_some() && !has_status,
            ".from",
            "applies only if `answer` is an HTTP status code",
        );
        let verbs: &[&str] = match self.harm() {
            Some(RequestFault::Status(status, sender)) => {
                let known = if sender == Sender::ApiServer { OF_API_SERVERS } else { OF_LOAD_BALANCERS };
                let message =
                    "must be 401, 403, 429, 500, 503 or 504, an API server's 409, or a load balancer's 502";
                return reject_if(!known.contains(&status), ".answer", message);
            }
            Some(RequestFault::DeadConnections) => {
                reject_if(
                    !self.matching.is_empty(),
                    ".match",
                    "cannot be combined with `connections`, because a connection carries all requests",
                );
                return reject_if(
                    self.duration.is_some(),
                    ".for",
                    "cannot be combined with `connections`, because dead connections never recover",
                );
            }
            Some(RequestFault::Watches(fault)) => {
                reject_if(
                    matches!(fault, WatchFault::Late(_)) && self.duration.is_none(),
                    "",
                    "`late` needs `for`, the duration of the fault",
                );
                &["watch"]
            }
            Some(RequestFault::OldView) => &["list"],
            Some(description) if description.follows_write() || self.delays_answer() => {
                &["create", "update", "patch", "delete", "deletecollection"]
            }
            _ => return,
        };
        let message = format!("can never match, because this fault affects only {}", self.plural());
        reject_if(!verbs.iter().any(|verb| self.matching.allows(verb)), ".match.verb", &message);
    }
}
