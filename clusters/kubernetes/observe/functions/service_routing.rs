//! Waits until a node reaches the echo pods through a new Service.

use recoup_model::suite::Routing;
use tokio::time::sleep;

use super::{
    prelude::*,
    requester::{FIRST_USE, Requester},
};
use crate::kubernetes::{state::parse_address, workload::manifests};

pub struct ServiceRouting;

#[async_trait]
impl Probe for ServiceRouting {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let (api, from) = (&tester.api, Requester::new(tester)?);
        let created =
            api.retry(|| api.create("services", manifests::service("", Routing::Even).object)).await?;
        let address = parse_address(created.object["spec"]["clusterIP"].as_str()).map_err(observer)?;
        sleep(FIRST_USE).await;
        let response = api.retry(|| from.fetch(address)).await;
        response.map(|()| Observed::Answered).map_err(|failure| {
            Failure::new(failure.class, format!("a new Service was not reachable ({})", failure.message))
        })
    }
}
