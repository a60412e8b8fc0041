//! Every built-in experiment runs on the simulation and passes.

use std::{fs, sync::OnceLock};

use recoup_engine::{EVENTS, runtime::virtual_time};
use recoup_model::{
    faults::Step,
    result::{Measure, RunResult, Verdict},
};
use recoup_tests::offline::{TestEnvironment, plans};

/// Runs the experiments of an area. Also returns the size of the record, in bytes.
pub fn run(area: &str, seed: u64) -> (RunResult, u64) {
    let running = async {
        let environment = TestEnvironment::new().unwrap();
        let ran = environment.run(&plans(&[area]).unwrap(), seed).await.unwrap();
        (ran.run, fs::metadata(ran.dir.join(EVENTS)).unwrap().len())
    };
    virtual_time().unwrap().block_on(running)
}

/// The run of an area with seed 1, which all tests in this binary share.
pub fn first_run(area: &str) -> &'static (RunResult, u64) {
    static RUNS: [OnceLock<(RunResult, u64)>; AREAS.len()] = [const { OnceLock::new() }; AREAS.len()];
    let number = AREAS.iter().position(|known| *known == area).unwrap();
    RUNS[number].get_or_init(|| run(area, 1))
}

/// The results of the experiments whose ids have one of these prefixes, from the first runs of their areas.
pub fn results(prefixes: &[&str]) -> RunResult {
    let is_needed = |area: &&&str| prefixes.iter().any(|prefix| prefix.starts_with(**area));
    let runs: Vec<&RunResult> = AREAS.iter().filter(is_needed).map(|area| &first_run(area).0).collect();
    let is_selected = |id: &str| prefixes.iter().any(|prefix| id.starts_with(prefix));
    let all = runs.iter().flat_map(|run| &run.experiments);
    let experiments = all.filter(|result| is_selected(&result.id)).cloned().collect();
    RunResult { experiments, ..runs[0].clone() }
}

fn all_pass(area: &str) {
    let plans = plans(&[area]).unwrap();
    let (run, _) = first_run(area);
    assert_eq!(run.experiments.len(), plans.len());
    assert!(run.simulated && !run.incomplete);
    for (result, plan) in run.experiments.iter().zip(&plans) {
        assert!(result.simulated, "{} does not say SIMULATED", result.id);
        assert_eq!(result.verdict, Verdict::Pass, "{}: {:#?}", result.id, result.reason_texts());
        assert_eq!(result.faults.is_empty(), !plan.steps.iter().any(Step::is_fault), "{}", result.id);
        assert!(
            result.faults.iter().all(|fault| fault.evidence.iter().any(|(_, held, _)| *held)),
            "{}",
            result.id
        );
    }
}

#[test]
fn a_pod_of_another_service_responds_at_the_address_of_a_deleted_one() {
    let run = results(&["kube-proxy/down/address-reused"]);
    let last = run.experiments[0].milestones.last().unwrap();
    assert!(matches!(last.measure, Measure::Measured { .. }), "{last:?}");
}

macro_rules! areas {
    ($($test:ident: $area:literal),* $(,)?) => {
        /// The id prefixes of all areas.
        pub const AREAS: &[&str] = &[$($area),*];

        $(#[test]
        fn $test() {
            all_pass($area);
        })*

        #[test]
        fn every_area_is_tested() {
            for plan in plans(&[""]).unwrap() {
                assert!(AREAS.iter().any(|area| plan.id.starts_with(area)), "{} is not run here", plan.id);
            }
        }
    };
}

areas! {
    etcd: "etcd/",
    apiserver: "apiserver/",
    controller_manager: "controller-manager/",
    scheduler: "scheduler/",
    kubelet: "kubelet/",
    kube_proxy: "kube-proxy/",
    node: "node/",
    runtime: "runtime/",
    workload: "workload/",
    cni: "cni/",
    slo: "slo/",
}
