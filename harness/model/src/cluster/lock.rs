//! Leader election locks.

use std::fmt;

use super::{name::is_name, request::ApiRequest};

const LEASES: &str = "leases";

/// An object that only the leader writes. A Lease is written as `NAMESPACE/NAME`, and any other object as
/// `NAMESPACE/RESOURCE/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lock {
    /// The object's namespace.
    pub namespace: String,
    /// The object's resource, for example `configmaps`.
    pub resource: String,
    /// The object's name.
    pub name: String,
}

impl Lock {
    /// Parses `NAMESPACE/NAME` or `NAMESPACE/RESOURCE/NAME`.
    pub fn parse(text: &str) -> Option<Lock> {
        let parts = match text.split('/').collect::<Vec<_>>()[..] {
            [namespace, name] => [namespace, LEASES, name],
            [namespace, resource, name] => [namespace, resource, name],
            _ => return None,
        };
        let [namespace, resource, name] = parts.map(str::to_owned);
        parts.into_iter().all(is_name).then_some(Lock { namespace, resource, name })
    }

    /// The object that `request` reads or writes.
    pub fn of(request: &ApiRequest) -> Lock {
        Lock {
            namespace: request.namespace.clone(),
            resource: request.resource.clone(),
            name: request.name.clone(),
        }
    }

    /// True for a Lease.
    pub fn is_lease(&self) -> bool {
        self.resource == LEASES
    }

    /// Whether `request` reads or writes this lock.
    pub fn is_subject_of(&self, request: &ApiRequest) -> bool {
        self.name == request.name && self.resource == request.resource && self.namespace == request.namespace
    }

    /// The lock's name for messages, for example `the Lease shop/lock`.
    pub fn title(&self) -> String {
        format!("the {} {self}", if self.is_lease() { "Lease" } else { "lock" })
    }
}

impl fmt::Display for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Lock { namespace, resource, name } = self;
        if self.is_lease() {
            write!(f, "{namespace}/{name}")
        } else {
            write!(f, "{namespace}/{resource}/{name}")
        }
    }
}
