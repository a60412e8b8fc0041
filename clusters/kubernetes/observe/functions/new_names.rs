//! Waits until a node resolves the name of a new Service. Each lookup uses another Service, because DNS servers cache
//! the response that a name does not exist.

use recoup_model::suite::Routing;
use tokio::time::sleep;

use super::{
    dns::Dns,
    prelude::*,
    requester::{ClusterDns, FIRST_USE, REQUEST_LIMIT, Requester},
};
use crate::kubernetes::workload::{manifests, names::NAMESPACE};

/// The number of lookups that must succeed, so that most attempts reach every DNS replica.
const LOOKUPS: usize = 12;

pub struct NewNames(Option<ClusterDns>);

#[async_trait]
impl Probe for NewNames {
    fn permissions() -> &'static [Permission] {
        Dns::permissions()
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self(Dns::open(opening).await?.0))
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let (api, from) = (&tester.api, Requester::new(tester)?);
        let mut manifest = manifests::service("", Routing::Even).object;
        // Neither the endpoint controllers nor kube-proxy have any work with such a Service.
        manifest["spec"]["selector"] = Value::Null;
        manifest["metadata"]["labels"]["service.kubernetes.io/service-proxy-name"] = json!("recoup");
        let mut delays = (1..).map(|number: u32| FIRST_USE * number.min(6));
        api.retry(|| {
            let (manifest, delay) = (manifest.clone(), delays.next().unwrap_or(FIRST_USE));
            async move {
                let created = api.create("services", manifest).await?;
                sleep(delay).await;
                let name = format!("{}.{NAMESPACE}", created.name);
                for _ in 0..LOOKUPS {
                    from.look_up(&name, self.0.as_ref(), REQUEST_LIMIT).await?;
                }
                Ok(Observed::Answered)
            }
        })
        .await
    }
}
