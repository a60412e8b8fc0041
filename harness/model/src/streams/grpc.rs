//! Streams that use the gRPC health checking protocol.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Connection, Destination, HeaderValue, Http, Namespaced, Origin, Port, RejectIf, StreamType, Tls,
};
use crate::{cluster::objects::PodSelector, probes::Rate};

const CHECK: &str = "/grpc.health.v1.Health/Check";

/// The settings of a `grpc` stream. It needs exactly one of `service`, `pods` and `address`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Grpc {
    /// A Service as `NAMESPACE/NAME`, for example `shop/orders`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Namespaced>,
    /// A pod selector, for example `{namespace: shop}`. Checks rotate through the IPs of the ready pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodSelector>,
    /// An address as `HOST:PORT`, for example `orders.example.com:443`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The number or name of the Service or container port. You can omit it if there is only one port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
    /// The gRPC service to check, for example `shop.Orders` (default: the server's overall health).
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Where the checks are sent from (default: `here` for an address, otherwise `workers`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Origin>,
    /// `new` opens a connection for each check (default), and `kept` uses a keep-alive connection.
    #[serde(default)]
    pub connection: Connection,
    /// gRPC metadata. String values are stored in the run's record. Read secrets from the environment
    /// instead, for example `{authorization: {env: TOKEN}}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, HeaderValue>,
    /// Enables TLS and configures certificate verification, for example `{ca: ca.pem}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
}

impl Grpc {
    /// The destination of the health checks.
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

impl StreamType for Grpc {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        self.destination().check_with_address(reject_if);
        self.request().check_message(reject_if);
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
