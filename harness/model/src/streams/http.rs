//! HTTP requests to a Service, to pods or to a URL.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Destination, Kind, Namespaced, Refuse};
use crate::{cluster::objects::PodSelector, probes::Rate};

/// The settings of an `http` stream. It needs exactly one of `service`, `pods` and `url`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Http {
    /// A Service: `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Namespaced>,
    /// Pods; the ready ones are requested in turn, by their own addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodSelector>,
    /// A URL, with its port and path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The port of the Service or the pods, by number or name (default: the only one).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
    /// The path and query for a Service or pods (default `/`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Who sends the requests (default: `here` for a URL, otherwise `workers`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Origin>,
    /// Whether each request opens a connection (default `new`).
    #[serde(default)]
    pub connection: Connection,
    /// The method (default `GET`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Headers: each a text, which is recorded, or a secret from the environment, as in `{env: TOKEN}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, HeaderValue>,
    /// The body of each request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Requests a Service or pods by HTTPS, and says which certificate is accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// What counts as an answer.
    #[serde(default)]
    pub expect: Expect,
}

/// A port, by its number or its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected the number or the name of a port")]
pub enum Port {
    /// Its number.
    Number(u16),
    /// Its name.
    Name(String),
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Port::Number(number) => number.fmt(f),
            Port::Name(name) => name.fmt(f),
        }
    }
}

/// Who sends the requests of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// Each worker, from its own network.
    Workers,
    /// The machine that recoup runs on. A Service is requested by its load balancer or its node port.
    Here,
}

/// The connection of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Connection {
    /// A new one, which is closed after the response.
    #[default]
    New,
    /// A keep-alive connection; for `http`, it speaks HTTP/1.1. If it is closed or still busy, another one is opened.
    Kept,
}

/// The value of a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a text, with quotes if it is a number, or {{env: NAME}}")]
pub enum HeaderValue {
    /// A text.
    Text(String),
    /// A secret.
    Secret(Secret),
}

/// A value from the environment, which recoup writes nowhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Secret {
    /// The name of the variable.
    pub env: String,
    /// A text before its value, as in `"Bearer "`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
}

/// The certificate that an HTTPS server must have. By default, this machine's CAs must have signed it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tls {
    /// A PEM file with the CAs to trust instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The name that it must be for (default: the URL's host, `NAME.NAMESPACE.svc` of a Service, a pod's address).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accept any certificate (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub insecure: bool,
}

/// The response that counts as an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Expect {
    /// Its status, or a list of them (default: 200 to 299). Redirects are not followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Statuses>,
    /// A text that the first MiB of its body must contain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

/// One status, or several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a status, as in 200, or a list of them")]
pub enum Statuses {
    /// This one.
    One(u16),
    /// Any of these.
    Any(Vec<u16>),
}

impl Statuses {
    /// All of them.
    pub fn all(&self) -> &[u16] {
        match self {
            Statuses::One(status) => std::slice::from_ref(status),
            Statuses::Any(all) => all,
        }
    }
}

/// True if it can be a method or the name of a header.
fn is_token(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

impl Http {
    /// Where its requests go.
    pub fn destination(&self) -> Destination {
        let Http { service, pods, url: address, port, from, .. } = self.clone();
        Destination { service, pods, address, port, from }
    }

    /// The variables that it sends, each after a comma.
    pub(super) fn describe_secrets(&self) -> String {
        let secrets = self.headers.values().filter_map(|value| match value {
            HeaderValue::Secret(secret) => Some(format!(", with ${}", secret.env)),
            HeaderValue::Text(_) => None,
        });
        secrets.collect()
    }

    /// Validates all but its target.
    pub(super) fn check_message(&self, refuse: &mut Refuse<'_>) {
        let is_method = |method: &str| is_token(method) && method == method.to_uppercase();
        refuse(!self.method.as_deref().is_none_or(is_method), ".method", "write it in capitals, as in POST");
        for (name, value) in &self.headers {
            let at = format!(".headers.{name}");
            refuse(!is_token(name), &at, "is no header's name: use letters, digits and dashes");
            let (HeaderValue::Text(text) | HeaderValue::Secret(Secret { prefix: text, .. })) = value;
            refuse(text.contains(char::is_control), &at, "must be one line");
            let is_unnamed = matches!(value, HeaderValue::Secret(secret) if !is_token(&secret.env));
            refuse(is_unnamed, &at, "needs the name of a variable, without $");
        }
        let is_both = self.tls.as_ref().is_some_and(|tls| tls.insecure && tls.ca.is_some());
        refuse(is_both, ".tls.ca", "has no effect with `insecure`: leave one of them out");
        let are_statuses = |all: &[u16]| !all.is_empty() && all.iter().all(|one| (200..600).contains(one));
        let is_wrong = self.expect.status.as_ref().is_some_and(|status| !are_statuses(status.all()));
        refuse(is_wrong, ".expect.status", "needs statuses from 200 to 599");
        refuse(
            self.expect.body.as_deref() == Some(""),
            ".expect.body",
            "is empty, which every body contains",
        );
    }

    fn check_target(&self, refuse: &mut Refuse<'_>) {
        self.destination().check("url", refuse);
        let is_path = |path: &str| path.starts_with('/') && path.chars().all(|c| c.is_ascii_graphic());
        refuse(
            !self.path.as_deref().is_none_or(is_path),
            ".path",
            "must begin with /, and have no spaces: write %20",
        );
        let Some(url) = &self.url else { return };
        let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
        let server = rest.and_then(|rest| rest.split(['/', '?']).next()).unwrap_or_default();
        refuse(server.is_empty(), ".url", "write it as in https://shop.example.com/healthz");
        refuse(
            server.contains('@'),
            ".url",
            "has a user: send the header Authorization from {env: NAME} instead",
        );
        refuse(self.port.is_some(), ".port", "belongs into the URL");
        refuse(self.path.is_some(), ".path", "belongs into the URL");
        refuse(self.tls.is_some() && url.starts_with("http://"), ".tls", "needs a URL with https://");
    }
}

impl Kind for Http {
    fn check(&self, refuse: &mut Refuse<'_>) {
        self.check_target(refuse);
        self.check_message(refuse);
    }

    // The timeout is 3 s because TCP resends a lost packet only after 1 s (RFC 6298).
    fn rate(&self) -> Rate {
        Rate::millis(100, 3000).slow_after(1000)
    }

    fn describe(&self) -> String {
        let path = self.path.as_deref().and_then(|path| path.split('?').next()).unwrap_or("/");
        let path = if self.url.is_some() { String::new() } else { format!("{path} of ") };
        let method = self.method.as_deref().unwrap_or("GET");
        format!("{method} {path}{}{}", self.destination().describe(self.connection), self.describe_secrets())
    }

    fn outage(&self) -> &'static str {
        "requests failed"
    }

    fn is_from_workers(&self) -> bool {
        self.destination().is_from_workers()
    }
}
