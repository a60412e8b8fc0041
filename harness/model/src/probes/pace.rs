//! Chooses the rate of each stream. A stream runs at its probe's full rate if the verdict depends on it.
//! Other streams run slowly until they fail.

use crate::{
    action::{Process, StaticPod},
    cluster::{
        capacity::{HostLoad, SharedHost},
        function::ClusterFunction,
        observation::{Conn, Endpoint, Freshness, Observation, Route},
        topology::{Node, NodeRole},
    },
    faults::{Effect, KillPods, Step, Target},
    plan::{Plan, ResolvedPlan},
    probes::{RateSpec, Stream},
    suite::{Assertion, DEFAULT_BASELINE, Milestone, Pattern},
    time::Span,
};

/// The period of streams that a fault may disturb. It locates the start of an outage to within half a second.
/// A hanging request also fails within the 2 s that the quorum loss check ignores.
const EXPOSED: Span = Span::seconds(1);
/// The period of streams that detect side effects. The leadership invariant must read each Lease every 5 s.
const STATE: Span = Span::seconds(2);
/// The period of streams whose failures remain visible afterwards, or that another stream also covers.
const BACKGROUND: Span = Span::seconds(5);
/// The period for scraping an API server, whose metrics are several megabytes.
const METRICS: Span = Span::seconds(30);

/// The baseline that suffices right after an experiment has passed. It has one attempt of each stream with the period
/// [`BACKGROUND`], and one reading of the host's CPU time.
const SHORT_BASELINE: Span = Span::seconds(6);

impl ResolvedPlan {
    /// When the baseline may end, if the previous experiment has just passed on the same cluster. `None` if the plan
    /// needs all of it: to compare measurements with it, or because its setup has changed the cluster.
    pub fn short_baseline(&self) -> Option<Span> {
        use Assertion::{Available, Growth, HoldsUpTo, MetricMoves, NoRetryStorm, Slowdown};
        let compares = |assertion: &Assertion| {
            matches!(
                assertion,
                Available(_) | Growth(_) | HoldsUpTo(_) | MetricMoves(_) | NoRetryStorm(_) | Slowdown(_)
            )
        };
        let is_plain: bool = self.setup.is_empty()
            && self.declared.is_empty()
            && self.flags.is_empty()
            && self.kube_proxy_mode.is_none();
        (self.baseline == DEFAULT_BASELINE
            && is_plain
            && self.regression.is_none()
            && !self.tests_rejoin()
            && self.steps.iter().any(Step::is_fault)
            && !self.assertions.iter().any(compares))
        .then_some(SHORT_BASELINE)
    }

    /// Sets the probes' streams and the baseline for a cluster. `unrouted` lists workers that cannot reach
    /// the Service.
    pub fn resolve_probes(&mut self, nodes: &[Node], unrouted: &[String], host: Option<SharedHost>) {
        let written = self.probes;
        let control_planes = nodes.iter().filter(|node| node.role == NodeRole::ControlPlane).count();
        // The idle load is measured only for experiments that take a node away, whose return is a burst of work.
        let is_loaded: bool = host
            .is_some_and(|host| host.idle_permille > 0 && host.working_load().with_burst(true).saturates());
        let is_small_host: bool = is_loaded
            || host.is_some_and(|host| {
                HostLoad::estimated(host.cpus.into(), nodes.len() as u64, control_planes as u64).saturates()
            });
        if is_small_host {
            self.probes = written.halved();
        }
        self.baseline = self.probes.baseline(self.baseline, nodes);
        let mut streams = self.probes.streams(nodes, unrouted);
        streams.extend(self.all_function_streams(nodes, unrouted));
        let needs = Needs { plan: self, nodes };
        streams.retain(|stream| needs.stream(stream));
        let tests_rejoin: bool = self.tests_rejoin();
        let would_saturate = is_small_host && (tests_rejoin || needs.much_cpu(&streams));
        if !needs.everything() {
            for stream in
                streams.iter_mut().filter(|one| written.probe_of(&one.name).1 == RateSpec::default())
            {
                needs.slow_down(stream);
                if would_saturate {
                    needs.halve(stream, tests_rejoin);
                    if is_loaded {
                        needs.thin(stream);
                    }
                }
            }
        }
        self.streams = streams;
    }
}

