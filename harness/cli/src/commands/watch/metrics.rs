//! The Prometheus metrics of a watch. docs/reference/watch.md lists them.

use std::sync::Arc;

use anyhow::Result;
use prometheus::{Counter, CounterVec, GaugeVec, HistogramVec};
use recoup_model::{
    objective::{Objective, RoundOutcome, time_names, times},
    plan::Plan,
    result::{ExperimentResult, Measure, Verdict},
};

use super::{guard::Reason, state::State};
use crate::output::metrics::{Metrics, StreamMetrics};

/// Histogram buckets in seconds, which cover everything from a leader election to pod eviction.
const BUCKETS: [f64; 14] = [0.5, 1.0, 2.0, 3.0, 5.0, 10.0, 15.0, 20.0, 30.0, 45.0, 60.0, 120.0, 300.0, 600.0];

#[derive(Clone)]
pub struct WatchMetrics {
    pub streams: Arc<StreamMetrics>,
    pub lost_messages: Counter,
    rounds: CounterVec,
    milestones: HistogramVec,
    failing: GaugeVec,
    passed: GaugeVec,
    suspended: GaugeVec,
    target: GaugeVec,
    counted: GaugeVec,
    budget: GaugeVec,
}

impl WatchMetrics {
    /// Every series begins at zero, so that `increase` sees the first failure.
    pub fn new(plans: &[Plan]) -> Result<WatchMetrics> {
        let all = Metrics::default();
        let experiment = &["experiment"];
        let objective = &["objective"];
        let lost = all.counter(
            "recoup_webhook_failures_total",
            "Webhook messages that could not be delivered.",
            &[],
        )?;
        let metrics = WatchMetrics {
            lost_messages: lost.with_label_values::<&str>(&[]),
            rounds: all.counter(
                "recoup_rounds_total",
                "Rounds by their verdict.",
                &["experiment", "verdict"],
            )?,
            milestones: all.histogram(
                "recoup_milestone_seconds",
                "Time to reach a milestone, or the longest outage measured by a gap assertion.",
                &["experiment", "milestone"],
                &BUCKETS,
            )?,
            failing: all.gauge(
                "recoup_failing",
                "1 if the experiment failed and has not passed since.",
                experiment,
            )?,
            passed: all.gauge(
                "recoup_last_success_timestamp_seconds",
                "Unix time at which the experiment last passed; 0 if it never passed.",
                experiment,
            )?,
            suspended: all.gauge(
                "recoup_suspended",
                "1 while fault injection is suspended for this reason.",
                &["reason"],
            )?,
            target: all.gauge(
                "recoup_objective_target_ratio",
                "The share of rounds that must be good.",
                objective,
            )?,
            counted: all.gauge(
                "recoup_objective_rounds",
                "Rounds in the objective's rolling window.",
                &["objective", "outcome"],
            )?,
            budget: all.gauge(
                "recoup_error_budget_remaining_ratio",
                "Remaining error budget: 1 without bad rounds, negative if the objective is missed.",
                objective,
            )?,
            streams: Arc::new(StreamMetrics::new(all)?),
        };
        for plan in plans {
            RoundOutcome::COUNTED
                .iter()
                .for_each(|ending| drop(metrics.rounds.with_label_values(&[&*plan.id, ending.label()])));
            time_names(plan)
                .iter()
                .for_each(|name| drop(metrics.milestones.with_label_values(&[&plan.id, name])));
        }
        metrics.suspend(None);
        Ok(metrics)
    }

    pub fn count(&self, ending: RoundOutcome, result: &ExperimentResult) {
        self.rounds.with_label_values(&[&*result.id, ending.label()]).inc();
        for (name, measure) in
            times(result).filter(|_| matches!(result.verdict, Verdict::Pass | Verdict::Fail))
        {
            let seconds = match measure {
                Measure::Measured { value: time, .. } | Measure::Censored { more_than: time } => {
                    time.0.as_secs_f64()
                }
                Measure::NotSeen { .. } => 0.0,
                Measure::Unknown => continue,
            };
            self.milestones.with_label_values(&[&*result.id, name]).observe(seconds);
        }
    }

    pub fn suspend(&self, now: Option<Reason>) {
        for (reason, label) in Reason::LABELS {
            self.suspended.with_label_values(&[label]).set(f64::from(now == Some(reason)));
        }
    }

    pub fn show(&self, state: &State, plans: &[Plan], objectives: &[Objective], now: u64) {
        for Plan { id, .. } in plans {
            let latest = state.experiments.get(id).copied().unwrap_or_default();
            self.failing.with_label_values(&[id]).set(f64::from(latest.failing));
            self.passed.with_label_values(&[id]).set(latest.passed as f64);
        }
        for objective in objectives {
            let name = objective.to_string();
            let standing = state.standing(objective, now);
            self.target.with_label_values(&[&name]).set(objective.target());
            self.budget.with_label_values(&[&name]).set(standing.budget_left());
            for (outcome, rounds) in [("good", standing.good), ("bad", standing.bad)] {
                self.counted.with_label_values(&[&*name, outcome]).set(f64::from(rounds));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        cluster::observation::Observation,
        plan::builtin::builtin,
        probes::{Rate, Stream},
    };

    use super::*;

    #[test]
    fn dashboard_alerts_and_manual_name_only_metrics_that_are_served() {
        let plans = builtin().unwrap();
        let metrics = WatchMetrics::new(&plans).unwrap();
        metrics.streams.begin(&[Stream::new(Observation::Converge, Rate::default())]);
        metrics.show(&State::default(), &plans, &["99% over 1h".parse().unwrap()], 0);
        let served = metrics.streams.text();
        let users = [
            include_str!("../../../../../docs/reference/grafana.json"),
            include_str!("../../../../../docs/reference/alerts.yaml"),
            include_str!("../../../../../docs/reference/watch.md"),
        ];
        for text in users {
            let end = |c: char| !c.is_ascii_lowercase() && c != '_';
            let asked: Vec<&str> =
                text.split("recoup_").skip(1).filter_map(|rest| rest.split(end).next()).collect();
            assert!(asked.len() >= 6, "{asked:?}");
            for name in asked {
                assert!(
                    [' ', '{'].iter().any(|next| served.contains(&format!("recoup_{name}{next}"))),
                    "{name}"
                );
            }
        }
    }
}
