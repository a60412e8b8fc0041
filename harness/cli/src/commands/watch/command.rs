//! The main loop of `recoup watch`.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use anyhow::{Result, bail};
use jiff::Timestamp;
use recoup_clusters::{ClusterError, Holder, Provider, ownership::Role};
use recoup_engine::{Settings, SharedSetup, heal, runtime, undo_log};
use recoup_model::{objective::RoundOutcome, plan::Plan, remedy::Remedy, result::Verdict};
use recoup_runner::Prepared;
use tokio::time::{Instant, sleep};

use super::{
    context::Watch,
    deployment,
    guard::{self, Guards, Reason, Suspension},
    http,
    metrics::WatchMetrics,
    state::{State, Store},
    summary::{Status, say},
    webhook::Webhook,
};
use crate::{
    args::watch::Args,
    commands::launch,
    exit::{CliError, Exit},
    input::select::select,
    output::{metrics, print, terminal::terminal},
};

/// How often to poll whether a suspension is over, or another replica has run a round.
const POLL_PERIOD: Duration = Duration::from_secs(10);
/// With `--rounds`, the number of consecutive times that each experiment may fail to start.
const SETUP_ATTEMPTS: u64 = 3;

pub fn watch(args: &Args) -> Result<Exit> {
    let mut options = launch::options(&args.options.without_repeats()?)?;
    options.settings.shared = Some(SharedSetup::default());
    // The metrics server, the webhook and Prometheus queries need real time, even if the cluster is
    // simulated.
    let side = runtime::real_time()?;
    let guards = Guards::new(args, side.handle().clone())?;
    let webhook = args
        .webhook
        .as_deref()
        .filter(|url| !url.is_empty())
        .map(|url| http::url("--webhook", url))
        .transpose()?;
    let mut plans = select(&args.suites, false)?;
    check(args, &mut plans, &guards)?;
    check_objectives(args, &options.dry_run(plans.clone())?)?;
    let (runner, prepared) = launch::prepare(&args.options, options, plans)?;
    let plans = Prepared::plans(&prepared);
    let settings = &runner.options().settings;
    let kind = runner.selected().kind;
    if let Some(image) = &args.manifests {
        print(&side.block_on(deployment::manifests(args, &runner, image, &plans))?)?;
        return Ok(Exit::Passed);
    }
    let (store, mut state) = Store::open(&settings.runs, args.state.as_ref().filter(|_| !kind.simulated()))?;
    let names = plans.iter().map(|plan| Ok(settings.cluster_request(&plan.profile)?.name));
    let names = Vec::from_iter(names.collect::<Result<BTreeSet<String>>>()?).join(",");
    let own_clusters = (!settings.adopt).then(|| format!("{kind} {names}"));
    own_clusters.iter().for_each(|clusters| state.switch_cluster(clusters));
    let metrics = WatchMetrics::new(&plans)?;
    if let Some(listener) = side.block_on(metrics::listen(args.listen))? {
        side.spawn(Arc::clone(&metrics.streams).serve(listener));
    }
    let lost = metrics.lost_messages.clone();
    let webhook = webhook.map(|url| Webhook::start(url, side.handle(), move || lost.inc())).transpose()?;
    let (ended, webhook) = runner.block_on(say, async |signals| {
        let status = Status::new(metrics.clone());
        let started = (Timestamp::now(), Instant::now());
        let (used, tally) = Default::default();
        let mut watch = Watch {
            args,
            plans,
            prepared,
            runner: &runner,
            settings,
            kind,
            signals,
            guards,
            metrics,
            status,
            store,
            state,
            used,
            own_clusters,
            webhook,
            tally,
            started,
        };
        (watch.run().await, watch.webhook)
    })?;
    if let Some(webhook) = webhook {
        side.block_on(webhook.finish());
    }
    side.shutdown_background();
    ended
}

/// Rejects experiments that cannot be repeated, and adds the `--guard` streams to every plan.
fn check(args: &Args, plans: &mut [Plan], guards: &Guards) -> Result<()> {
    let reject = |message: String, help: &str| Err(CliError::new(Exit::Usage, message, help).into());
    if args.options.delete {
        return reject(
            "watch does not support --delete, because every round uses the same cluster".to_owned(),
            "delete the cluster afterwards",
        );
    }
    for plan in plans {
        if plan.gameday.is_some() {
            return reject(
                format!("{} is a game day, which cannot run unattended", plan.id),
                "remove it from the selection",
            );
        }
        if plan.lacks_release() {
            return reject(
                format!("{} upgrades the cluster, which cannot be repeated", plan.id),
                "remove it from the selection",
            );
        }
        for (name, stream) in &guards.streams {
            if stream.fails_at_first {
                return reject(
                    format!("the stream {name} of --guard has `failsAtFirst`"),
                    "remove `failsAtFirst`: a guard stream must succeed from the start",
                );
            }
            if plan.declared.insert(name.clone(), stream.clone()).is_some_and(|other| other != *stream) {
                return reject(
                    format!("{} and --guard have different streams named {name}", plan.id),
                    "rename one of them",
                );
            }
        }
    }
    Ok(())
}

