//! Health checks by gRPC's standard protocol.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Connection, Destination, HeaderValue, Http, Kind, Namespaced, Origin, Port, Refuse, Tls};
use crate::{cluster::objects::PodSelector, probes::Rate};

const CHECK: &str = "/grpc.health.v1.Health/Check";

/// The settings of a `grpc` stream. It needs exactly one of `service`, `pods` and `address`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Grpc {
    /// A Service: `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Namespaced>,
    /// Pods; the ready ones are requested in turn, by their own addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodSelector>,
    /// `HOST:PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The port of the Service or the pods, by number or name (default: the only one).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
    /// The gRPC service whose health is checked, as in `shop.Orders` (default: the whole server).
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Who sends the checks (default: `here` for an address, otherwise `workers`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Origin>,
    /// Whether each check opens a connection (default `new`).
    #[serde(default)]
    pub connection: Connection,
    /// Metadata: each a text, which is recorded, or a secret from the environment, as in `{env: TOKEN}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, HeaderValue>,
    /// Uses TLS, and says which certificate is accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
}

impl Grpc {
    /// Where its checks go.
    pub fn destination(&self) -> Destination {
        let Grpc { service, pods, address, port, from, .. } = self.clone();
        Destination { service, pods, address, port, from }
    }

    /// The HTTP request that carries a check, without its body.
    pub fn request(&self) -> Http {
        let Grpc { service, pods, address, port, from, connection, mut headers, tls, .. } = self.clone();
        let own = [("content-type", "application/grpc"), ("te", "trailers")];
        headers.extend(own.map(|(name, value)| (name.to_owned(), HeaderValue::Text(value.to_owned()))));
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = address.map(|address| format!("{scheme}://{address}{CHECK}"));
        let path = url.is_none().then(|| CHECK.to_owned());
        let method = Some("POST".to_owned());
        Http { service, pods, url, port, path, from, connection, method, headers, tls, ..Http::default() }
    }
}

impl Kind for Grpc {
    fn check(&self, refuse: &mut Refuse<'_>) {
        self.destination().check_with_address(refuse);
        self.request().check_message(refuse);
    }

    fn rate(&self) -> Rate {
        self.request().rate()
    }

    fn describe(&self) -> String {
        let name = if self.name.is_empty() { String::new() } else { format!("{} at ", self.name) };
        let target = self.destination().describe(self.connection);
        format!("check the gRPC health of {name}{target}{}", self.request().describe_secrets())
    }

    fn outage(&self) -> &'static str {
        "health checks failed"
    }

    fn is_from_workers(&self) -> bool {
        self.destination().is_from_workers()
    }
}
