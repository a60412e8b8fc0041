//! TCP connections to a Service, to pods or to an address.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Connection, Destination, Namespaced, Origin, Port, RejectIf, StreamType};
use crate::{cluster::objects::PodSelector, probes::Rate};

/// The settings of a `tcp` stream. It needs exactly one of `service`, `pods` and `address`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tcp {
    /// A Service as `NAMESPACE/NAME`, for example `db/redis`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Namespaced>,
    /// A pod selector, for example `{namespace: db}`. Attempts rotate through the IPs of the ready pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodSelector>,
    /// An address as `HOST:PORT`, for example `db.example.com:5432`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The number or name of the Service or container port. You can omit it if there is only one port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<Port>,
    /// Where the connections are opened from (default: `here` for an address, otherwise `workers`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Origin>,
    /// `new` opens a connection for each attempt (default). `kept` uses a keep-alive connection, and requires
    /// `send` and `expect`.
    #[serde(default)]
    pub connection: Connection,
    /// Data to send once on each new connection, such as a protocol handshake.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hello: Option<Payload>,
    /// Data to send in each attempt, for example `"PING\r\n"` or `{hex: '00 ff'}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub send: Option<Payload>,
    /// Data that the first 64 KiB of the response must contain, for example `PONG`. If omitted, an open
    /// connection counts as success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<Payload>,
}

/// Data to send or expect on a TCP connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a string, or bytes such as {{hex: '00 ff'}}")]
pub enum Payload {
    /// A UTF-8 string.
    Text(String),
    /// Arbitrary bytes.
    Bytes {
        /// Two hexadecimal digits per byte, for example `00 ff`. Spaces are ignored.
        hex: String,
    },
}

impl Payload {
    /// The decoded bytes, or `None` if the payload is empty or invalid.
    pub fn bytes(&self) -> Option<Vec<u8>> {
        let bytes = match self {
            Payload::Text(text) => text.clone().into_bytes(),
            Payload::Bytes { hex } => {
                let digits: Vec<_> =
                    hex.chars().filter(|c| !c.is_whitespace()).map(|c| c.to_digit(16)).collect();
                let byte = |pair: &[Option<u32>]| u8::try_from(pair[0]? * 16 + (*pair.get(1)?)?).ok();
                digits.chunks(2).map(byte).collect::<Option<_>>()?
            }
        };
        (!bytes.is_empty()).then_some(bytes)
    }
}

impl Tcp {
    /// The destination of the connections.
    pub fn destination(&self) -> Destination {
        let Tcp { service, pods, address, port, from, .. } = self.clone();
        Destination { service, pods, address, port, from }
    }
}

impl StreamType for Tcp {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        self.destination().check_with_address(reject_if);
        for (field, payload) in [(".hello", &self.hello), (".send", &self.send), (".expect", &self.expect)] {
            let is_wrong = payload.as_ref().is_some_and(|payload| payload.bytes().is_none());
            reject_if(
                is_wrong,
                field,
                "needs a string, or pairs of hexadecimal digits such as {hex: '00 ff'}",
            );
        }
        reject_if(
            self.connection == Connection::Kept && (self.send.is_none() || self.expect.is_none()),
            ".connection",
            "`kept` needs `send` and `expect`: an idle connection stays open even if its server is lost",
        );
    }

    fn rate(&self) -> Rate {
        Rate::millis(200, 3000).slow_after(1000)
    }

    fn describe(&self) -> String {
        let verb = if self.send.is_some() { "send to" } else { "connect to" };
        format!("{verb} {}", self.destination().describe(self.connection))
    }

    fn outage(&self) -> &'static str {
        if self.send.is_some() { "requests failed" } else { "connections failed" }
    }

    fn is_from_workers(&self) -> bool {
        self.destination().is_from_workers()
    }
}
