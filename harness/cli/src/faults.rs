//! The settings of each [`Step`], and the types that describe how recoup injects a step.

// The examples are attached to the re-exports, because the types' own doc comments become the schema of suites.

mod examples;

use examples::{example, field_example, function_example, step_example};

#[doc = field_example!(RequestsStep, {"of": "local", "answer": 429}, "answer", Some(Answer::Status(429)))]
pub use recoup_model::faults::Answer;
#[doc = step_example!(Apply(Apply), {"files": ["deploy/"], "for": "1m"})]
pub use recoup_model::faults::Apply;
#[doc = step_example!(Change(ChangeCanaries), ["deployment/roll-out"])]
pub use recoup_model::faults::ChangeCanaries;
#[doc = step_example!(Clone(CloneStep), {"deployment": "shop/web", "port": 8080, "delay": "500ms", "for": "30s"})]
pub use recoup_model::faults::CloneStep;
#[doc = function_example!(
    "needs_earlier_reading(check: &EvidenceCheck) -> bool", "!matches!(check.compare, Compare::Nothing)"
)]
pub use recoup_model::faults::Compare;
#[doc = field_example!(RequestsStep, {"of": "local", "connections": "dead"}, "connections", Some(Connections::Dead))]
pub use recoup_model::faults::Connections;
#[doc = step_example!(ContainerDown(ContainerDown), {"process": "kube-proxy", "on": "worker", "for": "8s"})]
pub use recoup_model::faults::ContainerDown;
#[doc = example!(CopyObject, {"of": "shop/widget/a", "name": "b"})]
pub use recoup_model::faults::CopyObject;
#[doc = step_example!(Cordon(Cordon), {"on": "worker", "for": "30s"})]
pub use recoup_model::faults::Cordon;
#[doc = field_example!(
    StaticPodFault, {"pod": "etcd", "on": "raftFollower", "count": 2, "for": "9s"}, "count", Count::Number(2)
)]
pub use recoup_model::faults::Count;
#[doc = function_example!("created_object(creation: &Creation) -> String", "creation.object.to_string()")]
pub use recoup_model::faults::Creation;
#[doc = field_example!(Operation, {"name": "restore", "effects": ["writesLost"]}, "effects[0]", Declared::WritesLost)]
pub use recoup_model::faults::Declared;
#[doc = step_example!(Defragment(Defragment), {"oneAtATime": true})]
pub use recoup_model::faults::Defragment;
#[doc = step_example!(Delete(Delete), {"object": "shop/service/web", "for": "30s"})]
pub use recoup_model::faults::Delete;
#[doc = step_example!(DeletePods(DeletePods), {"within": "3m"})]
pub use recoup_model::faults::DeletePods;
#[doc = function_example!("deleted_pods(deletion: &Deletion) -> usize", "deletion.pods.len()")]
pub use recoup_model::faults::Deletion;
#[doc = function_example!(
    "is_missing(difference: &Difference) -> bool", "matches!(difference, Difference::Missing { .. })"
)]
pub use recoup_model::faults::Difference;
#[doc = step_example!(Disconnect(Disconnect), {"process": "kube-proxy", "on": "worker", "for": "40s"})]
pub use recoup_model::faults::Disconnect;
#[doc = step_example!(Drain(Drain), {"on": "worker", "for": "20s"})]
pub use recoup_model::faults::Drain;
#[doc = step_example!(Drop(DropFault), {"between": ["zone-a", "zone-b"], "for": "25s"})]
pub use recoup_model::faults::DropFault;
#[doc = function_example!(
    "stops_node(step: &Step) -> bool", "step.has(|effect| matches!(effect, Effect::NodeStops))"
)]
pub use recoup_model::faults::Effect;
#[doc = field_example!(Drain, {"on": "worker", "emptyDir": "evict"}, "empty_dir", Some(EmptyDir::Evict))]
pub use recoup_model::faults::EmptyDir;
#[doc = function_example!(
    "describe(check: &EvidenceCheck) -> String", r#"format!("{}: {}", check.node, check.check)"#
)]
pub use recoup_model::faults::EvidenceCheck;
#[doc = step_example!(Exercise(Exercise), {"actions": [{"delete": "shop/widget/b"}]})]
pub use recoup_model::faults::Exercise;
#[doc = example!(ExerciseAction, {"copy": {"of": "shop/widget/a", "name": "b"}})]
pub use recoup_model::faults::ExerciseAction;
#[doc = example!(Expectation, {"sameUid": ["shop/statefulset/db"]})]
pub use recoup_model::faults::Expectation;
#[doc = step_example!(ExpireCertificate(ExpireCertificate), {"of": "etcd", "on": "raftFollower", "for": "30s"})]
pub use recoup_model::faults::ExpireCertificate;
#[doc = function_example!("describe(fault: &dyn Fault) -> String", r#"fault.describe("worker-1")"#)]
pub use recoup_model::faults::Fault;
#[doc = step_example!(FillEtcd(FillEtcd), {"on": "raftLeader", "for": "20s"})]
pub use recoup_model::faults::FillEtcd;
#[doc = function_example!(
    "evicts_pods(injection: &Injection) -> bool", "matches!(injection.hazard, Some(Hazard::Eviction(_)))"
)]
pub use recoup_model::faults::Hazard;
#[doc = example!(Helm, {"chart": "./chart", "release": "cache"})]
pub use recoup_model::faults::Helm;
#[doc = function_example!("needs_undo(injection: &Injection) -> bool", "!injection.undo.is_empty()")]
pub use recoup_model::faults::Injection;
#[doc = step_example!(Isolate(Isolate), {"on": "worker", "for": "30s"})]
pub use recoup_model::faults::Isolate;
#[doc = function_example!("describe(keep: &KeepField) -> String", r#"format!("{} of {}", keep.field, keep.object)"#)]
pub use recoup_model::faults::KeepField;
#[doc = field_example!(
    RequestsStep, {"of": {"namespace": "shop"}, "kill": "afterWrite"}, "kill", Some(Kill::AfterWrite)
)]
pub use recoup_model::faults::Kill;
#[doc = step_example!(KillContainer(KillContainer), {"on": "workloadNode"})]
pub use recoup_model::faults::KillContainer;
#[doc = step_example!(KillPods(KillPods), {"of": {"namespace": "shop"}, "count": 2})]
pub use recoup_model::faults::KillPods;
#[doc = step_example!(Limit(LimitFault), {"process": "etcd", "on": "raftLeader", "to": {"cpu": "50m"}, "for": "30s"})]
pub use recoup_model::faults::LimitFault;
#[doc = function_example!("has_changed(listings: &Listings) -> bool", "listings.now != listings.before")]
pub use recoup_model::faults::Listings;
#[doc = step_example!(Load(LoadStep), {"mix": {"list": 1}, "rate": "10/s", "for": "30s"})]
pub use recoup_model::faults::LoadStep;
#[doc = example!(LoadVerb, "listPaged")]
pub use recoup_model::faults::LoadVerb;
#[doc = field_example!(
    StaticPodFault, {"pod": "etcd", "on": "raftFollower", "count": "majority", "for": "9s"}, "count", Count::Share(Majority::Majority)
)]
pub use recoup_model::faults::Majority;
#[doc = step_example!(ManifestRemoved(ManifestFault), {"pod": "etcd", "on": "raftFollower", "for": "30s"})]
pub use recoup_model::faults::ManifestFault;
#[doc = field_example!(
    RequestsStep, {"of": "local", "answer": "lost"}, "answer", Some(Answer::Missing(NoAnswer::Lost))
)]
pub use recoup_model::faults::NoAnswer;
#[doc = step_example!(Operation(Operation), {"name": "roll-control-plane", "within": "10m"})]
pub use recoup_model::faults::Operation;
#[doc = step_example!(Patch(Patch), {"object": "shop/deployment/web", "with": {"spec": {"paused": true}}})]
pub use recoup_model::faults::Patch;
#[doc = example!(PatchObject, {"object": "shop/widget/b", "with": {"spec": {"size": 2}}})]
pub use recoup_model::faults::PatchObject;
#[doc = step_example!(Pause(PauseFault), {"on": "worker", "for": "30s"})]
pub use recoup_model::faults::PauseFault;
#[doc = field_example!(
    DropFault, {"on": "worker", "peers": "controlPlanes", "for": "9s"}, "peers", Some(Peers::ControlPlanes)
)]
pub use recoup_model::faults::Peers;
#[doc = example!(PodSelector, {"namespace": "shop", "deployment": "web"})]
pub use recoup_model::faults::PodSelector;
#[doc = step_example!(PowerCut(PowerCut), {"for": "5s"})]
pub use recoup_model::faults::PowerCut;
#[doc = function_example!(
    "nodes(phase: &ProcedurePhase) -> Vec<&str>", "phase.injections.iter().map(|(node, _)| node.as_str()).collect()"
)]
pub use recoup_model::faults::ProcedurePhase;
#[doc = function_example!(
    "describe(change: &ProxyModeChange) -> String", r#"format!("kube-proxy uses {:?}", change.0)"#
)]
pub use recoup_model::faults::ProxyModeChange;
#[doc = example!(Ramp, {"from": "10/s", "to": "100/s", "steps": 4})]
pub use recoup_model::faults::Ramp;
#[doc = function_example!("is_paused(reading: &Reading) -> bool", "reading.report.paused")]
pub use recoup_model::faults::Reading;
#[doc = function_example!("needs_new_cluster(rebuild: Rebuild) -> bool", "matches!(rebuild, Rebuild::Spent)")]
pub use recoup_model::faults::Rebuild;
#[doc = step_example!(ReplaceMember(ReplaceMember), {"on": "raftFollower", "by": "learner"})]
pub use recoup_model::faults::ReplaceMember;
#[doc = field_example!(ReplaceMember, {"on": "raftFollower", "by": "learner"}, "by", Replacement::Learner)]
pub use recoup_model::faults::Replacement;
#[doc = function_example!("throttles(fault: &RequestFault) -> bool", "matches!(fault, RequestFault::Status(429, _))")]
pub use recoup_model::faults::RequestFault;
#[doc = step_example!(Requests(RequestsStep), {"of": "local", "answer": 429, "for": "10s"})]
pub use recoup_model::faults::RequestsStep;
#[doc = step_example!(RestoreEtcd(RestoreEtcd), {"bumpRevision": true})]
pub use recoup_model::faults::RestoreEtcd;
#[doc = step_example!(RotateKeys(RotateKeys), {"overlap": true})]
pub use recoup_model::faults::RotateKeys;
#[doc = step_example!(Scale(Scale), {"object": "shop/deployment/web", "replicas": 4})]
pub use recoup_model::faults::Scale;
#[doc = field_example!(
    RequestsStep, {"of": "local", "answer": 503, "from": "loadBalancer"}, "from", Some(Sender::LoadBalancer)
)]
pub use recoup_model::faults::Sender;
#[doc = step_example!(Services(ServicesStep), {"count": 1000, "for": "10m"})]
pub use recoup_model::faults::ServicesStep;
#[doc = function_example!("holds(shows: &Shows, reading: &Reading) -> bool", "shows(None, reading).is_met()")]
pub use recoup_model::faults::Shows;
#[doc = step_example!(Signal(SignalFault), {"process": "kubelet", "on": "worker", "signal": "KILL"})]
pub use recoup_model::faults::SignalFault;
#[doc = function_example!(
    "is_second_fault(site: &Site) -> bool", "site.hit_earlier.iter().any(|node| node == site.node)"
)]
pub use recoup_model::faults::Site;
#[doc = step_example!(Slow(SlowFault), {"on": "raftLeader", "delay": "200ms", "for": "40s"})]
pub use recoup_model::faults::SlowFault;
#[doc = step_example!(SlowRequests(SlowRequestsStep), {"count": 20, "takes": "20s", "for": "70s"})]
pub use recoup_model::faults::SlowRequestsStep;
#[doc = step_example!(StaticPod(StaticPodFault), {"pod": "etcd", "on": "raftFollower", "for": "30s"})]
pub use recoup_model::faults::StaticPodFault;
#[doc = example!(Step, {"wait": "10s"}, "assert!(!value.is_fault());")]
pub use recoup_model::faults::Step;
#[doc = step_example!(StopLoadBalancer(StopLoadBalancer), {"for": "20s"})]
pub use recoup_model::faults::StopLoadBalancer;
#[doc = step_example!(StopNode(StopNode), {"on": "worker", "for": "1m"})]
pub use recoup_model::faults::StopNode;
#[doc = field_example!(PauseFault, {"on": {"node": "worker-1"}, "for": "9s"}, "on", Target::Node(_))]
pub use recoup_model::faults::Target;
#[doc = step_example!(Unit(UnitFault), {"unit": "kubelet", "on": "worker", "for": "6s"})]
pub use recoup_model::faults::UnitFault;
#[doc = step_example!(Unready(Unready), {"on": "workloadNode", "for": "30s"})]
pub use recoup_model::faults::Unready;
#[doc = step_example!(Upgrade(Upgrade), {"graceful": true})]
pub use recoup_model::faults::Upgrade;
#[doc = field_example!(RequestsStep, {"of": "local", "view": "old"}, "view", Some(View::Old))]
pub use recoup_model::faults::View;
#[doc = step_example!(Wait(Wait), "10s")]
pub use recoup_model::faults::Wait;
#[doc = step_example!(WaitFor(WaitFor), {"milestone": "new leader", "within": "30s"})]
pub use recoup_model::faults::WaitFor;
#[doc = field_example!(RequestsStep, {"of": "local", "watches": "expired"}, "watches", Some(WatchFault::Expired))]
pub use recoup_model::faults::WatchFault;

pub use recoup_model::faults::{
    ANSWER_LIMIT, DEADLINE_GRACE, Evaluation, LONGEST_GRACE, counts, hook_events, is_automatic, is_custom,
    is_installed, rank,
};
