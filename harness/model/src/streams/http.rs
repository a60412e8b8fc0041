//! HTTP requests to a Service, to pods or to a URL.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Destination, Namespaced, RejectIf, StreamType};
use crate::{cluster::objects::PodSelector, probes::Rate};

/// The settings of an `http` stream. It needs exactly one of `service`, `pods` and `url`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Http {
    /// A Service as `NAMESPACE/NAME`, for example `shop/web`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Namespaced>,
    /// A pod selector, for example `{namespace: shop}`. Requests rotate through the IPs of the ready pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodSelector>,
    /// A URL that includes any port and path, for example `https://shop.example.com/healthz`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The number or name of the Service or container port. You can omit it if there is only one port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
    /// The path and query for a Service or pods (default `/`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Where the requests are sent from (default: `here` for a URL, otherwise `workers`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Origin>,
    /// `new` opens a connection for each request (default), and `kept` uses a keep-alive connection.
    #[serde(default)]
    pub connection: Connection,
    /// The HTTP method (default `GET`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Request headers, whose values are not recorded. To keep a secret out of the file, read it from the environment,
    /// for example `{Authorization: {env: TOKEN}}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, HeaderValue>,
    /// The body of each request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Enables HTTPS for a Service or pods, and configures certificate verification, for example `{ca:
    /// ca.pem}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// The response that counts as success, for example `{status: 200, body: ok}`.
    #[serde(default)]
    pub expect: Expect,
}

/// A port, by its number or its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected the number or the name of a port")]
pub enum Port {
    /// A port number, for example `8080`.
    Number(u16),
    /// A port name, for example `http`.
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

/// Where a stream's requests are sent from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// Each worker node, from the node's own network.
    Workers,
    /// The host that runs recoup. A Service is reached through its load balancer or NodePort.
    Here,
}

/// The connection of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Connection {
    /// A new connection, which is closed after the response.
    #[default]
    New,
    /// A keep-alive connection, which uses HTTP/1.1 for `http` streams. If it is closed or busy, recoup opens
    /// another.
    Kept,
}

/// The value of a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a string (quote numbers) or {{env: NAME}}")]
pub enum HeaderValue {
    /// A literal value.
    Text(String),
    /// A secret from an environment variable.
    Secret(Secret),
}

/// A value from an environment variable. recoup never stores or prints it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Secret {
    /// The name of the environment variable, for example `TOKEN`.
    pub env: String,
    /// A prefix for the value, for example `"Bearer "`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
}

/// How to verify the server's certificate. By default, recoup trusts the CAs of the local host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tls {
    /// A PEM file with the CAs to trust instead of the host's CAs, for example `ca.pem`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The name that the certificate must be valid for (default: the URL's host, `NAME.NAMESPACE.svc` for a
    /// Service, or a pod's IP).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accept any certificate (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub insecure: bool,
}

/// The response that counts as success.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Expect {
    /// The expected status code, or a list such as `[200, 404]` (default: 200 to 299). Redirects are not
    /// followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Statuses>,
    /// A string that the first MiB of the response body must contain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

/// One or more accepted status codes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a status code such as 200, or a list of status codes")]
pub enum Statuses {
    /// A single status code.
    One(u16),
    /// A list of status codes.
    Any(Vec<u16>),
}

impl Statuses {
    /// The accepted status codes.
    pub fn all(&self) -> &[u16] {
        match self {
            Statuses::One(status) => std::slice::from_ref(status),
            Statuses::Any(all) => all,
        }
    }
}

/// Whether `text` is valid as a method or header name.
fn is_token(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

impl Http {
    /// The destination of the requests.
    pub fn destination(&self) -> Destination {
        let Http { service, pods, url: address, port, from, .. } = self.clone();
        Destination { service, pods, address, port, from }
    }

    /// Lists the environment variables that the stream sends, for example `, with $TOKEN`.
    pub(super) fn describe_secrets(&self) -> String {
        let secrets = self.headers.values().filter_map(|value| match value {
            HeaderValue::Secret(secret) => Some(format!(", with ${}", secret.env)),
            HeaderValue::Text(_) => None,
        });
        secrets.collect()
    }

    /// Validates everything except the destination.
    pub(super) fn check_message(&self, reject_if: &mut RejectIf<'_>) {
        let is_method = |method: &str| is_token(method) && method == method.to_uppercase();
        reject_if(
            !self.method.as_deref().is_none_or(is_method),
            ".method",
            "must be an upper-case HTTP method, for example POST",
        );
        for (name, value) in &self.headers {
            let at = format!(".headers.{name}");
            reject_if(!is_token(name), &at, "is not a valid header name: use letters, digits and dashes");
            let (HeaderValue::Text(text) | HeaderValue::Secret(Secret { prefix: text, .. })) = value;
            reject_if(text.contains(char::is_control), &at, "must be one line");
            let is_unnamed = matches!(value, HeaderValue::Secret(secret) if !is_token(&secret.env));
            reject_if(is_unnamed, &at, "needs the name of an environment variable, without $");
        }
        let is_both = self.tls.as_ref().is_some_and(|tls| tls.insecure && tls.ca.is_some());
        reject_if(is_both, ".tls.ca", "has no effect with `insecure`: remove `ca` or `insecure`");
        let are_statuses = |all: &[u16]| !all.is_empty() && all.iter().all(|one| (200..600).contains(one));
        let is_wrong = self.expect.status.as_ref().is_some_and(|status| !are_statuses(status.all()));
        reject_if(is_wrong, ".expect.status", "needs status codes from 200 to 599");
        reject_if(
            self.expect.body.as_deref() == Some(""),
            ".expect.body",
            "must not be empty, because that matches any body",
        );
    }

    fn check_target(&self, reject_if: &mut RejectIf<'_>) {
        self.destination().check("url", reject_if);
        let is_path = |path: &str| path.starts_with('/') && path.chars().all(|c| c.is_ascii_graphic());
        reject_if(
            !self.path.as_deref().is_none_or(is_path),
            ".path",
            "must begin with / and contain no spaces (write a space as %20)",
        );
        let Some(url) = &self.url else { return };
        let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
        let server = rest.and_then(|rest| rest.split(['/', '?']).next()).unwrap_or_default();
        reject_if(
            server.is_empty(),
            ".url",
            "must be an HTTP or HTTPS URL, for example https://shop.example.com/healthz",
        );
        reject_if(
            server.contains('@'),
            ".url",
            "must not contain credentials: set the Authorization header to {env: NAME} instead",
        );
        reject_if(self.port.is_some(), ".port", "must be part of `url` instead");
        reject_if(self.path.is_some(), ".path", "must be part of `url` instead");
        reject_if(self.tls.is_some() && url.starts_with("http://"), ".tls", "needs a URL with https://");
    }
}

impl StreamType for Http {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        self.check_target(reject_if);
        self.check_message(reject_if);
    }

    // The timeout is 3 s because TCP retransmits a lost packet only after 1 s (RFC 6298).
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
