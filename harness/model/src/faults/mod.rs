//! The steps of an experiment, one file each.
//!
//! Each file defines a step's YAML settings, its [effects](Effect), and the [`Injection`] that the engine
//! runs. Evidence, quorum checks, predictions, invariants and side effect detection are all derived from the
//! effects. To add a fault, add a file here and a line to the list below.

/// Implements `on` and `duration` for a [`Fault`] that has fields with those names.
macro_rules! target_and_duration {
    () => {
        fn on(&self) -> Option<&Target> {
            Some(&self.on)
        }

        fn duration(&self) -> Option<Span> {
            Some(self.duration)
        }
    };
}

mod apply;
mod change;
mod clone;
mod container_down;
mod cordon;
mod defragment;
mod delete;
mod delete_pods;
mod disconnect;
mod drain;
mod drop;
mod effect;
mod error;
mod exercise;
mod expectation;
mod expire_certificate;
mod fill_etcd;
mod injection;
mod isolate;
mod kill_container;
mod kill_pods;
mod limit;
mod load;
mod maintain_node;
mod manifests;
mod node_event;
mod operation;
mod patch;
mod pause;
mod power_cut;
mod procedure;
pub mod properties;
mod proxy_mode;
mod replace_member;
mod requests;
mod restore_etcd;
mod rotate_keys;
mod scale;
mod services;
mod signal;
mod slow;
mod slow_requests;
mod static_pod;
mod stop_load_balancer;
mod stop_node;
mod target;
mod unit;
mod unready;
mod upgrade;
mod wait;
mod wait_for;

pub use crate::actions::Helm;
pub use crate::cluster::objects::PodSelector;
pub use apply::Apply;
pub use change::ChangeCanaries;
pub use clone::CloneStep;
pub use container_down::ContainerDown;
pub use cordon::Cordon;
pub use defragment::Defragment;
pub use delete::Delete;
pub use delete_pods::DeletePods;
pub use disconnect::Disconnect;
pub use drain::{Drain, EmptyDir};
pub use drop::DropFault;
pub use effect::{Declared, Effect};
#[doc(hidden)]
pub use error::{InjectionError, ManifestError};
pub use exercise::{CopyObject, Creation, Exercise, ExerciseAction, PatchObject};
pub use expectation::{Difference, Expectation, Listings};
pub use expire_certificate::ExpireCertificate;
pub use fill_etcd::FillEtcd;
pub use injection::{
    Compare, DEADLINE_GRACE, Deletion, Evaluation, EvidenceCheck, Hazard, Injection, LONGEST_GRACE, Reading,
    Shows, Site,
};
use injection::{IMMEDIATE_TIMEOUT, all, shown};
pub use isolate::Isolate;
pub use kill_container::KillContainer;
pub use kill_pods::KillPods;
pub use limit::LimitFault;
pub use load::{LoadStep, LoadVerb, Ramp};
pub use maintain_node::{CleanShutdown, MaintainNode};
#[doc(hidden)]
pub use manifests::check_manifest;
pub(crate) use manifests::header;
pub use manifests::{hook_events, is_automatic, is_custom, is_installed, rank};
pub use node_event::NodeEvent;
pub use operation::Operation;
pub use patch::{KeepField, Patch};
pub use pause::PauseFault;
pub use power_cut::PowerCut;
pub use procedure::{ProcedurePhase, Rebuild};
use properties::{Properties, Role};
pub use proxy_mode::ProxyModeChange;
pub use replace_member::{ReplaceMember, Replacement};
pub use requests::{
    Answer, Connections, Kill, NoAnswer, RequestFault, RequestsStep, Sender, View, WatchFault,
};
pub use restore_etcd::RestoreEtcd;
pub use rotate_keys::RotateKeys;
pub use scale::Scale;
pub use services::{ANSWER_LIMIT, ServicesStep};
pub use signal::SignalFault;
pub use slow::SlowFault;
pub use slow_requests::SlowRequestsStep;
pub use static_pod::{ManifestFault, StaticPodFault};
pub use stop_load_balancer::StopLoadBalancer;
pub use stop_node::StopNode;
pub use target::{Count, Majority, Peers, Target};
pub use unit::UnitFault;
pub use unready::Unready;
pub use upgrade::Upgrade;
pub use wait::Wait;
pub use wait_for::WaitFor;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    action::{Capability, Process},
    actions::ApiAction,
    time::Span,
};

