//! Lease-based leader election. An update with a stale `resourceVersion` fails, so only one candidate wins.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::{api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::MicroTime};
use kube::{Api, Client, api::PostParams};
use tokio::time::{Instant, sleep, timeout, timeout_at};

const LEASE: &str = "widget-operator";
/// A candidate takes over the Lease after it has observed no change to the Lease for this long.
const DURATION: Duration = Duration::from_secs(10);
/// The leader stops if it cannot renew the Lease for this long, before another candidate can take over.
const RENEW_DEADLINE: Duration = Duration::from_secs(7);
const PERIOD: Duration = Duration::from_secs(1);
const REQUEST_LIMIT: Duration = Duration::from_secs(3);

pub struct Election {
    leases: Api<Lease>,
    identity: String,
}

impl Election {
    pub fn new(client: Client, identity: String) -> Election {
        Election { leases: Api::default_namespaced(client), identity }
    }

    /// Returns when this pod holds the Lease.
    pub async fn acquire(&self) {
        // Measure expiry on this pod's clock, which may differ from the holder's.
        let mut version = None;
        let mut changed = Instant::now();
        loop {
            let attempt = async {
                let lease = self.leases.get(LEASE).await?;
                if lease.metadata.resource_version != version {
                    version = lease.metadata.resource_version.clone();
                    changed = Instant::now();
                }
                let is_free = holder(&lease).is_none_or(|holder| holder == self.identity);
                if !is_free && changed.elapsed() < DURATION {
                    return Ok(false);
                }
                self.write(lease, Some(&self.identity)).await.map(|()| true)
            };
            match timeout(REQUEST_LIMIT, attempt).await {
                Ok(Ok(true)) => return,
                Ok(Err(error)) => eprintln!("{error}"),
                Ok(Ok(false)) | Err(_) => {}
            }
            sleep(PERIOD).await;
        }
    }

    /// Keeps renewing the Lease. Returns when this pod may have lost it.
    pub async fn keep(&self) {
        let mut deadline = Instant::now() + RENEW_DEADLINE;
        while Instant::now() + PERIOD < deadline {
            sleep(PERIOD).await;
            let sent = Instant::now();
            match timeout_at(deadline.min(sent + REQUEST_LIMIT), self.pass_to(Some(&self.identity))).await {
                Ok(Ok(true)) => deadline = sent + RENEW_DEADLINE,
                Ok(Ok(false)) => return,
                Ok(Err(_)) | Err(_) => {}
            }
        }
    }

    /// Releases the Lease, if this pod holds it.
    pub async fn release(&self) -> anyhow::Result<()> {
        timeout(REQUEST_LIMIT, self.pass_to(None)).await??;
        Ok(())
    }

    /// Sets the Lease's holder to `next`. Returns false if this pod is not the current holder.
    async fn pass_to(&self, next: Option<&str>) -> kube::Result<bool> {
        let lease = self.leases.get(LEASE).await?;
        if holder(&lease) != Some(&self.identity) {
            return Ok(false);
        }
        self.write(lease, next).await.map(|()| true)
    }

    async fn write(&self, mut lease: Lease, holder: Option<&str>) -> kube::Result<()> {
        let spec = lease.spec.get_or_insert_default();
        let now = MicroTime(Timestamp::now());
        if holder.is_some() && spec.holder_identity.as_deref() != holder {
            spec.acquire_time = Some(now.clone());
            *spec.lease_transitions.get_or_insert(0) += 1;
        }
        spec.holder_identity = holder.map(str::to_owned);
        spec.lease_duration_seconds = Some(DURATION.as_secs() as i32);
        spec.renew_time = Some(now);
        self.leases.replace(LEASE, &PostParams::default(), &lease).await.map(drop)
    }
}

fn holder(lease: &Lease) -> Option<&str> {
    lease.spec.as_ref()?.holder_identity.as_deref()
}
