//! Reads the discovery document of each aggregated API.

use super::{extensions::Extensions, prelude::*};
use crate::kubernetes::discovery::extensions::{Extension, aggregated_apis};

pub struct AggregatedApis(Extensions);

#[async_trait]
impl Probe for AggregatedApis {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::list("apiservices.apiregistration.k8s.io")] }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        let all: Vec<Extension> = discover(|| aggregated_apis(&opening.cluster.api.lb)).await?;
        Extensions::open(opening, &all, "aggregated API").await.map(Self)
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        self.0.attempt(tester).await
    }
}
