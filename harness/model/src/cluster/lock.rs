//! The object by which replicas elect their leader.

use std::fmt;

use super::{name::is_name, request::ApiRequest};

const LEASES: &str = "leases";

/// An object that only the leader writes: a Lease as `NAMESPACE/NAME`, or any other as `NAMESPACE/RESOURCE/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lock {
    /// Its namespace.
    pub namespace: String,
    /// Its resource, as in `configmaps`.
    pub resource: String,
    /// Its name.
    pub name: String,
}

impl Lock {
    /// Reads either form.
    pub fn parse(text: &str) -> Option<Lock> {
        let parts = match text.split('/').collect::<Vec<_>>()[..] {
            [namespace, name] => [namespace, LEASES, name],
            [namespace, resource, name] => [namespace, resource, name],
            _ => return None,
        };
        let [namespace, resource, name] = parts.map(str::to_owned);
        parts.into_iter().all(is_name).then_some(Lock { namespace, resource, name })
    }

    /// The object that a request is about.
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

    /// True if the request is about it.
    pub fn is_subject_of(&self, request: &ApiRequest) -> bool {
        self.name == request.name && self.resource == request.resource && self.namespace == request.namespace
    }

    /// As in `the Lease shop/lock`.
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
