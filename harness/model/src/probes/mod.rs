//! The probes, one file each. A probe is a group of built-in streams.
//!
//! Each file defines a probe's default rate and its streams. To add a probe, add a file here and a line to
//! the list below. Providers implement the [observations](crate::cluster::observation::Observation).

mod api;
mod convergence;
mod etcd;
pub(crate) mod functions;
mod health;
mod ingress;
mod leases;
mod mesh;
mod metrics;
mod new_connections;
mod node_leases;
mod nodes;
mod pace;
mod probe;
mod read_back;
mod scheduling;
mod workload;

pub use functions::offering_stream;
pub use nodes::node_list_factor;
use probe::{Layout, Probe};
pub use probe::{Rate, RateSpec, Stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{cluster::topology::Node, time::Span};

/// Defines `ProbeSpecs` from a list of probe modules.
macro_rules! probes {
    ($($(#[$doc:meta])* $probe:ident,)*) => {
        /// Overrides for the built-in probes of an experiment.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub struct ProbeSpecs {
            $($(#[$doc])* #[serde(default, deserialize_with = "crate::defaults::if_empty")] pub $probe: RateSpec,)*
        }

        impl ProbeSpecs {
            $(
                /// The rate of this probe, or `None` if it is off.
                pub fn $probe(&self) -> Option<Rate> {
                    $probe::PROBE.rate_with(self.$probe)
                }
            )*

            /// All probes with their overrides.
            pub(crate) fn all(&self) -> Vec<(&'static Probe, RateSpec)> {
                vec![$((&$probe::PROBE, self.$probe)),*]
            }

            fn map(&self, change: impl Fn(&Probe, RateSpec) -> RateSpec) -> ProbeSpecs {
                ProbeSpecs { $($probe: change(&$probe::PROBE, self.$probe)),* }
            }
        }
    };
}

probes! {
    /// Reads (from etcd and from the cache) and writes on keep-alive connections, to each API server and to the load balancer.
    api,
    /// Reads the last acknowledged write from each API server and the load balancer. The result must never be
    /// stale.
    read_back,
    /// Reads on new connections, to each API server and to the load balancer. Expensive, because each needs a TLS handshake.
    new_connections,
    /// The status of each etcd member, and a write through it.
    etcd,
    /// Lease holders of controller-manager and scheduler.
    leases,
    /// Node conditions, and the state of recoup's echo pods (`workload`).
    nodes,
    /// The revision of each node's own Lease, which shows whether its kubelet renews it. It is read from etcd if possible.
    node_leases,
    /// Requests from each worker to its local echo pod and to the echo pods' Service.
    workload,
    /// Requests from each worker to the echo pods through the ingress controller (off by default). It uses
    /// new connections, a keep-alive HTTP connection, and pings on an open WebSocket. Requires
    /// `workload.ingress`.
    ingress,
    /// Health checks of kubelet and kube-proxy on every worker.
    health,
    /// Requests between every pair of nodes, and between echo pods on different workers (off by default).
    mesh,
    /// Metrics of etcd, API servers, controller-managers and schedulers.
    metrics,
    /// Scales a Deployment and waits until it has converged (off by default).
    convergence,
    /// Creates a pod and waits until it is scheduled (off by default).
    scheduling,
}

/// Probes with at least this period are never slowed down. They use little CPU, and the baseline needs all of
/// their attempts.
const SLOW: Span = Span::millis(500);

impl ProbeSpecs {
    /// All streams on a cluster with these nodes. `unrouted` are workers whose route to the Service did not work before the
    /// experiment.
    pub fn streams(&self, nodes: &[Node], unrouted: &[String]) -> Vec<Stream> {
        let layout = Layout { nodes, unrouted };
        let enabled =
            self.all().into_iter().filter_map(|(probe, spec)| Some((probe, probe.rate_with(spec)?)));
        enabled.flat_map(|(probe, rate)| (probe.streams)(&layout, rate)).collect()
    }

    /// Extends the configured baseline duration if the size of the cluster makes a probe run less often.
    pub fn baseline(&self, expected: Span, nodes: &[Node]) -> Span {
        let layout = Layout { nodes, unrouted: &[] };
        let of_mesh = self.mesh().map_or(1, |_| mesh::period_factor(&layout));
        Span(expected.0 * of_mesh.max(self.nodes().map_or(1, |_| node_list_factor(layout.nodes.len()))))
    }

    /// Halves the probe rates for a host with few CPUs. Slow probes and periods that the suite sets are
    /// unchanged.
    fn halved(&self) -> ProbeSpecs {
        self.map(|probe, spec| {
            let halved = (probe.rate.period < SLOW).then(|| Span(probe.rate.period.0 * 2));
            RateSpec { period: spec.period.or(halved), ..spec }
        })
    }

    /// A copy with every probe enabled.
    pub(crate) fn all_on(&self) -> ProbeSpecs {
        self.map(|_, spec| RateSpec { enabled: Some(true), ..spec })
    }

    /// The key and rate of the probe that owns a stream or pattern. Falls back to `nodes` if no single probe
    /// owns it.
    pub(crate) fn find(&self, stream: &str) -> (&'static str, Option<Rate>) {
        let (probe, spec) = self.probe_of(stream);
        (probe.key, probe.rate_with(spec))
    }

    fn probe_of(&self, stream: &str) -> (&'static Probe, RateSpec) {
        let name: Vec<&str> = stream.split('/').collect();
        let found = self.all().into_iter().find(|(probe, _)| (probe.has_stream)(&name));
        found.unwrap_or((&nodes::PROBE, self.nodes))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{cluster::topology::NodeRole, plan::builtin::builtin};

    fn node(name: &str, role: NodeRole) -> Node {
        Node { name: name.into(), role, zone: None, address: [10, 0, 0, 1].into() }
    }

    fn names(probes: &ProbeSpecs, unrouted: &[String]) -> Vec<String> {
        let nodes =
            [node("cp1", NodeRole::ControlPlane), node("w1", NodeRole::Worker), node("w2", NodeRole::Worker)];
        probes.streams(&nodes, unrouted).into_iter().map(|s| s.name).collect()
    }

    #[test]
    fn every_stream_exists_once() {
        let all = names(&ProbeSpecs::default(), &[]);
        assert!(all.contains(&"api/write/lb/reused".into()) && all.contains(&"api/read/cp1/new".into()));
        assert!(all.contains(&"nodelease/cp1".into()) && all.contains(&"nodelease/w2".into()));
        assert!(!all.contains(&"converge".into()), "off by default");
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len(), "duplicate names");
    }

    #[test]
    fn every_stream_belongs_to_the_probe_that_created_it() {
        let nodes =
            [node("cp1", NodeRole::ControlPlane), node("w1", NodeRole::Worker), node("w2", NodeRole::Worker)];
        let specs = ProbeSpecs::default();
        for (probe, _) in specs.all() {
            for stream in (probe.streams)(&Layout { nodes: &nodes, unrouted: &[] }, probe.rate) {
                assert_eq!(specs.find(&stream.name).0, probe.key, "{}", stream.name);
            }
        }
    }

    #[test]
    fn many_nodes_are_listed_less_often_and_as_often_within_a_baseline() {
        let rates = |count: usize| {
            let nodes: Vec<Node> = (0..count).map(|n| node(&format!("w{n}"), NodeRole::Worker)).collect();
            let specs = ProbeSpecs::default();
            let all = specs.streams(&nodes, &[]);
            let period = |name: &str| all.iter().find(|stream| stream.name == name).unwrap().rate.period;
            [period("nodes"), period("pods"), specs.baseline(Span::seconds(10), &nodes)]
        };
        for count in [0, 200] {
            assert_eq!(rates(count), [500, 500, 10_000].map(Span::millis));
        }
        assert_eq!(rates(1000), [2500, 500, 50_000].map(Span::millis));
    }

    #[test]
    fn keys_are_those_of_the_schema() {
        let schema = schemars::schema_for!(ProbeSpecs).to_value();
        for (probe, _) in ProbeSpecs::default().all() {
            assert!(schema["properties"].get(probe.key).is_some(), "{}", probe.key);
        }
    }

    #[test]
    fn the_mesh_has_every_pair_of_nodes_and_of_workers_with_pods() {
        let on = RateSpec { enabled: Some(true), ..RateSpec::default() };
        let all = names(&ProbeSpecs { mesh: on, ..ProbeSpecs::default() }, &[]);
        let count = |begin: &str| all.iter().filter(|name| name.starts_with(begin)).count();
        assert_eq!((count("mesh/"), count("podmesh/")), (6, 2));
    }

    /// With too few requests, the result is always inconclusive.
    #[test]
    fn a_median_of_each_pair_of_the_mesh_has_enough_requests_on_large_clusters() {
        let plans = builtin().unwrap();
        let plan = plans.iter().find(|plan| plan.id == "cni/daemon-down").unwrap();
        let duration = plan.steps[0].duration().unwrap();
        for workers in [2, 5, 6, 12, 50] {
            let planes = (1..=3).map(|n| node(&format!("cp{n}"), NodeRole::ControlPlane));
            let workers = (1..=workers).map(|n| node(&format!("w{n}"), NodeRole::Worker));
            let nodes: Vec<Node> = planes.chain(workers).collect();
            let all = plan.probes.streams(&nodes, &[]);
            let period = all.iter().find(|stream| stream.name == "mesh/cp1/w1").unwrap().rate.period.0;
            // A request that is sent at the end of the baseline does not count.
            assert!(
                plan.probes.baseline(plan.baseline, &nodes).0 >= period * 7 && duration.0 >= period * 6,
                "{}",
                nodes.len()
            );
        }
    }

    #[test]
    fn an_unrouted_node_has_no_service_stream() {
        let all = names(&ProbeSpecs::default(), &["w1".into()]);
        assert!(all.contains(&"workload/pod/w1".into()) && !all.contains(&"workload/service/w1".into()));
        assert!(all.contains(&"workload/service/w2".into()));
    }

    #[test]
    fn disabled_probes_have_no_streams() {
        let off = RateSpec { enabled: Some(false), ..RateSpec::default() };
        let probes = ProbeSpecs { etcd: off, api: off, ..ProbeSpecs::default() };
        let all = names(&probes, &[]);
        assert!(!all.iter().any(|name| name.starts_with("etcd/") || name.ends_with("/reused")));
        assert!(all.contains(&"api/read/lb/new".into()));
    }
}
