//! Calls each admission webhook that fails closed, and each conversion webhook.

use super::{extensions::Extensions, prelude::*};
use crate::kubernetes::discovery::extensions::{admission_webhooks, conversion_webhooks};

pub struct Webhooks(Extensions);

#[async_trait]
impl Probe for Webhooks {
    /// Without `services/proxy`, which a call needs, but which comes close to cluster-admin.
    fn permissions() -> &'static [Permission] {
        const {
            &[
                Permission::list("mutatingwebhookconfigurations.admissionregistration.k8s.io"),
                Permission::list("validatingwebhookconfigurations.admissionregistration.k8s.io"),
                Permission::list("customresourcedefinitions.apiextensions.k8s.io"),
            ]
        }
    }

    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened> {
        let lb: &Server = &opening.cluster.api.lb;
        let (admission, conversion) =
            tokio::try_join!(discover(|| admission_webhooks(lb)), discover(|| conversion_webhooks(lb)))?;
        Extensions::open(opening, &[admission, conversion].concat(), "webhook that fails closed")
            .await
            .map(Self)
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        self.0.attempt(tester).await
    }
}
