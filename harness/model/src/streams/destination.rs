//! The destination and origin of `http`, `grpc` and `tcp` streams.

use super::{Connection, Namespaced, Origin, Port, RejectIf};
use crate::{cluster::objects::PodSelector, credentials::hide_in_urls};

/// The destination of a stream. A valid stream sets exactly one of `service`, `pods` and `address`.
#[derive(Clone, Debug)]
pub struct Destination {
    /// A Service.
    pub service: Option<Namespaced>,
    /// Pods.
    pub pods: Option<PodSelector>,
    /// `HOST:PORT`, or the URL of an `http` stream.
    pub address: Option<String>,
    /// The port of the Service or the pods.
    pub port: Option<Port>,
    /// The origin of the connections, if the suite sets it.
    pub from: Option<Origin>,
}

impl Destination {
    /// Whether each worker connects.
    pub fn is_from_workers(&self) -> bool {
        self.from.map_or(self.address.is_none(), |from| from == Origin::Workers)
    }

    /// The parts of an address that is written as `HOST:PORT`. The host has no brackets.
    pub fn host_and_port(&self) -> Option<(&str, u16)> {
        let (host, port) = self.address.as_ref()?.rsplit_once(':')?;
        let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let (host, signs) = in_brackets.map_or((host, "-._"), |host| (host, ":."));
        let is_host =
            !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c));
        port.parse().ok().filter(|port| is_host && *port > 0).map(|port| (host, port))
    }

    /// Validates everything except the address. `key` is the name of the address field.
    pub(super) fn check(&self, key: &str, reject_if: &mut RejectIf<'_>) {
        let targets = [self.service.is_some(), self.pods.is_some(), self.address.is_some()];
        let count = targets.iter().filter(|given| **given).count();
        reject_if(count != 1, "", &format!("needs exactly one of service, pods, {key}"));
        self.pods.iter().for_each(|pods| check_pods(pods, ".pods", reject_if));
        reject_if(self.port == Some(Port::Number(0)), ".port", "must be at least 1");
    }

    pub(super) fn check_with_address(&self, reject_if: &mut RejectIf<'_>) {
        self.check("address", reject_if);
        if self.address.is_some() {
            reject_if(
                self.host_and_port().is_none(),
                ".address",
                "write HOST:PORT, for example db.example.com:5432",
            );
            reject_if(self.port.is_some(), ".port", "must be part of `address` instead");
        }
    }

    /// A description, for example `the Service shop/web from each worker`.
    pub(super) fn describe(&self, connection: Connection) -> String {
        let target = match (&self.service, &self.pods) {
            (Some(service), _) => format!("the Service {service}"),
            (_, Some(pods)) => format!("the {pods}"),
            _ => hide_in_urls(self.address.as_deref().unwrap_or_default()).into_owned(),
        };
        let from = if self.is_from_workers() { "each worker" } else { "this host" };
        let keep_alive = if connection == Connection::Kept { ", on a keep-alive connection" } else { "" };
        format!("{target} from {from}{keep_alive}")
    }
}

/// Validates the pods of a stream, in the field `at`.
pub(super) fn check_pods(pods: &PodSelector, at: &str, reject_if: &mut RejectIf<'_>) {
    pods.check(at, reject_if);
    let message = "is supported only in steps: select a stream's pods by labels or by Deployment";
    reject_if(pods.holder_of.is_some(), &format!("{at}.holderOf"), message);
}
