//! Request load on the simulated API servers, whose latency does not depend on the load.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{cluster::observation::Failure, faults::LoadVerb, record::event::RouteTime, time::Span};
use tokio::time::sleep;

use super::{
    SimCluster,
    api::{Call, READ},
    model::{Request, World, timing},
};
use crate::{ClusterError, LoadGenerator, LoadRequest, LoadSettings, LoadTarget, ServiceTarget};

/// The number of objects that a load creates before its first request, the same as on a real cluster.
const INITIAL_OBJECTS: u64 = 32;
const LIMIT: Duration = Duration::from_secs(60);
/// The ID of the load's keep-alive connections, which are separate from those of the probes.
const CONNECTION: u8 = 3;

#[async_trait]
impl LoadGenerator for SimCluster {
    async fn load(&self, _: &LoadSettings) -> Result<Arc<dyn LoadTarget>, ClusterError> {
        self.lock_world().load_objects = INITIAL_OBJECTS;
        Ok(Arc::new(self.clone()))
    }
}

#[async_trait]
impl LoadTarget for SimCluster {
    async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
        let via = Some(self.turn(request.connection.into()));
        let keep_alive = Some(CONNECTION);
        let call = Call { via, keep_alive, request: Request::Quorum, latency: READ, limit: LIMIT };
        self.call(call, |world, _| match request.verb {
            LoadVerb::Create => world.load_objects += 1,
            LoadVerb::Delete if world.load_objects > INITIAL_OBJECTS => world.load_objects -= 1,
            _ => {}
        })
        .await
    }

    async fn left(&self) -> Result<u64, Failure> {
        Ok(self.lock_world().load_objects)
    }

    fn services(&self) -> Option<&dyn ServiceTarget> {
        Some(self)
    }
}

#[async_trait]
impl ServiceTarget for SimCluster {
    async fn create(&self, numbers: Range<u32>, _endpoints: u32) -> Result<(), ClusterError> {
        self.lock_world().load_objects += numbers.len() as u64;
        Ok(())
    }

    /// A simulated kube-proxy is as fast with thousands of Services as with one.
    async fn time(&self, number: u32, limit: Duration) -> Result<BTreeMap<String, RouteTime>, ClusterError> {
        self.create(number..number + 1, 1).await?;
        sleep(timing::PROXY_SYNC).await;
        let time = |world: &World, node: usize| {
            let works = world.proxy_works(node);
            let low = if works { Span::default() } else { Span(limit) };
            (
                world.nodes[node].name.clone(),
                RouteTime { low, high: works.then_some(Span(timing::PROXY_SYNC)) },
            )
        };
        let times: BTreeMap<String, RouteTime> = {
            let world = self.lock_world();
            (0..world.nodes.len()).map(|node| time(&world, node)).collect()
        };
        if times.values().any(|time| time.high.is_none()) {
            sleep(limit).await;
        }
        Ok(times)
    }
}
