//! The operations on a node. Each fault has a module that injects it, undoes it, and collects evidence of its
//! effect.

pub mod audit;
mod await_process;
mod canaries;
pub mod capabilities;
mod certificate;
mod container;
pub mod deadline;
mod disconnect;
mod drop_packets;
mod etcd_quota;
mod isolate;
mod limit;
pub mod lock;
mod maintenance;
mod proxy_work;
mod reissue;
mod relay;
mod request_load;
mod round_trips;
pub mod settings;
mod signal;
pub mod slow_network;
mod snapshot;
mod static_pod;
mod static_pod_flags;
mod unit;

use recoup_action::action::{ActionReport, HoldMethod, NodeAction};

use crate::{
    error::{Error, Result},
    node::Node,
};

/// Performs an action.
///
/// # Errors
/// Fails if a command or system call fails, or the node is not in the state that the action needs.
pub fn act(node: &Node, action: &NodeAction) -> Result<ActionReport> {
    match action {
        NodeAction::Signal { process, signal, only } => {
            Ok(signal::send(node, *process, *signal, only.as_ref()))
        }
        NodeAction::SignalPod { pod, signal } => Ok(signal::send_to_pod(node, pod, *signal)),
        NodeAction::Inspect { process } => {
            Ok(ActionReport { processes: node.find_component(*process), ..ActionReport::default() })
        }
        NodeAction::AwaitProcess(wait) => await_process::wait(node, wait),
        NodeAction::StaticPodHold { pod, kill, by: HoldMethod::Manifest } => {
            static_pod::reject_duplicate_manifests(node, pod.process())?;
            static_pod::hold_manifest(node, pod.process(), *kill)
        }
        NodeAction::StaticPodHold { pod, kill, by: HoldMethod::Runtime } => {
            static_pod::freeze_runtime(node, pod.process(), *kill)
        }
        NodeAction::StaticPodRestore { pod } => static_pod::restore(node, pod.process()),
        NodeAction::ContainerHold { process } => static_pod::freeze_runtime(node, *process, true),
        NodeAction::ContainerRelease { process } => static_pod::thaw_runtime(node, *process),
        NodeAction::ManifestArgs { pod, args } => static_pod_flags::change(node, pod.process(), args),
        NodeAction::ManifestRestore { pod } => static_pod_flags::restore(node, pod.process()),
        NodeAction::RunsWith { pod, args } => Ok(static_pod_flags::find_processes(node, pod.process(), args)),
        NodeAction::UnitStop { unit } => unit::stop(node, *unit),
        NodeAction::UnitStart { unit } => unit::start(node, "start", *unit),
        NodeAction::UnitRestart { unit } => unit::start(node, "restart", *unit),
        NodeAction::UnitOverride { unit, settings } => unit::override_settings(node, *unit, settings),
        NodeAction::UnitOverrideRemove { unit } => unit::remove_override(node, *unit),
        NodeAction::DropAdd { rule } => drop_packets::add(node, rule),
        NodeAction::Disconnect { process, tag } => disconnect::cut(node, *process, tag),
        NodeAction::Isolate { tag } => isolate::cut_off(node, tag),
        NodeAction::DropRemove { tag } => drop_packets::remove(node, tag),
        NodeAction::DropCount { tag } => drop_packets::count(node, tag),
        NodeAction::SlowAdd { rule, life, seed, by } => slow_network::add(node, rule, *life, *seed, *by),
        NodeAction::SlowRemove { tag } => slow_network::remove(node, tag),
        NodeAction::SlowCount { tag } => slow_network::count(node, tag),
        NodeAction::RoundTrips { to, times } => round_trips::measure(to, *times),
        NodeAction::LimitSet { process, limit } => limit::set(node, *process, limit),
        NodeAction::LimitClear { process } => limit::clear(node, *process),
        NodeAction::LimitCount { process } => limit::count(node, *process),
        NodeAction::EtcdFill => etcd_quota::fill(node),
        NodeAction::EtcdFree => etcd_quota::free(node),
        NodeAction::ReadEtcdSpace => etcd_quota::inspect(node),
        NodeAction::CertificateExpire { process } => certificate::expire(node, *process),
        NodeAction::CertificateRestore { process } => certificate::restore(node, *process),
        NodeAction::CertificateCheck { process } => Ok(certificate::check(node, *process)),
        NodeAction::CertificateReissue(desired) => reissue::sign(node, desired),
        NodeAction::RelayStart(settings) => relay::start(node, settings),
        NodeAction::RelayStop => relay::stop(node),
        NodeAction::CanariesPrepare => canaries::prepare(node),
        NodeAction::CanaryStaticPod { manifest, copy } => {
            canaries::set_static_pod(node, manifest.as_deref(), *copy)
        }
        NodeAction::CanariesInspect { skip } => canaries::inspect(node, *skip),
        NodeAction::CanariesRemove => canaries::remove(node),
        NodeAction::ReadProxyStatus => proxy_work::read(node, proxy_work::PORT),
        NodeAction::SignalContainers { containers, signal, .. } => {
            Ok(container::signal(node, containers, *signal))
        }
        NodeAction::InspectContainers { containers } => Ok(container::inspect(node, containers)),
        NodeAction::InContainer { container, action } => container::act_in(node, container, action),
        NodeAction::DeadlineSet { id, after, undo, step } => deadline::set(node, id, *after, undo, *step),
        NodeAction::DeadlineClear { id } => deadline::clear(node, id),
        NodeAction::Snapshot => snapshot::take(node),
        NodeAction::Maintain { task } => maintenance::execute(node, task),
        NodeAction::Pause
        | NodeAction::Unpause
        | NodeAction::StopNode
        | NodeAction::ShutDownNode
        | NodeAction::LoadClear
        | NodeAction::ProxyModeRestore { .. }
        | NodeAction::StartNode
        | NodeAction::InspectNode => Err(Error::UnsupportedAction { action: action.name() }),
    }
}
