//! Reads the holder of any Lease, through a different API server each time.

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    streams::{Lease, Namespaced},
};

use super::stream::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::api::{Api, REQUEST_TIMEOUT},
        observe::leases::read_holder,
    },
};

pub(super) struct LeaseStream {
    api: Arc<Api>,
    path: String,
}

impl LeaseStream {
    /// Opens the stream, and fails if the Lease has no holder. A new controller may acquire the Lease only
    /// after its pod is ready.
    pub async fn open(settings: &Lease, api: &Arc<Api>) -> Result<LeaseStream, Failure> {
        let Namespaced { namespace, name } = &settings.0;
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}");
        match read_holder(&api.lb, &path, REQUEST_TIMEOUT).await? {
            (holder, _) if holder.is_empty() => {
                Err(Failure::new(FailureClass::Unavailable, "the Lease has no holder"))
            }
            _ => Ok(LeaseStream { api: Arc::clone(api), path }),
        }
    }
}

#[async_trait]
impl DeclaredStream for LeaseStream {
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let (holder, renewed) =
            read_holder(self.api.in_turn(attempt.number), &self.path, attempt.timeout).await?;
        Ok(Observed::Lease { holder, renewed })
    }
}
