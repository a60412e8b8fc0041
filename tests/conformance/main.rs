//! Conformance tests for all providers. They always run against the simulation, and against a real cluster if
//! `RECOUP_CLUSTER=kind` (`RECOUP_PROFILE` defaults to `single`; `RECOUP_ADOPT` or `RECOUP_NAME` names the cluster).

mod actions;
mod invariants;
mod leftovers;
mod limits;
mod load;
mod observations;
mod slow;

use std::{env, fmt::Display, panic, process::ExitCode, sync::Arc, time::Duration};

use libtest_mimic::{Arguments, Trial};
use recoup_clusters::{Cluster, ClusterRequest, Provider, select::provider, sim::SimProvider};
use recoup_engine::runtime;
use recoup_model::{
    action::{NodeAction, Signal},
    cluster::topology::ProviderKind,
    suite::WorkloadSpec,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interception},
    test_requiring,
};
use tokio::time::{Instant, sleep};

tokio::task_local! {
    /// Set while the checks run against a provider that is broken on purpose. It silences their progress and
    /// their expected panic, because libtest-mimic does not capture output.
    static FAILURE_EXPECTED: ();
}

fn main() -> ExitCode {
    let default_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if !is_failure_expected() {
            default_hook(info);
        }
    }));
    let arguments = Arguments::from_args();
    let uses_kind = env::var("RECOUP_CLUSTER").as_deref() == Ok("kind");
    let profile = env::var("RECOUP_PROFILE").unwrap_or_else(|_| "single".into());
    let tests = vec![
        simulated("the_simulation_with_one_control_plane_node", || the_simulation_conforms("single")),
        simulated("the_simulation_with_three_control_plane_nodes", || the_simulation_conforms("ha")),
        simulated("a_provider_that_lies_does_not_conform", a_provider_that_lies_does_not_conform),
        test_requiring(
            &arguments,
            "a_real_cluster_conforms",
            uses_kind.then_some(profile),
            "needs a real cluster: set RECOUP_CLUSTER=kind",
            a_real_cluster_conforms,
        ),
    ];
    libtest_mimic::run(&arguments, tests).exit_code()
}

/// A test that runs under tokio's paused clock.
fn simulated<F: Future<Output = ()>>(name: &str, test: impl FnOnce() -> F + Send + 'static) -> Trial {
    Trial::test(name, move || {
        runtime::of(ProviderKind::Sim)?.block_on(test());
        Ok(())
    })
}

fn is_failure_expected() -> bool {
    FAILURE_EXPECTED.try_with(|()| ()).is_ok()
}

/// Prints progress, or the reason why a check is skipped.
fn note<T: Display>(message: T) {
    if !is_failure_expected() {
        eprintln!("{message}");
    }
}

/// Runs all conformance checks. The cluster must be healthy before and after.
async fn conforms(provider: &Arc<dyn Provider>, requested: &ClusterRequest) {
    provider.usable(requested).await.unwrap();
    let progress = note::<String>;
    let (cluster, made) = provider.obtain(requested, &progress).await.unwrap();
    let fingerprint = cluster.fingerprint().clone();
    assert_eq!((fingerprint.provider, &fingerprint.cluster), (provider.kind(), &requested.name));
    assert!(provider.list().await.unwrap().iter().any(|listed| listed.name == requested.name));
    assert!(provider.nodes("no-such-cluster").await.is_err());
    if !requested.adopt {
        let (again, made) = provider.obtain(requested, &progress).await.unwrap();
        assert!(!made, "a second obtain made another cluster");
        assert_eq!(again.fingerprint().nodes, fingerprint.nodes);
    }
    healthy(&*cluster).await;
    let fixture = cluster.fixture(&WorkloadSpec::default()).await.unwrap();
    observations::every_probe_succeeds(&*cluster, &fixture).await;
    observations::members_are_listed(&*cluster).await;
    observations::writes_are_read_back(&*cluster).await;
    observations::unknown_nodes_are_observer_errors(&*cluster).await;
    invariants::watchers_report_every_write(&*cluster).await;
    invariants::node_leases_are_renewed(&*cluster).await;
    invariants::audited_writes_name_the_lease_holder(&*cluster).await;
    load::every_verb_succeeds_and_leaves_no_objects(&*cluster).await;
    invariants::a_watcher_survives_its_server(&*cluster, &*cluster).await;
    actions::check_actions_and_undos(provider, cluster.clone()).await;
    healthy(&*cluster).await;
    assert!(cluster.remove_own_objects().await.is_empty(), "what was put into it can be removed");
    if made && env::var("RECOUP_KEEP").as_deref() != Ok("1") {
        provider.delete(&requested.name, &progress).await.unwrap();
        assert!(!provider.list().await.unwrap().iter().any(|listed| listed.name == requested.name));
        assert!(provider.nodes(&requested.name).await.is_err());
    }
}

