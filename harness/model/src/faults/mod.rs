//! The steps of an experiment, one file each.
//!
//! A fault is data: its file has the settings that users write, the [effects](Effect), and the [`Injection`], which the engine
//! carries out. Evidence, quorum arithmetic, predictions, invariants and bystanders follow from the effects. So a new fault
//! needs a file here and a line in the list below.

/// The methods `on` and `duration` of a [`Fault`] with fields of these names.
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
mod exercise;
mod expectation;
mod expire_certificate;
mod fill_etcd;
mod injection;
mod kill_container;
mod kill_pods;
mod limit;
mod load;
mod manifests;
mod operation;
mod patch;
mod pause;
mod procedure;
mod proxy_mode;
mod released_methods;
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
pub use exercise::{CopyObject, Creation, Exercise, ExerciseAction, PatchObject};
pub use expectation::{Difference, Expectation, Listings};
pub use expire_certificate::ExpireCertificate;
pub use fill_etcd::FillEtcd;
use injection::{AT_ONCE, all, shown};
pub use injection::{
    Compare, DEADLINE_GRACE, Deletion, EvidenceCheck, Hazard, Injection, LONGEST_GRACE, Reading, Shows, Site,
};
pub use kill_container::KillContainer;
pub use kill_pods::KillPods;
pub use limit::LimitFault;
pub use load::{LoadStep, LoadVerb, Ramp};
pub use manifests::{hook_events, is_automatic, is_custom, is_installed, rank, validate_manifest};
pub use operation::Operation;
pub use patch::{KeepField, Patch};
pub use pause::PauseFault;
pub use procedure::{ProcedurePhase, Rebuild};
pub use proxy_mode::ProxyModeChange;
pub use replace_member::{ReplaceMember, Replacement};
pub use requests::{Answer, Connections, Harm, Kill, NoAnswer, RequestsStep, Sender, View, WatchFault};
pub use restore_etcd::RestoreEtcd;
pub use rotate_keys::RotateKeys;
pub use scale::Scale;
pub use services::{ANSWER_LIMIT, ServicesStep};
pub use signal::SignalFault;
pub use slow::SlowFault;
pub use slow_requests::SlowRequestsStep;
pub use static_pod::{ManifestFault, StaticPodFault};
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
macro_rules! step_enum {
    ($($(#[$doc:meta])* $key:ident: $variant:ident($settings:ty),)*) => {
        /// A step. Steps begin one after the other; `for:` continues in the background, `wait:` delays the next step.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase")]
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

/// Defines `Step` with all steps, and `released::Step` without those after `@yaml_only`.
macro_rules! steps {
    ($($(#[$doc:meta])* $key:ident: $variant:ident($settings:ty),)* @yaml_only $($later:tt)*) => {
        step_enum! { $($(#[$doc])* $key: $variant($settings),)* $($later)* }

        /// The library's `Step`. Users may match it exhaustively, so it cannot get new variants.
        #[doc(hidden)]
        pub mod released {
            pub use super::released_methods::counts;
            use super::*;

            step_enum! { $($(#[$doc])* $key: $variant($settings),)* }

            impl From<&Step> for super::Step {
                fn from(step: &Step) -> super::Step {
                    match step.clone() {
                        $(Step::$variant(settings) => super::Step::$variant(settings),)*
                    }
                }
            }
        }
    };
}

steps! {
    /// Sends a signal to a component's process.
    signal: Signal(SignalFault),
    /// Ends a static pod's process and keeps it from being started again.
    staticPod: StaticPod(StaticPodFault),
    /// Moves a static pod's manifest aside.
    manifestRemoved: ManifestRemoved(ManifestFault),
    /// Kills a component's process in a container and keeps it from being started again.
    containerDown: ContainerDown(ContainerDown),
    /// Stops a systemd unit.
    unit: Unit(UnitFault),
    /// Freezes a node.
    pause: Pause(PauseFault),
    /// Switches a node off.
    stopNode: StopNode(StopNode),
    /// Drops packets.
    drop: Drop(DropFault),
    /// Cuts a component off from the API server while it runs.
    disconnect: Disconnect(Disconnect),
    /// Changes what one client sees of the API.
    requests: Requests(RequestsStep),
    /// Kills a container of the workload.
    killContainer: KillContainer(KillContainer),
    /// Deletes pods through the API, or signals their containers.
    killPods: KillPods(KillPods),
    /// Deletes pods of the workload through the API.
    deletePods: DeletePods(DeletePods),
    /// Makes a pod of the workload fail its readiness probe while it still serves.
    unready: Unready(Unready),
    /// Delays or loses packets, or limits the bandwidth.
    slow: Slow(SlowFault),
    /// Limits a component's CPU time, disk I/O and memory.
    limit: Limit(LimitFault),
    /// Replaces a certificate by one that has expired.
    expireCertificate: ExpireCertificate(ExpireCertificate),
    /// Uses up etcd's quota.
    fillEtcd: FillEtcd(FillEtcd),
    /// Saves a snapshot of etcd, lets the cluster go on, and restores all members from it.
    restoreEtcd: RestoreEtcd(RestoreEtcd),
    /// Takes an etcd member's data away, and replaces the member.
    replaceMember: ReplaceMember(ReplaceMember),
    /// Defragments all etcd members.
    defragment: Defragment(Defragment),
    /// Replaces the key that signs the tokens of service accounts.
    rotateKeys: RotateKeys(RotateKeys),
    /// Upgrades Kubernetes with kubeadm.
    upgrade: Upgrade(Upgrade),
    /// Sends requests to the API servers.
    load: Load(LoadStep),
    /// Creates many Services.
    services: Services(ServicesStep),
    /// Sends requests that the workload answers later than the ingress controller waits.
    slowRequests: SlowRequests(SlowRequestsStep),
    /// Creates objects from manifests.
    apply: Apply(Apply),
    /// Changes fields of an object.
    patch: Patch(Patch),
    /// Deletes an object.
    delete: Delete(Delete),
    /// Changes the number of an object's replicas.
    scale: Scale(Scale),
    /// Closes a node for new pods.
    cordon: Cordon(Cordon),
    /// Cordons a node and evicts its pods.
    drain: Drain(Drain),
    /// Adds slow pods to a Deployment's Service.
    clone: Clone(CloneStep),
    /// Asks the cluster's vendor for an operation of its own.
    operation: Operation(Operation),
    /// Creates, changes and deletes objects as users do, and checks what follows.
    exercise: Exercise(Exercise),
    /// Delays the next step.
    wait: Wait(Wait),
    /// Delays the next step until a milestone is reached.
    waitFor: WaitFor(WaitFor),
    @yaml_only
    /// Changes canaries as a user would.
    change: Change(ChangeCanaries),
}

/// The common interface of all steps.
pub trait Fault: Sync {
    /// The nodes that it hits, if any.
    fn on(&self) -> Option<&Target> {
        None
    }

    /// The number of nodes that it hits; ignored if [`Target::is_all`].
    fn count(&self) -> u32 {
        1
    }

    /// Its duration; none if it needs no undo.
    fn duration(&self) -> Option<Span> {
        None
    }

    /// The shortest time that it can last. It is less than [`Fault::duration`] if that is only a time limit. A procedure
    /// has no duration, and gives what it takes on a fast machine.
    fn shortest_duration(&self) -> Span {
        self.duration().unwrap_or_default()
    }

    /// Maximum time for its injection, in addition to `duration`.
    fn set_up(&self) -> Span {
        Span::default()
    }

    /// Minimum time before the next step.
    fn delays_next(&self) -> Span {
        Span::default()
    }

    /// Its effects on each node that it hits; none for steps that break nothing and need no evidence.
    fn effects(&self) -> Vec<Effect>;

    /// What the provider must be able to do.
    fn needs(&self) -> Vec<Capability> {
        Vec::new()
    }

    /// A description for people; `nodes` are the nodes that it hits.
    fn describe(&self, nodes: &str) -> String;

    /// Validates the settings. `refuse` takes a condition, the field (`.times`; empty for the step) and a message.
    fn check(&self, _refuse: &mut dyn FnMut(bool, &str, &str)) {}

    /// The component whose processes are needed for [`Fault::injection`].
    fn component(&self) -> Option<Process> {
        None
    }

    /// What it acts on that only a real cluster has, if anything.
    fn needs_real(&self) -> Option<&'static str> {
        None
    }

    /// The number of its phases. Each is injected on all nodes, and shown to have taken effect, before the next begins.
    fn phases(&self) -> u32 {
        1
    }

    /// Its phases, if it is a procedure: each has nodes of its own, and the first one without evidence is the last.
    /// The site has no node.
    fn procedure(&self, _site: &Site<'_>) -> Vec<ProcedurePhase> {
        Vec::new()
    }

    /// What becomes of the cluster, if the step changes it for good.
    fn rebuilds(&self) -> Option<Rebuild> {
        None
    }

    /// What must be read from the API for [`Fault::injection`]. The site has no answers yet.
    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        Vec::new()
    }

    /// Its injection at a site; empty for waits, request loads and rules of the proxy, which the engine carries out by itself.
    ///
    /// # Errors
    /// Why there is nothing to inject it into.
    fn injection(&self, _site: &Site<'_>) -> Result<Injection, String> {
        Ok(Injection::default())
    }

    /// Its injections by node, for a fault that finds its nodes by what it has read.
    ///
    /// # Errors
    /// As [`Fault::injection`].
    fn injections(&self, site: &Site<'_>) -> Result<Vec<(String, Injection)>, String> {
        Ok(vec![(site.node.to_owned(), self.injection(site)?)])
    }
}

impl Step {
    /// True for steps that break something or send requests. They need evidence.
    pub fn is_fault(&self) -> bool {
        !self.fault().effects().is_empty()
    }

    /// True for a fault other than request load.
    pub fn breaks(&self) -> bool {
        self.has(|effect| *effect != Effect::RequestLoad)
    }

    /// True if it ends pods that go on running for their grace period.
    #[doc(hidden)]
    pub fn ends_pods_gracefully(&self) -> bool {
        matches!(self, Step::Drain(_)) || matches!(self, Step::KillPods(kill) if kill.has_grace())
    }

    /// True if one of its effects matches.
    pub fn has(&self, wanted: impl Fn(&Effect) -> bool) -> bool {
        self.fault().effects().iter().any(wanted)
    }

    /// Visits the Lease of each `holderOf` in it, wherever the step has a selector of pods.
    pub(crate) fn with_leases(&self, visit: &mut dyn FnMut(&mut String)) -> Step {
        fn walk(value: &mut serde_json::Value, visit: &mut dyn FnMut(&mut String)) {
            for (key, field) in value.as_object_mut().into_iter().flatten() {
                match field {
                    serde_json::Value::String(lease) if key == "holderOf" => visit(lease),
                    // Manifests and patches are not recoup's to read.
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

    /// The longest time from its beginning to its end: its duration and, for a rule of the proxy, the wait for a hit.
    pub fn longest(&self) -> Span {
        let wait = if let Step::Requests(rule) = self { rule.limit() } else { Span::default() };
        Span(wait.0 + self.duration().unwrap_or_default().0)
    }

    /// See [`Fault::duration`].
    pub fn duration(&self) -> Option<Span> {
        self.fault().duration()
    }
}

/// True for steps from which times are counted: faults, and request load if nothing else is broken.
pub fn counts(steps: &[Step], step: &Step) -> bool {
    step.breaks() || (step.is_fault() && !steps.iter().any(Step::breaks))
}

/// What the simulation lacks for steps on objects.
const OBJECTS: &str = "objects other than recoup's own";

/// ` for 30s`; nothing for a fault without a duration.
fn lasting(duration: Option<Span>) -> String {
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

/// As in `packets on TCP ports 2380 between cp1 and the other control planes`.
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
        None => "all others",
        Some(Peers::ControlPlanes) => "the other control planes",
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
