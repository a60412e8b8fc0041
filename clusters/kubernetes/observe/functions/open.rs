//! Finds out which functions recoup can measure on a cluster.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        observation::{Failure, FailureClass},
        topology::NodeRole,
    },
    streams::{Expect, Http, Statuses, Tls},
};
use serde_json::Value;

use super::{
    ClusterDns, FunctionProbes,
    any_server::{AnyServer, LABEL},
    nodes::NodeChecks,
};
use crate::{
    Attempt, Poll,
    kubernetes::{
        client::{api::REQUEST_TIMEOUT, failure::observer, http::authority},
        objects::json::text,
        observe::{addresses::name_server, declared::HttpStream},
        state::KubernetesCluster,
        workload::manifests::core,
    },
};

/// How long a function may fail before its first success.
const FIRST_SUCCESS: Duration = Duration::from_secs(20);
const ATTEMPT: Attempt = Attempt { number: 0, timeout: Duration::from_secs(2) };

impl KubernetesCluster {
    /// See [`crate::Fixtures::open_functions`].
    pub async fn open_function_probes(
        &self,
        functions: &[ClusterFunction],
    ) -> Vec<(ClusterFunction, Failure)> {
        let mut probes = FunctionProbes {
            measurable: Vec::new(),
            api: AnyServer::new(&self.api),
            dns: None,
            in_cluster_api: None,
            nodes: NodeChecks::default(),
        };
        let mut unmeasurable = Vec::new();
        for &function in functions {
            match self.open_function(&mut probes, function).await {
                Ok(()) => probes.measurable.push(function),
                Err(failure) => unmeasurable.push((function, failure)),
            }
        }
        if probes.measurable.iter().any(|function| function.is_operation()) {
            self.remove_probed_services().await;
        }
        *self.observer.functions.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(probes));
        unmeasurable
    }

    async fn open_function(
        &self,
        probes: &mut FunctionProbes,
        function: ClusterFunction,
    ) -> Result<(), Failure> {
        if function.needs_image() && self.image.is_none() {
            return Err(observer("recoup's own pods have no image; pass it with --workload-image"));
        }
        if function.needs_sender_pods() && self.placed().is_none() {
            return Err(observer("recoup cannot reach its sender pods"));
        }
        // A firewall or missing RBAC permissions may prevent these requests even without a fault.
        let tried = match function {
            ClusterFunction::Dns | ClusterFunction::NewNames => {
                probes.dns = Some(ClusterDns {
                    server: name_server(&self.api.lb).await?,
                    domain: self.domain().await,
                });
                ClusterFunction::Dns
            }
            ClusterFunction::InClusterApi => {
                probes.in_cluster_api = Some(self.in_cluster_api().await?);
                function
            }
            ClusterFunction::Heartbeats | ClusterFunction::Rejoin => function,
            _ => return Ok(()),
        };
        let node = self.fingerprint.with_role(NodeRole::Worker).next().or(self.fingerprint.nodes.first());
        let node = node.ok_or_else(|| observer("the API lists no nodes"))?;
        let poll = Poll::new(Duration::from_millis(500), FIRST_SUCCESS);
        poll.retry(
            || probes.test(self, tried, &node.name, ATTEMPT),
            |failure| failure.class == FailureClass::Rejected,
        )
        .await
    }

    /// The domain in CoreDNS's configuration, or else the default.
    async fn domain(&self) -> String {
        let read =
            self.api.lb.read::<Value>("/api/v1/namespaces/kube-system/configmaps/coredns", REQUEST_TIMEOUT);
        let config = read.await.unwrap_or_default();
        let mut plugins = text(&config["data"]["Corefile"])
            .lines()
            .filter_map(|line| line.trim().strip_prefix("kubernetes "));
        let domain = plugins.find_map(|zones| {
            zones.split_whitespace().next().filter(|zone| zone.starts_with(char::is_alphanumeric))
        });
        domain.unwrap_or("cluster.local").to_owned()
    }

    /// Requests for `/readyz` at the cluster IP of the Service `kubernetes`. They carry no credentials, so the
    /// certificate need not be verified, and a server that rejects anonymous requests counts as working.
    async fn in_cluster_api(&self) -> Result<(String, HttpStream), Failure> {
        let service: Value =
            self.api.lb.read("/api/v1/namespaces/default/services/kubernetes", REQUEST_TIMEOUT).await?;
        let address = authority(text(&service["spec"]["clusterIP"]), &service["spec"]["ports"][0]["port"]);
        let settings = Http {
            url: Some(format!("https://{address}/readyz")),
            tls: Some(Tls { insecure: true, ..Tls::default() }),
            expect: Expect { status: Some(Statuses::Any(vec![200, 401, 403])), body: None },
            ..Http::default()
        };
        Ok((address, HttpStream::of_url(&settings, self.sender_pod.clone())?))
    }

    /// Deletes the Services that an earlier experiment could not delete. The fixture deletes such pods.
    async fn remove_probed_services(&self) {
        let services = core("services");
        let left =
            self.api.lb.list::<Value>(format!("{services}?labelSelector={LABEL}"), REQUEST_TIMEOUT).await;
        for service in left.unwrap_or_default() {
            let path = format!("{services}/{}", text(&service["metadata"]["name"]));
            self.api.lb.delete(path, REQUEST_TIMEOUT).await.ok();
        }
    }
}
