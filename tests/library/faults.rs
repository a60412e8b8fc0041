//! The async API, on the simulation.

use std::{fs, future::pending, thread, time::Duration};

use recoup::{Cluster, Error, Experiment, ExperimentResult, Reaper, Verdict};
use recoup_engine::reader::read_run;
use tokio::runtime::{Builder, Runtime};

use crate::named;

pub const TESTS: &[(&str, fn())] = named![
    a_fault_ends_when_the_test_undoes_it_or_after_its_time,
    a_panic_undoes_the_fault,
    the_shutdown_of_a_runtime_undoes_the_fault,
    the_cluster_is_usable_after_a_dropped_fault,
    a_fault_that_was_over_or_never_began_is_an_error,
    an_undo_ends_a_long_fault_beside_one_that_is_over,
    steps_after_an_expired_wait_are_not_injected,
];

/// A simulated run starts no reaper.
const REAPER: Reaper = Reaper::of_test("none");
const FOR: Duration = Duration::from_secs(40);

fn outage() -> Experiment {
    Experiment::new()
        .step("staticPod: {pod: kube-apiserver, on: controlPlanes, for: 40s}")
        .milestone("{name: back, when: {stable: api/write/lb/reused}, since: undo, within: 2m}")
        .spec("observe: 3m\nexpects: [leaseMoves: any, containerRestarts: {on: any}]")
}

fn runtime() -> Runtime {
    Builder::new_current_thread().build().unwrap()
}

/// The experiments of the only run, which has ended.
fn recorded() -> Vec<ExperimentResult> {
    let run = fs::read_dir("recoup-runs").unwrap().next().unwrap().unwrap().path();
    assert!(run.join("report.html").exists());
    read_run(&run, false).unwrap().recorded.experiments
}

/// The time from the injection to the undo.
fn lasted(result: &ExperimentResult) -> Duration {
    result.faults[0].to.unwrap().since(result.faults[0].from)
}

fn check_aborted(result: &ExperimentResult) {
    assert!(result.verdict == Verdict::Inconclusive && lasted(result) < FOR / 2, "{result:?}");
}

fn a_fault_ends_when_the_test_undoes_it_or_after_its_time() {
    runtime().block_on(async {
        let mut cluster = Cluster::get("ha", REAPER).await.unwrap();
        assert!(cluster.client().is_err_and(|error| error.to_string().contains("simulated")));
        let early = cluster.inject(outage()).await.unwrap().undo().await.unwrap();
        assert!(lasted(early.result()) < FOR / 2, "{early}");
        let full_length = cluster.inject(outage()).await.unwrap().wait().await.unwrap().passed().unwrap();
        assert!(lasted(full_length.result()) > FOR.mul_f64(0.9), "{full_length}");
        assert!(full_length.milestone("back").unwrap() > Duration::from_secs(1));
        assert!(full_length.milestone("bak").unwrap_err().to_string().contains("[\"back\"]"));
        let tight = outage().assertion("gap: {of: api/write/lb/reused, max: 1s}");
        let failed = cluster.inject(tight).await.unwrap().wait().await.unwrap();
        assert!(failed.verdict() == Verdict::Fail && failed.passed().is_err());
        cluster.close().await.unwrap();
    });
    assert_eq!(recorded().len(), 3);
}

fn a_panic_undoes_the_fault() {
    let test = thread::spawn(|| {
        runtime().block_on(async {
            let mut cluster = Cluster::get("ha", REAPER).await.unwrap();
            let _fault = cluster.inject(outage()).await.unwrap();
            panic!("an assertion of the user");
        })
    });
    assert!(test.join().is_err());
    check_aborted(&recorded()[0]);
}

fn the_shutdown_of_a_runtime_undoes_the_fault() {
    let (runtime, (tell, injected)) = (runtime(), tokio::sync::oneshot::channel());
    runtime.spawn(async move {
        let mut cluster = Cluster::get("ha", REAPER).await.unwrap();
        let _fault = cluster.inject(outage()).await.unwrap();
        tell.send(()).unwrap();
        pending::<()>().await;
    });
    runtime.block_on(injected).unwrap();
    drop(runtime);
    check_aborted(&recorded()[0]);
}

fn the_cluster_is_usable_after_a_dropped_fault() {
    runtime().block_on(async {
        let mut cluster = Cluster::get("ha", REAPER).await.unwrap();
        drop(cluster.inject(outage()).await.unwrap());
        let outcome = cluster.inject("pause: {on: worker, for: 5s}").await.unwrap().wait().await.unwrap();
        assert_eq!(outcome.verdict(), Verdict::Pass, "{outcome}");
    });
    check_aborted(&recorded()[0]);
}

fn a_fault_that_was_over_or_never_began_is_an_error() {
    runtime().block_on(async {
        let mut cluster = Cluster::get("ha", REAPER).await.unwrap();
        assert!(matches!(cluster.inject("pase: {}").await, Err(Error::Invalid(_))));
        assert!(matches!(
            cluster.inject("fillEtcd: {on: controlPlane, for: 10s}").await,
            Err(Error::Skipped(_))
        ));
        // The second step finds no process.
        let twice = Experiment::from("staticPod: {pod: kube-scheduler, on: controlPlanes, for: 1m}")
            .step("signal: {process: kube-scheduler, on: controlPlane, signal: KILL}");
        let rejected = cluster.inject(twice).await.err();
        assert!(matches!(rejected, Some(Error::NotInjected(_))), "{rejected:?}");
        let over = Experiment::from("pause: {on: worker, for: 2s}").step("wait: 10s");
        let expired = cluster.inject(over).await.unwrap().undo().await;
        assert!(matches!(expired, Err(Error::Expired(_))), "{expired:?}");
    });
}

fn an_undo_ends_a_long_fault_beside_one_that_is_over() {
    runtime().block_on(async {
        let mut cluster = Cluster::get("ha", REAPER).await.unwrap();
        let both = outage().step("pause: {on: worker, for: 1s}").step("wait: 5s");
        let undone = cluster.inject(both).await.unwrap().undo().await;
        assert!(matches!(&undone, Err(Error::Expired(one)) if lasted(one.result()) < FOR / 2), "{undone:?}");
    });
}

fn steps_after_an_expired_wait_are_not_injected() {
    runtime().block_on(async {
        let mut cluster = Cluster::get("ha", REAPER).await.unwrap();
        let waits = outage()
            .milestone("{name: elected, when: newLeader, within: 2s}")
            .step("waitFor: {milestone: elected, within: 2s}")
            .step("pause: {on: worker, for: 5s}");
        let rejected = cluster.inject(waits).await.err();
        assert!(matches!(rejected, Some(Error::NotInjected(_))), "{rejected:?}");
    });
}
