//! TCP connections to a Service, to pods or to an address.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Connection, Destination, Kind, Namespaced, Origin, Port, Refuse};
use crate::{cluster::objects::PodSelector, probes::Rate};

/// The settings of a `tcp` stream. It needs exactly one of `service`, `pods` and `address`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tcp {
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
    /// Who connects (default: `here` for an address, otherwise `workers`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Origin>,
    /// Whether each attempt opens a connection (default `new`). `kept` needs `send` and `expect`.
    #[serde(default)]
    pub connection: Connection,
    /// What is sent first on each new connection, such as the start of a session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hello: Option<Payload>,
    /// What each attempt sends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub send: Option<Payload>,
    /// What the first 64 KiB of the answer must contain. Without it, an open connection is the answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<Payload>,
}

/// Bytes on a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a text, or bytes as in {{hex: '00 ff'}}")]
pub enum Payload {
    /// A text, in UTF-8.
    Text(String),
    /// Any bytes.
    Bytes {
        /// Two hexadecimal digits for each; spaces are ignored.
        hex: String,
    },
}

impl Payload {
    /// Its bytes; none only if it is invalid.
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
    /// Where its connections go.
    pub fn destination(&self) -> Destination {
        let Tcp { service, pods, address, port, from, .. } = self.clone();
        Destination { service, pods, address, port, from }
    }
}

impl Kind for Tcp {
    fn check(&self, refuse: &mut Refuse<'_>) {
        self.destination().check_with_address(refuse);
        for (field, payload) in [(".hello", &self.hello), (".send", &self.send), (".expect", &self.expect)] {
            let is_wrong = payload.as_ref().is_some_and(|payload| payload.bytes().is_none());
            refuse(is_wrong, field, "needs a text, or pairs of hexadecimal digits as in {hex: '00 ff'}");
        }
        refuse(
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
