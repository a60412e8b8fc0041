//! Reads the objects other than nodes and pods on which a forecast depends.

use std::collections::HashMap;

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeSpec, ResourceQuota, Service};
use recoup_model::cluster::observation::Failure;

use crate::kubernetes::{client::api::Server, discovery::listing::list};

/// A list that could not be read is `None`, and makes the forecasts that depend on it unknown.
#[derive(Default)]
pub struct OtherObjects {
    /// The bound volumes, by the namespace and the name of their PVC.
    pub(super) volumes: Option<HashMap<(String, String), PersistentVolumeSpec>>,
    /// The quotas by namespace.
    pub(super) quotas: Option<HashMap<String, Vec<ResourceQuota>>>,
    pub(super) services: Option<Vec<Service>>,
}

impl OtherObjects {
    /// Also returns each list that failed, with its name.
    pub async fn read(server: &Server) -> (OtherObjects, Vec<(&'static str, Failure)>) {
        let (volumes, quotas, services) = tokio::join!(
            list(server, "/api/v1/persistentvolumes"),
            list(server, "/api/v1/resourcequotas"),
            list(server, "/api/v1/services"),
        );
        let errors = [
            ("the PersistentVolumes", volumes.as_ref().err()),
            ("the ResourceQuotas", quotas.as_ref().err()),
            ("the Services", services.as_ref().err()),
        ];
        let failed: Vec<(&str, Failure)> =
            errors.into_iter().filter_map(|(name, error)| Some((name, error?.clone()))).collect();
        (OtherObjects::new(volumes.ok(), quotas.ok(), services.ok()), failed)
    }

    pub(super) fn new(
        volumes: Option<Vec<PersistentVolume>>,
        quotas: Option<Vec<ResourceQuota>>,
        services: Option<Vec<Service>>,
    ) -> OtherObjects {
        let bound = |volume: PersistentVolume| {
            let is_released: bool =
                volume.status.and_then(|status| status.phase).is_some_and(|phase| phase != "Bound");
            let spec: PersistentVolumeSpec = volume.spec.filter(|_| !is_released)?;
            let pvc = spec.claim_ref.clone()?;
            Some(((pvc.namespace?, pvc.name?), spec))
        };
        let by_namespace = |quotas: Vec<ResourceQuota>| {
            let mut all: HashMap<String, Vec<ResourceQuota>> = HashMap::new();
            quotas.into_iter().for_each(|quota| {
                all.entry(quota.metadata.namespace.clone().unwrap_or_default()).or_default().push(quota)
            });
            all
        };
        OtherObjects {
            volumes: volumes.map(|all| all.into_iter().filter_map(bound).collect()),
            quotas: quotas.map(by_namespace),
            services,
        }
    }
}