/// Defines `Step` from a list: key in YAML, variant, settings.
macro_rules! steps {
    ($($(#[$doc:meta])* $key:ident: $variant:ident($settings:ty),)*) => {
        /// A step of an experiment. Steps start in order. A fault with `for:` continues in the background, so
        /// use `wait:` to delay the next step.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase")]
        #[non_exhaustive]
        pub enum Step {
            $($(#[$doc])* $variant($settings),)*
        }

        impl Step {
            /// The keys of all steps.
            pub const KEYS: &'static [&'static str] = &[$(stringify!($key)),*];

            /// The step's key in YAML.
            pub fn key(&self) -> &'static str {
                match self {
                    $(Step::$variant(_) => stringify!($key),)*
                }
            }

            /// The settings, as a fault.
            pub fn fault(&self) -> &dyn Fault {
                match self {
                    $(Step::$variant(settings) => settings,)*
                }
            }
        }
    };
}

steps! {
    /// Sends a signal to a component's process.
    signal: Signal(SignalFault),
    /// Terminates a static pod's process and prevents its restart.
    staticPod: StaticPod(StaticPodFault),
    /// Moves a static pod's manifest out of the kubelet's manifest directory.
    manifestRemoved: ManifestRemoved(ManifestFault),
    /// Kills kube-proxy or the CNI daemon and prevents its restart.
    containerDown: ContainerDown(ContainerDown),
    /// Stops a systemd unit.
    unit: Unit(UnitFault),
    /// Freezes a node.
    pause: Pause(PauseFault),
    /// Powers a node off.
    stopNode: StopNode(StopNode),
    /// Drops packets.
    drop: Drop(DropFault),
    /// Disconnects a running component from the API server.
    disconnect: Disconnect(Disconnect),
    /// Fails or delays one client's API requests and watches.
    requests: Requests(RequestsStep),
    /// Kills the container of one of recoup's echo pods (`workload`).
    killContainer: KillContainer(KillContainer),
    /// Deletes pods through the API, or signals their containers.
    killPods: KillPods(KillPods),
    /// Deletes recoup's echo pods (`workload`) through the API.
    deletePods: DeletePods(DeletePods),
    /// Makes an echo pod (`workload`) fail its readiness probe while it still serves requests.
    unready: Unready(Unready),
    /// Adds network delay, packet loss or a bandwidth limit.
    slow: Slow(SlowFault),
    /// Limits a component's CPU time, disk I/O and memory.
    limit: Limit(LimitFault),
    /// Replaces a certificate with an expired one.
    expireCertificate: ExpireCertificate(ExpireCertificate),
    /// Exhausts etcd's storage quota.
    fillEtcd: FillEtcd(FillEtcd),
    /// Saves an etcd snapshot, makes more writes, and then restores all members from the snapshot.
    restoreEtcd: RestoreEtcd(RestoreEtcd),
    /// Removes an etcd member's data and replaces the member.
    replaceMember: ReplaceMember(ReplaceMember),
    /// Defragments all etcd members.
    defragment: Defragment(Defragment),
    /// Rotates the signing key of service account tokens.
    rotateKeys: RotateKeys(RotateKeys),
    /// Upgrades Kubernetes with kubeadm.
    upgrade: Upgrade(Upgrade),
    /// Sends requests to the API servers.
    load: Load(LoadStep),
    /// Creates many Services.
    services: Services(ServicesStep),
    /// Sends requests that exceed the ingress controller's upstream timeout.
    slowRequests: SlowRequests(SlowRequestsStep),
    /// Creates objects from manifests.
    apply: Apply(Apply),
    /// Changes fields of an object.
    patch: Patch(Patch),
    /// Deletes an object.
    delete: Delete(Delete),
    /// Changes the number of an object's replicas.
    scale: Scale(Scale),
    /// Marks a node as unschedulable.
    cordon: Cordon(Cordon),
    /// Cordons a node and evicts its pods.
    drain: Drain(Drain),
    /// Drains a node, measures what that does to the workloads, and uncordons the node.
    maintainNode: MaintainNode(MaintainNode),
    /// Adds slow pods to a Deployment's Service.
    clone: Clone(CloneStep),
    /// Runs a vendor-specific operation through the vendor's driver.
    operation: Operation(Operation),
    /// Creates, changes and deletes objects as a user would, and checks the results.
    exercise: Exercise(Exercise),
    /// Delays the next step, for example `wait: 10s`.
    wait: Wait(Wait),
    /// Delays the next step until a milestone is reached.
    waitFor: WaitFor(WaitFor),
    /// Changes canaries as a user would, for example `change: [deployment/roll-out]`.
    change: Change(ChangeCanaries),
    /// Powers all nodes off at once.
    powerCut: PowerCut(PowerCut),
    /// Cuts a node off the network.
    isolate: Isolate(Isolate),
    /// Stops the load balancer in front of the API servers.
    stopLoadBalancer: StopLoadBalancer(StopLoadBalancer),
}

/// The common interface of all steps.
pub trait Fault: Sync {
    /// The target nodes, if any.
    fn on(&self) -> Option<&Target> {
        None
    }

    /// The number of target nodes. Ignored if [`Target::is_all`].
    fn count(&self) -> u32 {
        1
    }

    /// The duration of the fault, or `None` if it needs no undo.
    fn duration(&self) -> Option<Span> {
        None
    }

    /// The minimum time that the step takes. This is less than [`Fault::duration`] if the duration is only a
    /// timeout. A procedure returns its running time on a fast host.
    fn shortest_duration(&self) -> Span {
        self.duration().unwrap_or_default()
    }

    /// The maximum time that the injection takes, in addition to `duration`.
    fn set_up(&self) -> Span {
        Span::default()
    }

    /// The maximum time that the removal of the fault's objects takes, in addition to `duration`.
    fn clean_up(&self) -> Span {
        Span::default()
    }

    /// Minimum time before the next step.
    fn delays_next(&self) -> Span {
        Span::default()
    }

    /// The effects on each target node.
    fn effects(&self) -> Vec<Effect>;

    /// The capabilities that the cluster provider must have.
    fn needs(&self) -> Vec<Capability> {
        Vec::new()
    }

    /// A human-readable description. `nodes` describes the target nodes.
    fn describe(&self, nodes: &str) -> String;

    /// Validates the settings. The callback takes an error condition, a field path such as `.times` (empty
    /// for the step itself) and a message.
    fn check(&self, _reject_if: &mut dyn FnMut(bool, &str, &str)) {}

    /// The component whose processes are needed to build the injection.
    fn component(&self) -> Option<Process> {
        None
    }

    /// If the step needs a real cluster, names the feature that the simulation lacks.
    fn needs_real(&self) -> Option<&'static str> {
        None
    }

    /// The number of phases. Each phase is injected and verified on all nodes before the next begins.
    fn phases(&self) -> u32 {
        1
    }

    /// The phases of a maintenance procedure, each with its own nodes. The procedure stops at the first phase
    /// whose evidence check fails. [`Site::node`] is empty.
    fn procedure(&self, _site: &Site<'_>) -> Vec<ProcedurePhase> {
        Vec::new()
    }

    /// If the step changes the cluster permanently, says whether the cluster can be reused.
    fn rebuilds(&self) -> Option<Rebuild> {
        None
    }

    /// The API reads that the injection depends on. [`Site::found`] is still empty.
    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        Vec::new()
    }

    /// Builds the injection for a site. It is empty for waits, request loads and proxy rules, which the
    /// engine implements directly.
    ///
    /// # Errors
    /// Fails if the target does not exist or cannot be changed safely.
    fn build_injection(&self, _site: &Site<'_>) -> Result<Injection, InjectionError> {
        Ok(Injection::default())
    }

    /// Builds an injection for each node. A fault overrides this if its API reads determine the nodes.
    ///
    /// # Errors
    /// See [`Fault::build_injection`].
    fn build_injections(&self, site: &Site<'_>) -> Result<Vec<(String, Injection)>, InjectionError> {
        Ok(vec![(site.node.to_owned(), self.build_injection(site)?)])
    }
}

