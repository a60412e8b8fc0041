//! Fails if a kubelet has missed a renewal of its Lease, which is due after a quarter of the Lease's duration:
//! <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use super::prelude::*;

#[derive(Default)]
pub struct Heartbeats {
    /// The last `renewTime` of each node's Lease, and when recoup first read that value.
    renewals: Mutex<BTreeMap<String, (String, Instant)>>,
}

#[async_trait]
impl Probe for Heartbeats {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::new(Some("kube-node-lease"), "leases.coordination.k8s.io", &["get"])] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        opening.await_first_success(Self::default()).await
    }

    async fn attempt(&self, Tester { api, subject: node, .. }: &Tester<'_>) -> Result<Observed, Failure> {
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node}");
        let lease = api.retry(|| api.read(&path)).await?;
        let renewed = text(&lease["spec"]["renewTime"]);
        let mut renewals = self.renewals.lock().unwrap_or_else(PoisonError::into_inner);
        let (known, since) =
            renewals.entry((*node).to_owned()).or_insert_with(|| (String::new(), Instant::now()));
        if known != renewed {
            (*known, *since) = (renewed.to_owned(), Instant::now());
        }
        if since.elapsed() * 2
            > Duration::from_secs(lease["spec"]["leaseDurationSeconds"].as_u64().unwrap_or(40))
        {
            return Err(pending("the kubelet did not renew the node's Lease"));
        }
        Ok(Observed::Answered)
    }
}
