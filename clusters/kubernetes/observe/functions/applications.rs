//! The requests to the echo pods, which the probe `workload` sends.

use super::prelude::*;

pub struct Applications;

#[async_trait]
impl Probe for Applications {
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, _: &Tester<'_>) -> Result<Observed, Failure> {
        Err(observer("the probe `workload` tests this function"))
    }
}
