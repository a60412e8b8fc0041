//! Finds out which functions a cluster offers, and which of them recoup can measure.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, PoisonError},
};

use recoup_model::{
    cluster::{
        accepted_risks::AcceptedRisk,
        discovery::{Discovery, FunctionGap, GapState},
        function::ClusterFunction::{self, *},
    },
    probes::{Stream, offering_stream},
};

use super::{
    FunctionProbes,
    any_server::{AnyServer, LABEL},
    client_pods::ClientPods,
    open_probe,
    prelude::*,
};
use crate::kubernetes::workload::names::core;

impl KubernetesCluster {
    /// See [`crate::Fixtures::open_functions`].
    pub async fn open_function_probes(
        &self,
        functions: &[ClusterFunction],
        streams: &[Stream],
        accepted: &[AcceptedRisk],
        target: Option<&str>,
    ) -> Discovery {
        self.release_function_probes().await.iter().for_each(|left| tracing::error!("{left}"));
        let servers: Arc<AnyServer> = AnyServer::new(&self.api);
        let mut clients: Result<ClientPods, Failure> =
            Err(observer("the experiment must also test `pod-network`"));
        if !functions.contains(&PodNetwork) {
            ClientPods::remove(self).await;
        } else if self.placed().is_some() {
            clients = ClientPods::deploy(self).await;
        }
        let mut measurable: BTreeMap<ClusterFunction, Box<dyn Probe>> = BTreeMap::new();
        let (mut found, mut feed) = (Discovery::default(), None);
        for &function in functions {
            let mut opening = Opening {
                cluster: self,
                function,
                servers: &servers,
                clients: clients.as_ref().ok(),
                accepted,
                target,
                found,
                feed,
            };
            let opened: Result<Box<dyn Probe>, Unopened> =
                match self.missing_pods(function, clients.as_ref().err()) {
                    Some(failure) => Err(failure.into()),
                    None => open_probe(&mut opening).await,
                };
            Opening { found, feed, .. } = opening;
            let (state, why) = match opened {
                Ok(probe) => {
                    measurable.insert(function, probe);
                    continue;
                }
                Err(Unopened::Absent(what)) => (GapState::Absent, format!("the cluster has no {what}")),
                Err(Unopened::Unmeasurable(failure)) => (GapState::Unmeasurable, failure.message),
                Err(Unopened::Unread(failure)) => (GapState::Unread, failure.message),
            };
            found.gaps.push(FunctionGap { function, subject: None, state, why });
        }
        if measurable.keys().any(|function| function.is_operation()) {
            self.remove_probed_objects().await;
        }
        let probes =
            Arc::new(FunctionProbes { measurable, failing: OnceLock::new(), servers, clients: clients.ok() });
        *self.observer.functions.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&probes));

        // The baseline checks the other functions, without which no fault is injected.
        let is_tried = |function: ClusterFunction| {
            let uses_clients: bool =
                matches!(function, InClusterApi | Dns | NewNames | NewPods | ServiceRouting);
            probes.measurable.contains_key(&function)
                && (function.is_discovered() || uses_clients && probes.clients.is_some())
        };
        let offerings: Vec<Stream> = found
            .offerings
            .iter()
            .map(|(function, object)| offering_stream(*function, object.clone()))
            .collect();
        let tried: Vec<&Stream> = (streams.iter().chain(&offerings))
            .filter(|stream| {
                stream.observation.tested_function().is_some_and(|(function, _)| is_tried(function))
            })
            .collect();
        let (failing, gaps): (_, Vec<FunctionGap>) = self.try_streams(&tried).await.into_iter().unzip();
        probes.failing.get_or_init(|| failing);
        found.offerings.retain(|(_, object)| gaps.iter().all(|gap| gap.subject.as_ref() != Some(object)));
        found.gaps.extend(gaps);
        found
    }

    /// Says which of the pods that a function needs are missing. `without_clients` is why there are no client pods.
    fn missing_pods(&self, function: ClusterFunction, without_clients: Option<&Failure>) -> Option<Failure> {
        if function.needs_image() && self.image.is_none() {
            Some(observer("it needs recoup's own pods; add --deliver-binary or --workload-image"))
        } else if (function.needs_sender_pods() || function.needs_client_pods()) && self.placed().is_none() {
            Some(observer("recoup cannot reach its sender pods"))
        } else {
            without_clients.filter(|_| function.needs_client_pods()).cloned()
        }
    }

    /// Deletes the objects that an earlier experiment could not delete. The fixture deletes such pods.
    async fn remove_probed_objects(&self) {
        for collection in ["services", "persistentvolumeclaims"].map(core) {
            let left = self
                .api
                .lb
                .list::<Value>(format!("{collection}?labelSelector={LABEL}"), REQUEST_TIMEOUT)
                .await;
            for object in left.unwrap_or_default() {
                let path = format!("{collection}/{}", text(&object["metadata"]["name"]));
                self.api.lb.delete(path, REQUEST_TIMEOUT).await.ok();
            }
        }
    }
}
