//! Reads an object through the load balancer.

use recoup_model::cluster::observation::{Conn, Endpoint, Freshness};

use super::prelude::*;

pub struct Api;

#[async_trait]
impl Probe for Api {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, Tester { cluster, attempt, .. }: &Tester<'_>) -> Result<Observed, Failure> {
        cluster.read(&Endpoint::Lb, Conn::New, Freshness::Linearizable, attempt.timeout).await?;
        Ok(Observed::Answered)
    }
}
