//! Sends requests from this host to the address of each LoadBalancer Service.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Service;
use recoup_model::streams::Origin;

use super::{
    prelude::*,
    readiness_request::{ReadinessRequest, open_all},
};

pub struct LoadBalancers(BTreeMap<String, ReadinessRequest>);

#[async_trait]
impl Probe for LoadBalancers {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::list("pods"), Permission::list("services")] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        open_all(opening, "LoadBalancer", Origin::Here, |service, _| addresses(service)).await.map(Self)
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        tester.select(&self.0)?.send(tester, None).await
    }
}

fn addresses(service: &Service) -> Vec<String> {
    let ingress = service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
    ingress.into_iter().flatten().filter_map(|entry| entry.ip.clone().or(entry.hostname.clone())).collect()
}