impl Step {
    /// True for steps that break something or send requests. They need evidence.
    pub fn is_fault(&self) -> bool {
        self.has(|effect| effect.properties().role != Role::UserAction)
    }

    /// True for a fault other than request load.
    pub fn breaks(&self) -> bool {
        self.has(|effect| effect.properties().role == Role::Fault)
    }

    /// Whether the step deletes pods that keep running for their grace period.
    #[doc(hidden)]
    pub fn ends_pods_gracefully(&self) -> bool {
        matches!(self, Step::Drain(_)) || matches!(self, Step::KillPods(kill) if kill.has_grace())
    }

    /// Whether any effect of the step matches the predicate.
    pub fn has(&self, expected: impl Fn(&Effect) -> bool) -> bool {
        self.fault().effects().iter().any(expected)
    }

    /// The properties of each effect of the step.
    pub fn properties(&self) -> Vec<Properties> {
        self.fault().effects().iter().map(Effect::properties).collect()
    }

    /// Returns a copy of the step, after calling `visit` on the Lease name of every `holderOf` pod selector.
    pub(crate) fn with_leases(&self, visit: &mut dyn FnMut(&mut String)) -> Step {
        fn walk(value: &mut serde_json::Value, visit: &mut dyn FnMut(&mut String)) {
            for (key, field) in value.as_object_mut().into_iter().flatten() {
                match field {
                    serde_json::Value::String(lease) if key == "holderOf" => visit(lease),
                    // Skip the user's manifests and patches.
                    _ if key == "with" || key == "create" => {}
                    _ => walk(field, visit),
                }
            }
        }
        let written = serde_json::to_value(self).unwrap_or_default();
        let mut visited = written.clone();
        walk(&mut visited, visit);
        let changed = (visited != written).then(|| serde_json::from_value(visited).ok()).flatten();
        changed.unwrap_or_else(|| self.clone())
    }