/// Determines which observations a plan needs. Targets are not resolved yet, so any node may be a target.
struct Needs<'a> {
    plan: &'a Plan,
    nodes: &'a [Node],
}

impl Needs<'_> {
    /// Whether anything can use the stream. `rejoin` judges only the targets of a fault.
    fn stream(&self, stream: &Stream) -> bool {
        let Observation::Function { function: ClusterFunction::Rejoin, node: Some(node) } =
            &stream.observation
        else {
            return true;
        };
        let turn = self.plan.turns.as_ref().and_then(|turns| Some((turns.target(), turns.node(self.nodes)?)));
        let may_be_target = |step: &Step| match (step.on(), &turn) {
            (Some(on), Some((target, chosen))) if on == target && step.fault().count() == 1 => {
                chosen.name == *node
            }
            _ => true,
        };
        self.plan.steps.iter().filter(|step| step.is_fault()).any(may_be_target)
            || self.names(&stream.name, |one| one.availability().is_none())
    }

    /// Whether all streams need the full rate. They do if the effects are unpredictable, or if the probes
    /// also provide the load that makes throttling or a metric change visible.
    fn everything(&self) -> bool {
        use Effect::{Impaired, Operation, Short};
        self.plan.gameday.is_some()
            || self.asserts(|one| matches!(one, Assertion::MetricMoves(_)))
            || self.plan.causes(|one| matches!(one, Operation | Short { .. } | Impaired { .. }))
    }

    /// Whether the plan has a `load` step, or tests the cluster's functions while two probes create pods or while
    /// an API server is down. Each saturates two CPUs, and sound API servers then time out.
    fn much_cpu(&self, streams: &[Stream]) -> bool {
        let has = |observation: Observation| streams.iter().any(|stream| stream.observation == observation);
        let creates_pods = has(Observation::Converge) && has(Observation::Schedule);
        let has_load = self.plan.steps.iter().any(|step| matches!(step, Step::Load(_)));
        let tests_api_outage = self.silences(Process::KubeApiserver)
            && self.asserts(|one| matches!(one, Assertion::Available(_)));
        has_load || tests_api_outage || (creates_pods && !self.plan.probed_functions().is_empty())
    }

    fn slow_down(&self, stream: &mut Stream) {
        let Some(mut period) = self.slow_period(&stream.observation) else { return };
        if !stream.reads_metrics() {
            period = period.min(Span(self.plan.baseline.0 / 2));
        }
        if period > stream.rate.period && !self.names(&stream.name, |_| true) {
            stream.period_in_outage = Some(std::mem::replace(&mut stream.rate.period, period));
        }
    }

    /// Halves the rate of a working stream, unless something other than `available` and `recovers` times it.
    ///
    /// If a node boots, the rate after a failure is halved too. The boot makes requests time out, and at their full
    /// rates, the streams would keep the host saturated and the node from rejoining.
    fn halve(&self, stream: &mut Stream, tests_rejoin: bool) {
        use ClusterFunction::{NewNames, NewPods, Rejoin, ServiceRouting};
        let doubled = Span(stream.rate.period.0 * 2);
        let period = match stream.observation {
            Observation::Metrics { component: StaticPod::KubeApiserver, .. } => METRICS,
            Observation::Function { function: NewPods | ServiceRouting | NewNames, .. } => doubled,
            // These streams are cheap, or need many attempts to find a partial outage.
            Observation::Function { function, .. } if function != Rejoin => return,
            Observation::Workload { .. } | Observation::Offering { .. } => return,
            // A node may be NotReady only briefly.
            Observation::Nodes => doubled.min(EXPOSED),
            // The leadership invariant needs the slow rate.
            Observation::Lease { .. } => doubled.min(STATE),
            _ => doubled.min(Span(self.plan.baseline.0 / 2)),
        };
        if self.names(&stream.name, |one| one.availability().is_none()) {
            return;
        }
        let in_outage = Span(stream.shortest_period().0 * if tests_rejoin { 2 } else { 1 });
        stream.rate.period = stream.rate.period.max(period);
        stream.period_in_outage = (in_outage < stream.rate.period).then_some(in_outage);
    }

    /// Halves the rate again for a working function whose test changes objects or calls a webhook. Most of the probes'
    /// load comes from these.
    fn thin(&self, stream: &mut Stream) {
        let function: Option<ClusterFunction> =
            stream.observation.tested_function().map(|(function, _)| function);
        let is_costly =
            |function: ClusterFunction| function.is_operation() || function == ClusterFunction::Webhooks;
        if function.is_some_and(is_costly) && !self.names(&stream.name, |one| one.availability().is_none()) {
            stream.period_in_outage = Some(stream.shortest_period());
            stream.rate.period = Span(stream.rate.period.0 * 2);
        }
    }

    /// The period that suffices for evidence, invariants and side effects, or `None` if they need the full
    /// rate.
    fn slow_period(&self, observation: &Observation) -> Option<Span> {
        let is_exposed = self.exposes_api();
        let unless = |is_needed: bool, period: Span| (!is_needed).then_some(period);
        let exposed_or = |period: Span| if is_exposed { EXPOSED } else { period };
        let counts_writes = self.asserts(|one| matches!(one, Assertion::NoLostWrites(_)));
        let writes = exposed_or(if counts_writes { STATE } else { BACKGROUND });
        match observation {
            // Reports present this stream's outage as the API outage.
            Observation::ApiWrite { via: Endpoint::Lb, .. } => unless(is_exposed, EXPOSED),
            Observation::ApiWrite { .. } => Some(writes),
            // A member is most likely to lose the writes just before it fails.
            Observation::EtcdPut { .. } => unless(self.silences(Process::Etcd), writes),
            // The cheapest API request. Its failure proves that the server is down, and speeds up the
            // server's other streams.
            Observation::ApiRead { via: Endpoint::Node(_), conn: Conn::Reused, from: Freshness::Cache } => {
                unless(self.silences(Process::KubeApiserver), STATE)
            }
            Observation::ApiRead { via: Endpoint::Lb, .. } => Some(exposed_or(BACKGROUND)),
            Observation::ApiRead { .. } => Some(BACKGROUND),
            Observation::ApiReadBack { .. } => Some(exposed_or(BACKGROUND)),
            Observation::EtcdStatus { .. } => {
                let has_role = self.aims_at(|on| matches!(on, Target::RaftLeader | Target::RaftFollower));
                unless(has_role || self.silences(Process::Etcd), STATE)
            }
            Observation::Lease { name } => {
                let has_role = self.aims_at(|on| matches!(on, Target::LeaseHolder(lease) if lease == name));
                unless(has_role || self.on_control_plane(|one| one.hits(name)), exposed_or(STATE))
            }
            Observation::NodeLease { .. } => unless(self.hits(Process::Kubelet), BACKGROUND),
            Observation::Health { component, .. } => unless(self.hits(component.process()), STATE),
            // A node may be NotReady only briefly, which leaves no trace.
            Observation::Nodes => {
                unless(self.hits(Process::Kubelet) || self.hits(Process::KubeControllerManager), EXPOSED)
            }
            Observation::Pods => unless(self.involves_workload(), BACKGROUND),
            Observation::Workload { to: Route::Service, .. } => unless(self.involves_workload(), EXPOSED),
            // Metrics also reveal restarts. Only the API server can be scraped slowly, because its other
            // streams always detect a restart.
            Observation::Metrics { component: StaticPod::KubeApiserver, .. } => {
                unless(self.plan.adds_request_load() || self.silences(Process::KubeApiserver), METRICS)
            }
            // Requests to a node's local pod reveal whether the entire node stalled. The remaining probes are
            // opt-in.
            _ => None,
        }
    }

    /// Whether a milestone or an assertion that `counts` may select the stream. `noLostWrites` measures no time.
    fn names(&self, stream: &str, counts: fn(&Assertion) -> bool) -> bool {
        let asserted = self
            .plan
            .assertions
            .iter()
            .filter(|one| counts(one) && !matches!(one, Assertion::NoLostWrites(_)));
        let timed = self.plan.milestones.iter().filter_map(Milestone::pattern);
        let in_name = self.nodes.iter().filter(|node| stream.contains(&node.name));
        let targets: Vec<String> = in_name.map(|node| node.name.clone()).collect();
        let mut patterns = timed.chain(asserted.flat_map(Assertion::patterns));
        patterns.any(|pattern| Pattern(pattern.0.replace("@others", "@target")).fits(stream, &targets, &[]))
    }

    /// Whether any fault may affect the API servers or etcd.
    fn exposes_api(&self) -> bool {
        self.on_control_plane(|effect| !effect.properties().spares_api)
    }

    /// Whether steps affect the echo pods or their routes, or assertions use their streams implicitly.
    fn involves_workload(&self) -> bool {
        use Assertion::{Balance, Growth, NoReplacementDuringFault};
        let deletes =
            |step: &Step| matches!(step, Step::DeletePods(_) | Step::KillPods(KillPods { of: None, .. }));
        self.plan.steps.iter().any(deletes)
            || self
                .plan
                .causes(|one| matches!(one, Effect::ContainerEnds | Effect::PodUnready | Effect::Drained))
            || [Process::Kubelet, Process::KubeProxy, Process::Containerd]
                .into_iter()
                .any(|one| self.hits(one))
            || self.aims_at(|on| matches!(on, Target::WorkloadNode | Target::WorkloadZone))
            || self.asserts(|one| matches!(one, Balance(_) | Growth(_) | NoReplacementDuringFault(_)))
            || self.plan.probes.mesh().is_some()
    }

    /// Whether a fault disrupts this control plane component. Procedures are excluded because they have their
    /// own evidence checks.
    fn silences(&self, process: Process) -> bool {
        self.on_control_plane(|one| one.hits(process.program()) && !matches!(one, Effect::Maintained { .. }))
    }

    fn hits(&self, process: Process) -> bool {
        self.plan.causes(|one| one.hits(process.program()))
    }

    fn on_control_plane(&self, effect: impl Fn(&Effect) -> bool) -> bool {
        let is_on_worker = |step: &Step| matches!(step.on(), Some(Target::Worker | Target::WorkloadNode));
        self.plan.steps.iter().any(|step| !is_on_worker(step) && step.has(&effect))
    }

    fn aims_at(&self, target: impl Fn(&Target) -> bool) -> bool {
        self.plan.steps.iter().filter_map(Step::on).any(target)
    }

    fn asserts(&self, assertion: impl Fn(&Assertion) -> bool) -> bool {
        self.plan.assertions.iter().any(assertion)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{builtin::builtin, from_suite::load};

    const CORDON: &str = "cordon: {on: worker, for: 3s}";

    fn nodes() -> [Node; 5] {
        ["cp1", "cp2", "cp3", "w1", "w2"].map(|name| {
            let role = if name.starts_with("cp") { NodeRole::ControlPlane } else { NodeRole::Worker };
            Node { name: name.into(), role, zone: None, address: [10, 0, 0, 1].into() }
        })
    }

    fn host(cpus: u32, idle_permille: u32) -> Option<SharedHost> {
        Some(SharedHost { cpus, idle_permille })
    }

    #[test]
    fn a_loaded_host_gets_fewer_probes_even_if_the_control_plane_is_hidden() {
        let workers = Vec::from_iter(nodes().into_iter().filter(|node| node.role == NodeRole::Worker));
        let periods = |idle_permille| {
            let plan = builtin().unwrap().into_iter().find(|plan| plan.id == "failover/worker");
            let mut plan = ResolvedPlan::from(plan.unwrap());
            plan.resolve_probes(&workers, &[], host(2, idle_permille));
            let pods = plan.streams.iter().find(|one| one.name.starts_with("health/new-pods/")).unwrap();
            [pods.rate.period, pods.shortest_period()].map(|period| period.0.as_secs())
        };
        assert_eq!([0, 100, 200].map(periods), [[5, 5], [5, 5], [20, 10]]);
    }

    /// The period of a stream in milliseconds, on two processors. `fields` end with a comma.
    fn period(fields: &str, step: &str, stream: &str) -> u128 {
        let suite = format!(
            "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: a/b}}\n\
             spec: {{hypothesis: h, profile: ha, {fields} assertions: [{{gap: {{of: api/read/@others/new, max: 3s}}}}], \
             variants: [{{name: v, steps: [{{{step}}}]}}]}}"
        );
        let mut plan = ResolvedPlan::from(load("a.yaml", &suite).unwrap().remove(0));
        plan.resolve_probes(&nodes(), &[], host(2, 0));
        plan.streams.iter().find(|one| one.name == stream).unwrap().rate.period.0.as_millis()
    }

    #[test]
    fn every_milestone_of_the_built_in_experiments_has_the_full_rate() {
        let names = nodes().map(|node| node.name);
        for mut plan in builtin().unwrap().into_iter().map(ResolvedPlan::from) {
            let mut full = plan.probes.streams(&nodes(), &[]);
            full.extend(plan.function_streams(&nodes(), &[]));
            plan.resolve_probes(&nodes(), &[], None);
            assert_eq!(plan.streams.len(), full.len());
            for (stream, full) in plan.streams.iter().zip(&full) {
                assert_eq!(stream.shortest_period(), full.rate.period);
                let mut patterns = plan.milestones.iter().filter_map(Milestone::pattern);
                if patterns.any(|one| one.fits(&full.name, &names, &[]) || one.fits(&full.name, &[], &names))
                {
                    assert_eq!(stream, full, "{}", plan.id);
                }
            }
        }
    }

    #[test]
    fn tuned_leases_have_three_readings_of_lease_writes_in_their_baseline() {
        let mut plans = builtin().unwrap();
        plans.retain(|plan| plan.id.contains("/lease-tuning/"));
        assert_eq!(plans.len(), 3);
        for mut plan in plans.into_iter().map(ResolvedPlan::from) {
            plan.resolve_probes(&nodes(), &[], host(2, 0));
            let metrics = plan.streams.iter().find(|stream| stream.name == "metrics/kube-apiserver/cp1");
            assert!(metrics.unwrap().rate.period.0 * 3 <= plan.baseline.0, "{}", plan.id);
        }
    }

    #[test]
    fn a_stream_has_the_full_rate_only_if_it_is_evidence() {
        let stop = |what| format!("signal: {{process: {what}, signal: STOP, for: 30s}}");
        for (what, stream, full, slow) in [
            ("kubelet, on: raftLeader", "etcd/status/cp2", 500, 2000),
            ("kubelet, on: {leaseHolder: kube-scheduler}", "lease/kube-scheduler", 400, 2000),
            ("kubelet, on: worker", "nodelease/w1", 1000, 5000),
            ("kube-proxy, on: worker", "health/kube-proxy/w2", 400, 2000),
            ("etcd, on: controlPlane", "etcd/put/cp3", 500, 5000),
            ("kube-apiserver, on: controlPlane", "api/cached/cp1/reused", 500, 2000),
        ] {
            assert_eq!(
                [period("", &stop(what), stream), period("", CORDON, stream)],
                [full, slow],
                "{stream}"
            );
        }
    }

    #[test]
    fn a_failover_on_a_small_host_probes_less_even_after_a_failure() {
        let failover =
            builtin().unwrap().into_iter().find(|plan| plan.id == "failover/control-plane").unwrap();
        let periods = |processors, name: &str| {
            let mut plan = ResolvedPlan::from(failover.clone());
            plan.resolve_probes(&nodes(), &[], host(processors, 0));
            let stream = plan.streams.iter().find(|one| one.name == name).unwrap();
            [stream.rate.period, stream.shortest_period()].map(|period| period.0.as_millis())
        };
        assert_eq!(periods(4, "health/new-pods/w1"), [5000, 5000]);
        assert_eq!(periods(2, "health/new-pods/w1"), [10_000, 10_000]);
        assert_eq!(periods(2, "api/write/cp1/reused"), [1000, 1000]);
        assert_eq!(periods(2, "api/read/cp1/reused"), [5000, 1000]);
        assert_eq!(periods(2, "metrics/kube-apiserver/cp1"), [30_000, 10_000]);
        assert_eq!(periods(2, "health/dns/w1"), [333, 333]);
    }

    #[test]
    fn a_turn_tests_the_return_of_only_its_own_node() {
        let failover =
            builtin().unwrap().into_iter().find(|plan| plan.id == "failover/control-plane").unwrap();
        let rejoining = |plan: Plan| {
            let mut plan = ResolvedPlan::from(plan);
            plan.resolve_probes(&nodes(), &[], None);
            Vec::from_iter(
                plan.streams
                    .iter()
                    .filter_map(|one| Some(one.name.strip_prefix("health/rejoin/")?.to_owned())),
            )
        };
        assert_eq!(rejoining(failover.turn(2).unwrap()), ["cp2"]);
        assert_eq!(rejoining(failover).len(), 5);
    }

    #[test]
    fn heavy_experiments_slow_their_streams_only_on_a_small_host() {
        let period = |id: &str, processors, name: &str| {
            let mut plan =
                ResolvedPlan::from(builtin().unwrap().into_iter().find(|one| one.id == id).unwrap());
            plan.resolve_probes(&nodes(), &[], host(processors, 0));
            plan.streams.iter().find(|one| one.name == name).unwrap().rate.period.0.as_millis()
        };
        let routing = "health/service-routing/w1";
        assert_eq!(period("slo/api-server-down", 2, routing), 8000);
        assert_eq!(period("scheduler/under-load", 2, "etcd/status/cp1"), 4000);
        assert_eq!(period("slo/api-server-down", 4, routing), 4000);
        assert_eq!(period("slo/api-server-down", 2, "api/write/cp1/reused"), 500, "a `gap` measures it");
        assert_eq!(period("controller-manager/lease-expiry/kill", 2, routing), 4000);
        let metrics = "metrics/kube-apiserver/cp1";
        assert_eq!([2, 4].map(|cpus| period("apiserver/instance-loss/stop", cpus, metrics)), [30_000, 5000]);
        assert_eq!(period("apiserver/instance-loss/stop", 2, "api/write/cp1/reused"), 500);
        assert_eq!(period("etcd/full-disk", 2, "api/read/cp1/new"), 5000);
        assert_eq!(period("etcd/full-disk", 2, "api/read/cp1/reused"), 500, "`succeeds` measures it");
    }

    #[test]
    fn what_a_suite_asserts_or_sets_is_kept() {
        assert_eq!(period("", CORDON, "api/read/cp2/new"), 1000);
        assert_eq!(period("", CORDON, "api/read/lb/new"), 5000);
        assert_eq!(period("probes: {etcd: {period: 100ms}},", CORDON, "etcd/put/cp1"), 100);
        assert_eq!(period("probes: {etcd: {enabled: true}},", CORDON, "etcd/put/cp1"), 500);
    }

    #[test]
    fn a_short_baseline_has_two_attempts_of_a_slow_stream() {
        assert_eq!(period("baseline: 4s,", CORDON, "pods"), 2000);
    }
}
