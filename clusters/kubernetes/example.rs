//! A cluster for tests, with a mock API server.

use std::{
    sync::{Arc, RwLock},
    time::Duration,
};

use recoup_model::cluster::{
    configuration::Configuration,
    observation::Endpoint,
    topology::{Fingerprint, Node, NodeRole, ProviderKind},
};
use tokio::sync::Mutex;

use super::{
    client::{
        api::{Api, Server},
        tls::trust,
    },
    observe::{metrics::MetricsClients, sender_client::SenderClient},
    state::KubernetesCluster,
    workload::image::Image,
};

/// A client for a load balancer at `base`, with a short polling interval.
pub fn server(base: &str) -> Server {
    let server = Server::new(Endpoint::Lb, base, &trust(Vec::new()).unwrap()).unwrap();
    Server { period: Duration::from_millis(10), ..server }
}

/// A cluster with one worker, on which recoup's image is already loaded. `own` is whether recoup created the
/// cluster.
pub fn cluster(api: &str, own: bool) -> KubernetesCluster {
    let node =
        Node { name: "c-worker".into(), role: NodeRole::Worker, zone: None, address: [127, 0, 0, 1].into() };
    let fingerprint = Fingerprint {
        provider: ProviderKind::Kind,
        cluster: "c".into(),
        instance: String::new(),
        profile: "single".into(),
        kubernetes: "v1.33.1".into(),
        etcd: String::new(),
        runtime: String::new(),
        kind: String::new(),
        load_balancer: "none".into(),
        image: String::new(),
        kernel: String::new(),
        cpus: 1,
        nodes: vec![node],
        controllers: Vec::new(),
    };
    KubernetesCluster {
        hosts: None,
        own,
        capabilities: Vec::new(),
        fingerprint,
        skipped_nodes: Default::default(),
        configuration: Configuration::documented(33, 1),
        api: Arc::new(Api { lb: server(api), servers: Vec::new(), host: None }),
        members: Vec::new(),
        meters: MetricsClients::default(),
        tls: None,
        power: None,
        sender_pod: SenderClient::new().unwrap(),
        observer: Default::default(),
        image: Some(Image::loaded("image")),
        pod_support: Default::default(),
        ingress: None,
        loaded: Mutex::new(true),
        placed: RwLock::new(None),
        running: RwLock::default(),
        objects: Default::default(),
        drivers: Default::default(),
        noted: Default::default(),
        schedule_pod: RwLock::default(),
    }
}
