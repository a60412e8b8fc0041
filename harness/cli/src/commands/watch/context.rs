//! The state that the rounds of a watch share, and the accounting for each round.

use std::{collections::BTreeSet, path::Path};

use anyhow::Result;
use jiff::Timestamp;
use recoup_clusters::Cluster;
use recoup_engine::{Settings, signals::Signals};
use recoup_model::{
    cluster::topology::ProviderKind,
    objective::RoundOutcome,
    plan::Plan,
    random::{SplitMix64, mixed},
    result::ExperimentResult,
};
use recoup_report::summarize;
use recoup_runner::{Prepared, Runner};
use serde_json::json;
use tokio::time::Instant;

use super::{
    guard::Guards,
    metrics::WatchMetrics,
    state::{State, Store},
    summary::{Status, Tally, say},
    webhook::Webhook,
};
use crate::args::watch::Args;

/// A watch in progress.
pub struct Watch<'a> {
    pub args: &'a Args,
    pub plans: Vec<Plan>,
    /// The same plans, ready to run.
    pub prepared: Vec<Prepared>,
    pub runner: &'a Runner,
    pub settings: &'a Settings,
    pub kind: ProviderKind,
    pub signals: Signals,
    pub guards: Guards,
    pub metrics: WatchMetrics,
    pub status: Status,
    pub store: Store,
    pub state: State,
    /// The clusters that the watch has connected to.
    pub used: BTreeSet<String>,
    /// The provider and the cluster names, if recoup creates the clusters. An existing cluster is identified
    /// only after connecting to it.
    pub own_clusters: Option<String>,
    pub webhook: Option<Webhook>,
    pub tally: Tally,
    pub started: (Timestamp, Instant),
}

impl Watch<'_> {
    /// The time of day. In the simulation, it passes as fast as the cluster's time.
    pub fn now(&self) -> Timestamp {
        let (began, instant) = self.started;
        if self.kind.simulated() {
            began.saturating_add(instant.elapsed()).unwrap_or(began)
        } else {
            Timestamp::now()
        }
    }

    pub fn seconds(&self) -> u64 {
        self.now().as_second().unsigned_abs()
    }

    /// The random number generator for the current round.
    fn draws(&self) -> SplitMix64 {
        SplitMix64(mixed(self.settings.seed) ^ self.state.turn)
    }

    pub fn next_plan(&self) -> Prepared {
        let number = if self.args.random { mixed(self.draws().draw()) } else { self.state.turn };
        self.prepared[(number % self.plans.len() as u64) as usize].clone()
    }

    /// Counts a round, prints its result, and schedules the next round.
    pub async fn count(
        &mut self,
        ending: RoundOutcome,
        result: &ExperimentResult,
        dir: &Path,
        cluster: &dyn Cluster,
    ) -> Result<()> {
        let now = self.seconds();
        let interval = self.args.interval;
        self.state.next = now + self.draws().between(interval.min.0, interval.max.0).as_secs();
        // Advance even if the round did not start, so that an experiment that can never start does not block
        // the others.
        self.state.turn += 1;
        if ending != RoundOutcome::Unstarted {
            let has_changed = self.state.count(ending, result, &self.args.objective, now);
            self.tally.add(ending, result);
            for objective in &self.args.objective {
                self.tally.follow(objective, self.state.standing(objective, now), now);
            }
            self.metrics.count(ending, result);
            self.announce(ending, result, dir, has_changed.then_some(&cluster.fingerprint().cluster));
        }
        self.metrics.show(&self.state, &self.plans, &self.args.objective, now);
        self.store.save(&self.state)?;
        if let Err(error) = self.store.share(&self.state, cluster).await {
            say(&format!(
                "warning: cannot update the --state ConfigMap; retrying after the next round: {error}"
            ));
        }
        Ok(())
    }

    /// Prints the result of a round. If the experiment changed between pass and fail, `changed` is the
    /// cluster's name, and the webhook is notified.
    fn announce(
        &self,
        ending: RoundOutcome,
        result: &ExperimentResult,
        dir: &Path,
        changed: Option<&String>,
    ) {
        let simulated = if result.simulated { " (SIMULATED)" } else { "" };
        let line =
            format!("{}{simulated}  {}: {}", ending.label().to_uppercase(), result.id, summarize(result));
        let report = dir.join("report.html");
        say(&if ending == RoundOutcome::Pass {
            line.clone()
        } else {
            format!("{line} ({})", report.display())
        });
        for objective in self.args.objective.iter().filter(|one| one.is_met_by(ending, result) == Some(false))
        {
            say(&format!("objective {objective}: {}", self.state.standing(objective, self.seconds())));
        }
        if let Some((webhook, cluster)) = self.webhook.as_ref().zip(changed) {
            webhook.send(json!({
                "text": format!("recoup on {cluster}: {line}"), "cluster": cluster, "experiment": result.id,
                "verdict": result.verdict, "reasons": result.reason_texts(), "simulated": result.simulated,
                "time": self.now().to_string(), "report": report,
            }));
        }
    }
}
