//! Measurements on the simulation lie within the predicted intervals for any seed.

use recoup_model::{
    result::{ExperimentResult, Measure, RunResult},
    suite::Within,
};
use recoup_tests::offline::{TestEnvironment, plans, thoroughness};

use crate::experiments::{AREAS, first_run, run};

/// Asserts that all milestones with a predicted budget match their prediction. Returns how many were measured.
fn held(result: &ExperimentResult) -> usize {
    let mut seen = 0;
    for interval in &result.milestones {
        if interval.milestone.within != Some(Within::Predicted) {
            continue;
        }
        let name = format!("{}: {}", result.id, interval.milestone.name);
        let prediction = interval.prediction.as_ref().unwrap_or_else(|| panic!("{name} is not predicted"));
        match interval.measure {
            Measure::Measured { low, high, .. } => {
                assert!(
                    high >= prediction.low && low <= prediction.high,
                    "{name}: {} is not in {} to {}: {:#?}",
                    interval.measure,
                    prediction.low,
                    prediction.high,
                    prediction.arithmetic
                );
                seen += 1;
            }
            Measure::NotSeen { resolution } => {
                assert!(
                    resolution >= prediction.low,
                    "{name}: nothing failed, sooner than {}",
                    prediction.low
                );
            }
            Measure::Censored { .. } | Measure::Unknown => panic!("{name}: {}", interval.measure),
        }
    }
    seen
}

/// One seed by default: see [`thoroughness`].
#[test]
fn every_measured_milestone_lies_in_its_predicted_interval() {
    let count = |run: &RunResult| run.experiments.iter().map(held).sum::<usize>();
    for seed in 1..=u64::from(thoroughness()) {
        let in_area = |area: &&str| match seed {
            1 => count(&first_run(area).0),
            _ => count(&run(area, seed).0),
        };
        let seen: usize = AREAS.iter().map(in_area).sum();
        assert!(seen > 40, "seed {seed}: only {seen} milestones were measured");
    }
}

#[tokio::test(start_paused = true)]
async fn short_leases_give_short_predictions_and_matching_measurements() {
    let mut plans = plans(&["scheduler/lease-expiry/kill", "controller-manager/lease-expiry/kill"]).unwrap();
    for plan in &mut plans {
        plan.profile = "ha-short-lease".into();
    }
    let ran = TestEnvironment::new().unwrap().run(&plans, 1).await.unwrap();
    for result in &ran.run.experiments {
        let holder =
            result.milestones.iter().find(|i| i.milestone.name == "new holder").expect("a milestone");
        let prediction = holder.prediction.as_ref().expect("a prediction");
        assert!(
            prediction.low.0.as_secs_f64() >= 4.0 && prediction.high.0.as_secs_f64() < 13.0,
            "{prediction:?}"
        );
        assert!(held(result) > 0);
    }
}
