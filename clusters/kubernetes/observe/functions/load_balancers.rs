//! Sends requests from this host to the address of each LoadBalancer Service.

use std::collections::BTreeMap;

use super::{prelude::*, readiness_request::ReadinessRequest, user_services::Entry};

pub struct LoadBalancers(BTreeMap<String, ReadinessRequest>);

#[async_trait]
impl Probe for LoadBalancers {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::list("pods"), Permission::list("services")] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        ReadinessRequest::open_all(opening, Entry::LoadBalancer).await.map(Self)
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        tester.select(&self.0)?.send(tester, None).await
    }
}