fn check_objectives(args: &Args, plans: &[Plan]) -> Result<(), CliError> {
    args.objective.iter().try_for_each(|objective| {
        let message = format!("--objective '{objective}' applies to none of the rounds");
        objective.check(plans).map_err(|help| CliError::new(Exit::Usage, message, help.to_string()))
    })
}

impl Watch<'_> {
    /// Whether `--rounds` cannot be reached, because no experiment can start.
    fn is_stuck(&self) -> bool {
        self.args
            .rounds
            .is_some_and(|rounds| self.tally.unready >= rounds.min(SETUP_ATTEMPTS) * self.plans.len() as u64)
    }

    /// The remaining time, or `None` if the watch is over.
    fn time_left(&self) -> Option<Duration> {
        let has_failed = self.plans.iter().any(|plan| self.tally.of(&plan.id, RoundOutcome::Fail) > 0);
        let is_over = self.settings.cancel.is_cancelled()
            || self.args.rounds.is_some_and(|rounds| self.tally.total() >= rounds)
            || self.args.options.fail_fast && has_failed
            || self.is_stuck()
            || self.tally.are_all_skipped(&self.plans);
        let left =
            self.args.duration.map_or(Duration::MAX, |all| all.0.saturating_sub(self.started.1.elapsed()));
        (!is_over && !left.is_zero()).then_some(left)
    }

    async fn run(&mut self) -> Result<Exit> {
        let order = if self.args.random { "at random" } else { "in order" };
        let count = self.plans.len();
        let experiments = recoup_model::humanize::count(count, "experiment");
        say(&format!(
            "watching {experiments} {order}, every {}, seed {}",
            self.args.interval, self.settings.seed
        ));
        while self.time_left().is_some() {
            let pause =
                self.poll_once(&*self.runner.provider()).await?.min(self.time_left().unwrap_or_default());
            self.settings.cancel.run_until_cancelled(sleep(pause)).await;
        }
        let is_healed = self.clean_up(&*self.runner.provider()).await?;
        if self.own_clusters.is_none() && self.used.is_empty() && !self.store.is_shared() {
            // The watch never connected, so the stored rounds may belong to another cluster.
            self.state = State::default();
        }
        let objectives =
            self.args.objective.iter().map(|one| (one, self.state.standing(one, self.seconds())));
        let (mut text, mut verdict) =
            self.tally.conclude(&self.plans, &objectives.collect::<Vec<_>>(), self.seconds());
        if self.is_stuck() {
            text += "the watch stopped before reaching --rounds, because no experiment can start\n";
            verdict = verdict.max(Verdict::Inconclusive);
        }
        terminal().finish();
        print(&format!("{verdict}{}\n{text}", if self.kind.simulated() { " (SIMULATED)" } else { "" }))?;
        if !is_healed {
            let heal = self
                .args
                .options
                .disrupt
                .clone()
                .map_or(Remedy::Heal(Some(self.settings.runs.clone())), Remedy::HealContext);
            bail!(CliError::new(Exit::Unhealed, "some faults could not be undone", format!("run `{heal}`")));
        }
        Ok(Exit::of_verdict(verdict))
    }

    /// Runs the next round if it is due and allowed. Returns the time until the next poll.
    async fn poll_once(&mut self, provider: &dyn Provider) -> Result<Duration> {
        // The interval may have been longer before a restart, or the clock set back.
        self.state.next = self.state.next.min(self.seconds() + self.args.interval.max.0.as_secs());
        let cancel = self.settings.cancel.clone();
        let Some(tripped_guard) = cancel.run_until_cancelled(self.evaluate_guards(provider)).await else {
            return Ok(Duration::ZERO);
        };
        self.metrics.show(&self.state, &self.plans, &self.args.objective, self.seconds());
        let wait = Duration::from_secs(self.state.next.saturating_sub(self.seconds()));
        if !wait.is_zero() {
            return Ok(wait.min(POLL_PERIOD));
        }
        let suspension = match tripped_guard? {
            // A pause must not keep a fault in place.
            Some(tripped_guard) => self.heal(provider).await?.or(Some(tripped_guard)),
            None => self.round().await?,
        };
        let Some(suspension) = suspension.filter(|_| !cancel.is_cancelled()) else {
            return Ok(Duration::ZERO);
        };
        self.tally.unready += u64::from(suspension.reason == Reason::Unready);
        self.status.set(Some(suspension));
        Ok(POLL_PERIOD)
    }

    /// Reads the shared state and, if a round is due, evaluates the guards that need no lock. A guard that
    /// does not respond suspends the watch.
    async fn evaluate_guards(&mut self, provider: &dyn Provider) -> Result<Option<Suspension>> {
        let is_due = self.state.next <= self.seconds();
        let mut paused = None;
        if !self.kind.simulated() && (is_due || self.store.is_shared()) {
            match provider.objects(&self.settings.cluster_request(&self.next_plan().profile)?.name).await {
                Ok(api) => {
                    // The round reads the state again under the lock, and reports any error.
                    self.store.refresh(&mut self.state, &*api).await.ok();
                    paused = guard::pause(&*api).await.unwrap_or_else(Some);
                }
                // The round creates the cluster, or reports that it is missing.
                Err(ClusterError::NoSuchCluster(_)) => {}
                Err(error) => paused = Some(Reason::Unreachable.because(error)),
            }
        }
        match self.guards.hours(self.now()).or(paused) {
            None if self.state.next <= self.seconds() => Ok(self.guards.queries().await.unwrap_or_else(Some)),
            tripped_guard => Ok(tripped_guard),
        }
    }

    /// Undoes the faults that earlier rounds left in the undo logs. Returns a suspension if a fault remains.
    async fn heal(&self, provider: &dyn Provider) -> Result<Option<Suspension>> {
        let runs = &self.settings.runs;
        let found = undo_log::find(runs)?.unhealed;
        let open = found.iter().flat_map(|(_, undo_log)| undo_log.open_clusters());
        let clusters: BTreeSet<String> =
            open.filter(|(kind, _)| *kind == self.kind).map(|(_, name)| name).collect();
        drop(found);
        for cluster in clusters {
            let healing = async {
                let lock = heal::lock(provider, &cluster, &Holder::this_process(Role::Heal, runs)).await?;
                heal::heal_cluster(
                    runs,
                    provider,
                    &cluster,
                    lock.as_deref(),
                    self.settings.adopt,
                    heal::Own::Run(&self.application()),
                )
                .await
            };
            match healing.await {
                Ok(done) => done.iter().for_each(|line| say(line)),
                Err(error) => {
                    return Ok(Some(Reason::Undo.because(format!("a fault is not undone yet: {error}"))));
                }
            }
        }
        Ok(None)
    }

    /// Undoes remaining faults, and removes recoup's objects from clusters that recoup did not create.
    /// Returns false if a fault remains.
    async fn clean_up(&self, provider: &dyn Provider) -> Result<bool> {
        let removing = async {
            if self.heal(provider).await?.is_some() {
                return anyhow::Ok(false);
            }
            let (Settings { runs, adopt, .. }, has_app) = (self.settings, self.args.options.app.is_some());
            for cluster in self.used.iter().filter(|_| *adopt || has_app) {
                // Another replica that has the lock needs the objects.
                let Ok(lock) = provider.lock(cluster, &Holder::this_process(Role::Heal, runs)).await else {
                    continue;
                };
                if has_app && !self.args.options.keep_failed {
                    say(&format!("cluster {cluster}: removing the application's setup"));
                    if let Err(error) = heal::heal_cluster(
                        runs,
                        provider,
                        cluster,
                        Some(&*lock),
                        true,
                        heal::Own::Run(&self.application()),
                    )
                    .await
                    {
                        say(&error.to_string());
                        return Ok(false);
                    }
                } else if has_app {
                    // Keep recoup's objects, because they record how to uninstall the application.
                    continue;
                }
                if !adopt {
                    continue;
                }
                let left = provider
                    .remove_leftover_objects(cluster)
                    .await
                    .unwrap_or_else(|error| Some(vec![error.to_string()]));
                left.iter().flatten().for_each(|what| say(&format!("cluster {cluster}: {what}")));
            }
            Ok(true)
        };
        tokio::select! {
            is_healed = removing => is_healed,
            () = self.signals.next() => Ok(undo_log::find(&self.settings.runs)?.unhealed.is_empty()),
        }
    }

    /// The undos that remove the application which the rounds share.
    fn application(&self) -> Vec<undo_log::Entry> {
        self.settings.shared.iter().flat_map(SharedSetup::entries).collect()
    }
}
