//! Sends requests from a node to the cluster IP of each of the user's Services.

use std::collections::BTreeMap;

use super::{
    prelude::*,
    readiness_request::ReadinessRequest,
    user_services::{Entry, Senders},
};

pub struct Services {
    requests: BTreeMap<String, ReadinessRequest>,
    senders: Senders,
}

#[async_trait]
impl Probe for Services {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::list("pods"), Permission::list("services")] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        if opening.cluster.sender_pod.client.is_proxied() {
            return Err(observer("the nodes are private, so recoup only follows the pods").into());
        }
        Ok(Services {
            requests: ReadinessRequest::open_all(opening, Entry::ClusterIp).await?,
            senders: Senders::new(opening),
        })
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let request: &ReadinessRequest = tester.select(&self.requests)?;
        self.senders.ask(tester.cluster, |sender| request.send(tester, Some(sender))).await
    }
}