/// Waits until the cluster is healthy.
async fn healthy(cluster: &dyn Cluster) {
    let deadline = Instant::now() + Duration::from_secs(180);
    loop {
        let problems = cluster.health().await;
        if problems.is_empty() {
            return;
        }
        assert!(Instant::now() < deadline, "{problems:?}");
        sleep(Duration::from_secs(1)).await;
    }
}

/// Longer than the kubelet's maximum restart back-off of 5 min, which can apply because schedulers and
/// controller-managers exit by themselves on a busy host.
/// See <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>.
const WAIT_TIMEOUT: Duration = Duration::from_secs(330);

/// Polls until `seen` returns true.
async fn until<T, F: Future<Output = T>>(
    what: &str,
    mut poll: impl FnMut() -> F,
    seen: impl Fn(&T) -> bool,
) -> T
where
    T: std::fmt::Debug,
{
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let found = poll().await;
        if seen(&found) {
            return found;
        }
        assert!(Instant::now() < deadline, "waited for {what}, last seen: {found:?}");
        sleep(Duration::from_millis(200)).await;
    }
}

fn requested(profile: &str) -> ClusterRequest {
    let read = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    let adopt = read("RECOUP_ADOPT");
    ClusterRequest {
        adopt: adopt.is_some(),
        version: read("RECOUP_KUBERNETES"),
        seed: 1,
        ..ClusterRequest::new(profile, adopt.or_else(|| read("RECOUP_NAME"))).unwrap()
    }
}

async fn the_simulation_conforms(profile: &'static str) {
    conforms(&provider(ProviderKind::Sim), &ClusterRequest { adopt: false, ..requested(profile) }).await;
}

type Lie = fn(&NodeAction) -> bool;

/// The checks must detect each action that is reported as successful but was skipped.
async fn a_provider_that_lies_does_not_conform() {
    let lies: [(&str, Lie); 22] = [
        ("signal", |action| matches!(action, NodeAction::Signal { signal: Signal::Kill, .. })),
        ("SIGCONT", |action| matches!(action, NodeAction::Signal { signal: Signal::Cont, .. })),
        ("hold", |action| matches!(action, NodeAction::StaticPodHold { .. })),
        ("restore", |action| matches!(action, NodeAction::StaticPodRestore { .. })),
        ("held container", |action| matches!(action, NodeAction::ContainerHold { .. })),
        ("container's release", |action| matches!(action, NodeAction::ContainerRelease { .. })),
        ("unit stop", |action| matches!(action, NodeAction::UnitStop { .. })),
        ("unit start", |action| matches!(action, NodeAction::UnitStart { .. })),
        ("pause", |action| matches!(action, NodeAction::Pause)),
        ("unpause", |action| matches!(action, NodeAction::Unpause)),
        ("drop", |action| matches!(action, NodeAction::DropAdd { .. })),
        ("disconnection", |action| matches!(action, NodeAction::Disconnect { .. })),
        ("drop rule's removal", |action| matches!(action, NodeAction::DropRemove { .. })),
        ("unit restart", |action| matches!(action, NodeAction::UnitRestart { .. })),
        ("override", |action| matches!(action, NodeAction::UnitOverride { .. })),
        ("override's removal", |action| matches!(action, NodeAction::UnitOverrideRemove { .. })),
        ("change of flags", |action| matches!(action, NodeAction::ManifestArgs { .. })),
        ("restoration of flags", |action| matches!(action, NodeAction::ManifestRestore { .. })),
        ("deadline", |action| matches!(action, NodeAction::DeadlineSet { .. })),
        ("deadline's removal", |action| matches!(action, NodeAction::DeadlineClear { .. })),
        ("snapshot", |action| matches!(action, NodeAction::Snapshot)),
        ("check of flags", |action| matches!(action, NodeAction::RunsWith { .. })),
    ];
    // An honest provider must pass first, or an unrelated failure would look like a detection.
    let honest: Arc<dyn Provider> =
        FaultyProvider::new(&Arc::new(SimProvider::default()), |_| Interception::None);
    conforms(&honest, &ClusterRequest { adopt: false, ..requested("single") }).await;
    for (name, lie) in lies {
        let intercept =
            move |action: &NodeAction| if lie(action) { Interception::Swallow } else { Interception::None };
        let provider: Arc<dyn Provider> = FaultyProvider::new(&Arc::new(SimProvider::default()), intercept);
        let requested = ClusterRequest { adopt: false, ..requested("single") };
        let checks = async move { conforms(&provider, &requested).await };
        let body = tokio::spawn(FAILURE_EXPECTED.scope((), checks));
        assert!(body.await.is_err_and(|error| error.is_panic()), "a skipped {name} was not detected");
    }
}

fn a_real_cluster_conforms(profile: String) {
    let checks = async { conforms(&provider(ProviderKind::Kind), &requested(&profile)).await };
    runtime::real_time().unwrap().block_on(checks);
}