    /// See [`Fault::on`].
    pub fn on(&self) -> Option<&Target> {
        self.fault().on()
    }

    /// The maximum time that the step takes: its duration plus, for a proxy rule, the wait for a matching
    /// request.
    pub fn longest(&self) -> Span {
        let wait = if let Step::Requests(rule) = self { rule.limit() } else { Span::default() };
        Span(wait.0 + self.duration().unwrap_or_default().0)
    }

    /// See [`Fault::duration`].
    pub fn duration(&self) -> Option<Span> {
        self.fault().duration()
    }
}

/// Whether recovery times are measured from `step`. That holds for faults, and for request load if no step
/// breaks anything.
pub fn counts(steps: &[Step], step: &Step) -> bool {
    step.breaks() || (step.is_fault() && !steps.iter().any(Step::breaks))
}

/// The result of [`Fault::needs_real`] for steps that act on arbitrary objects.
const OBJECTS: &str = "objects other than recoup's own";

/// A suffix such as ` for 30 s`, or an empty string for a fault without a duration.
fn duration_suffix(duration: Option<Span>) -> String {
    duration.map(|duration| format!(" for {duration}")).unwrap_or_default()
}

/// The capability that recoup needs to find this component.
fn capability_of(process: Process) -> Option<Capability> {
    match process {
        Process::Containerd => Some(Capability::Systemd),
        Process::KubeProxy => Some(Capability::KubeProxy),
        Process::PodNetworkDaemon => Some(Capability::PodNetworkDaemon),
        _ => None,
    }
}

/// Describes traffic, for example `packets on TCP port 2380 between cp1 and all other nodes`.
fn describe_packets(ports: &[u16], nodes: &str, peers: Option<Peers>) -> String {
    let packets = match ports {
        [] => "all packets".to_owned(),
        [port] => format!("packets on TCP port {port}"),
        ports => format!(
            "packets on TCP ports {}",
            ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ")
        ),
    };
    let peers = match peers {
        None => "all peers",
        Some(Peers::ControlPlanes) => "the other control plane nodes",
        Some(Peers::Nodes) => "all other nodes",
    };
    format!("{packets} between {nodes} and {peers}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_keys_match_the_schema() {
        let schema = schemars::schema_for!(Step).to_value();
        let variants = schema["oneOf"].as_array().expect("one schema per step");
        let keys: Vec<&str> =
            variants.iter().map(|one| one["required"][0].as_str().expect("a key")).collect();
        assert_eq!(keys, Step::KEYS);
    }
}
