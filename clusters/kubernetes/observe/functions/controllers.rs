//! Changes an annotation, which increments a Deployment's generation but starts no pod.

use super::prelude::*;
use crate::kubernetes::{
    client::http::{Call, MERGE},
    workload::names::{CONVERGE, apps},
};

pub struct Controllers;

#[async_trait]
impl Probe for Controllers {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, Tester { api, .. }: &Tester<'_>) -> Result<Observed, Failure> {
        let path = apps("deployments", CONVERGE);
        let patch =
            json!({"metadata": {"annotations": {"recoup.dev/probe": rand::random::<u32>().to_string()}}});
        let changed = api.retry(|| api.write(Call::patch(&path, MERGE, patch.to_string()))).await?;
        api.retry(|| async {
            if api.read(&path).await?["status"]["observedGeneration"].as_i64()
                < changed["metadata"]["generation"].as_i64()
            {
                return Err(pending("no controller acted on a changed Deployment"));
            }
            Ok(())
        })
        .await?;
        Ok(Observed::Answered)
    }
}
