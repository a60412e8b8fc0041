//! What the users of a cluster's applications would have noticed.

use recoup_model::{
    cluster::{discovery::Placement, topology::Fingerprint},
    humanize,
    result::{
        ExperimentResult, RunResult,
        availability::{Availability, LossType, Row},
        coverage::{Coverage, OutagePhase, RequestLoss, WorkloadOutage},
    },
    time::Span,
};

use super::names;
use crate::text::sentence;

/// One outage in words.
pub(super) struct Notice {
    /// Whether the outage has failed the run.
    pub failed: bool,
    pub text: String,
    pub duration: Span,
}

/// The coverage of each experiment of a row.
pub(crate) fn covered<'r>(
    run: &'r RunResult,
    found: &'r Availability,
) -> impl Iterator<Item = (&'r Row, &'r Coverage)> {
    run.coverage.iter().filter_map(|coverage| {
        let is_of_another = |cluster: &Fingerprint| {
            cluster.instance == coverage.instance
                && (&cluster.cluster, &cluster.kubernetes) != (&found.cluster, &found.kubernetes)
        };
        Some((
            found.row_of(&coverage.experiment).filter(|_| !run.clusters.iter().any(is_of_another))?,
            coverage,
        ))
    })
}

/// The outages in the order of the experiments.
pub(super) fn notices(run: &RunResult, found: &Availability) -> Vec<Notice> {
    let mut all: Vec<Notice> = Vec::new();
    for (row, Coverage { experiment, workloads, requests, .. }) in covered(run, found) {
        // A host without idle CPU time makes pods unready, so their outages say nothing about the cluster.
        if run
            .experiments
            .iter()
            .rfind(|result| result.id == *experiment)
            .is_some_and(ExperimentResult::blames_host)
        {
            continue;
        }
        let when = |phase: OutagePhase| names::when(found, experiment, phase);
        // The row of the worker has the outages that a reboot causes.
        let is_repeated: bool = row.loss.r#type == LossType::Overlap;
        for outage in workloads.iter().filter(|outage| !is_repeated || outage.failed || !outage.recovered) {
            all.push(Notice {
                failed: outage.failed,
                text: describe(outage, when),
                duration: outage.duration,
            });
        }
        let is_implied = |loss: &RequestLoss| {
            let overlaps = |outage: &WorkloadOutage| {
                !outage.duration.0.is_zero() && loss.from <= outage.from.plus(outage.duration.0)
            };
            workloads.iter().any(|outage| {
                outage.object == loss.workload && overlaps(outage) && (outage.failed || !loss.failed)
            })
        };
        for loss in requests.iter().filter(|loss| (!is_repeated || loss.failed) && !is_implied(loss)) {
            all.push(Notice {
                failed: loss.failed,
                text: Vec::from_iter(
                    [format!("{loss} {}.", when(loss.phase))].into_iter().chain(loss.forecast.clone()),
                )
                .join(" "),
                duration: loss.duration,
            });
        }
    }
    all
}

fn describe(outage: &WorkloadOutage, when: impl Fn(OutagePhase) -> String) -> String {
    let WorkloadOutage { object, duration, missing, placement, .. } = outage;
    let why: Option<String> = outage.why.as_deref().map(sentence);
    let parts: [Option<String>; 3] = if duration.0.is_zero() {
        let lost: String = if *missing > 0 {
            format!("never got back {}", humanize::count(*missing, "replica"))
        } else {
            "got its replicas back too late".to_owned()
        };
        [Some(format!("{object} {lost} {}.", when(OutagePhase::AfterUndo))), why, None]
    } else {
        let end: &str = if outage.recovered { "" } else { ", and did not recover" };
        let cause: String =
            if outage.forecast.is_some() { String::new() } else { format!(", because {placement}") };
        let what: &str =
            if *placement == Placement::PerNode { "was partly down" } else { "had no ready pod" };
        let first = format!(
            "{object} {what} for {:.0} s {}{cause}{end}.",
            duration.0.as_secs_f64(),
            when(OutagePhase::DuringFault)
        );
        // The pods of a workload that recovers by itself are only starting.
        [
            Some(first),
            outage.forecast.clone(),
            why.filter(|_| !outage.recovered || outage.failed && outage.forecast.is_none()),
        ]
    };
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}
