//! Reads back, watches and audits the writes to a simulated cluster.

use std::time::Duration;

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Endpoint, Failure},
    record::event::WatchEvent,
};
use tokio::time::sleep;

use super::{
    SimCluster,
    api::{Call, READ},
    model::{Request, timing},
};
use crate::{AuditedWrite, ReadBack, WatchCallback, WriteHistory, kubernetes::client::failure::observer};

/// Time limit of requests that are not probes.
const REQUEST_LIMIT: Duration = timing::secs(10);

#[async_trait]
impl WriteHistory for SimCluster {
    async fn read_back_api(&self, through: &Endpoint) -> Result<ReadBack, Failure> {
        let call = Call {
            via: self.via(through)?,
            keep_alive: None,
            request: Request::Quorum,
            latency: READ,
            limit: REQUEST_LIMIT,
        };
        self.call(call, |world, _| world.written("api/")).await
    }

    async fn read_back_etcd(&self, member: &str) -> Result<ReadBack, Failure> {
        self.ask_member(self.plane(member)?, READ, REQUEST_LIMIT, |world| world.written("etcd/")).await
    }

    async fn watch(
        &self,
        through: &Endpoint,
        after: Option<u64>,
        tell: WatchCallback<'_>,
    ) -> Result<(), Failure> {
        let via = self.via(through)?;
        let mut known = match after {
            Some(revision) => revision,
            None => {
                let list = Call {
                    via,
                    keep_alive: None,
                    request: Request::Quorum,
                    latency: READ,
                    limit: REQUEST_LIMIT,
                };
                let revision = self.call(list, |world, server| world.revision(server)).await?;
                tell(WatchEvent::Listed { revision });
                revision
            }
        };
        let mut connection = None;
        let mut opened = false;
        let asked = self.lock_world().now;
        loop {
            {
                let mut world = self.lock_world();
                if let Some(response) = world.ask(&mut connection, via, Request::Cached, asked) {
                    let server = response?;
                    if !opened && known < world.apis[server].cache_from {
                        tell(WatchEvent::Expired);
                        return Ok(());
                    }
                    if !std::mem::replace(&mut opened, true) {
                        tell(WatchEvent::Opened { after: known });
                    }
                    // A member that was down may lag behind the member that served the previous request.
                    let up_to = world.revision(server).max(known);
                    let changes = &world.raft.changes;
                    let from = changes.partition_point(|revision| *revision <= known);
                    let revisions =
                        changes[from..changes.partition_point(|revision| *revision <= up_to)].to_vec();
                    known = up_to;
                    if !revisions.is_empty() {
                        tell(WatchEvent::Changed { revisions });
                    }
                }
            }
            sleep(timing::TICK).await;
        }
    }

    async fn component_writes(&self, last: Duration) -> Result<Vec<AuditedWrite>, Failure> {
        let world = self.lock_world();
        if let Some(paused) = world.nodes[..world.planes].iter().find(|node| node.paused) {
            return Err(observer(format!("the audit log on {}: the container is paused", paused.name)));
        }
        let writes = world.writes.iter().filter(|(at, _)| *at + last > world.now);
        Ok(writes.map(|(at, write)| AuditedWrite { ago: world.now - *at, ..write.clone() }).collect())
    }
}
