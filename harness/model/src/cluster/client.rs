//! The API clients whose requests recoup can route through its proxy.

use std::fmt;

use schemars::JsonSchema;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, IntoDeserializer as _, MapAccess, Visitor, value::MapAccessDeserializer},
};

use super::objects::PodSelector;
use crate::action::{Capability, Process};

/// A client of the Kubernetes API, specified by name or by a pod selector.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Client {
    /// A Kubernetes component, or a process on the host that runs recoup.
    Named(ClientName),
    /// The selected pods, including pods that start during the experiment.
    Pods(PodSelector),
}

/// An API client that is specified by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClientName {
    /// All instances of kube-controller-manager.
    KubeControllerManager,
    /// All instances of kube-scheduler.
    KubeScheduler,
    /// All kubelets.
    Kubelet,
    /// All instances of kube-proxy.
    KubeProxy,
    /// The pods of the cluster's DNS (`k8s-app=kube-dns` in kube-system).
    Coredns,
    /// The `process` from `setup`, or a test that uses the client or kubeconfig provided by the recoup
    /// library.
    Local,
}

impl<'de> Deserialize<'de> for Client {
    /// Chooses the variant by the value's type (string or map), so that errors are specific to that variant.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Client, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = Client;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a client, for example `kubelet` or `{namespace: db, labels: {app: pg}}`")
            }

            fn visit_str<E: de::Error>(self, name: &str) -> Result<Client, E> {
                ClientName::deserialize(name.into_deserializer()).map(Client::Named)
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Client, A::Error> {
                PodSelector::deserialize(MapAccessDeserializer::new(map)).map(Client::Pods)
            }
        }
        deserializer.deserialize_any(Either)
    }
}

impl Client {
    /// A process on the host that runs recoup.
    pub const LOCAL: Client = Client::Named(ClientName::Local);

    /// The client's process, if recoup finds it on a node by the name of its binary.
    pub fn process(&self) -> Option<Process> {
        match self {
            Client::Named(ClientName::KubeControllerManager) => Some(Process::KubeControllerManager),
            Client::Named(ClientName::KubeScheduler) => Some(Process::KubeScheduler),
            Client::Named(ClientName::Kubelet) => Some(Process::Kubelet),
            Client::Named(ClientName::KubeProxy) => Some(Process::KubeProxy),
            Client::Named(ClientName::Coredns | ClientName::Local) | Client::Pods(_) => None,
        }
    }

    /// The pods whose requests go through the proxy. Ignores `holderOf`, because any replica may acquire the
    /// Lease later.
    pub fn pods(&self) -> Option<PodSelector> {
        match self {
            Client::Named(ClientName::Coredns) => Some(PodSelector {
                namespace: "kube-system".to_owned(),
                selector: Some("k8s-app=kube-dns".to_owned()),
                ..PodSelector::default()
            }),
            Client::Named(_) => None,
            Client::Pods(pods) => {
                let mut pods = pods.clone();
                if let Some(lease) = pods.holder_of.take().filter(|_| pods.namespace.is_empty()) {
                    pods.namespace = lease.split('/').next().unwrap_or_default().to_owned();
                }
                Some(pods)
            }
        }
    }

    /// Returns the client without `holderOf`, so that it selects all replicas.
    pub fn all_replicas(&self) -> Client {
        match (self, self.pods()) {
            (Client::Pods(_), Some(pods)) => Client::Pods(pods),
            _ => self.clone(),
        }
    }

    /// The capabilities that a cluster needs to route this client through the proxy.
    pub fn needs(&self) -> Vec<Capability> {
        if *self == Client::LOCAL {
            return Vec::new();
        }
        // With a kube-proxy replacement, no packet carries the cluster IP of the `kubernetes` Service.
        let needs_kube_proxy = self.pods().is_some() || self.process() == Some(Process::KubeProxy);
        let always = [Capability::PacketFilter, Capability::Certificates];
        always.into_iter().chain(needs_kube_proxy.then_some(Capability::KubeProxy)).collect()
    }

    /// Validates the client in the field `at`. `reject_if` takes a condition, the field and a message.
    pub fn check(&self, at: &str, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        if let Client::Pods(pods) = self {
            pods.check(at, reject_if);
        }
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, self.process()) {
            (_, Some(process)) => process.fmt(f),
            (Client::Pods(pods), _) => pods.fmt(f),
            (Client::Named(ClientName::Coredns), _) => f.write_str("CoreDNS"),
            (Client::Named(_), _) => f.write_str("the local client"),
        }
    }
}
