//! The loop of a watch.

use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use recoup_clusters::{Cluster, ClusterError, Holder, Provider, ownership::Role};
use recoup_engine::{
    Settings, heal, runtime,
    signals::{self, Signals},
    undo_log,
};
use recoup_model::{
    cluster::topology::ProviderKind,
    plan::Plan,
    random::{SplitMix64, mixed},
    remedy::Remedy,
    result::{ExperimentResult, Verdict},
};
use recoup_report::summarize;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{
    Args, deployment,
    guard::{self, Guards, Reason, Suspension},
    http,
    metrics::WatchMetrics,
    round::Ending,
    state::{State, Store},
    summary::{Status, Tally, say},
    webhook::Webhook,
};
use crate::{
    args::Selection,
    exit::{CliError, Exit},
    metrics,
    output::print,
    run::{Prepared, THREADS_LIMIT, check_cluster, prepare, provider_of},
    select::select,
    terminal::terminal,
};

/// Time between two looks at whether a suspension is over, or another replica has run a round.
const LOOK_PERIOD: Duration = Duration::from_secs(10);
/// With `--rounds`, how often in a row each experiment may fail to begin.
const SET_UP_TRIES: u64 = 3;

/// A watch in progress.
pub struct Watch<'a> {
    pub args: &'a Args,
    pub plans: Vec<Plan>,
    pub settings: Settings,
    pub kind: ProviderKind,
    pub signals: Signals,
    pub guards: Guards,
    pub metrics: WatchMetrics,
    pub status: Status,
    pub store: Store,
    pub state: State,
    /// The clusters that it has connected to.
    pub used: BTreeSet<String>,
    /// The provider and the names of its clusters, if recoup creates them. Any other is known only once it answers.
    pub own_clusters: Option<String>,
    webhook: Option<Webhook>,
    tally: Tally,
    started: (Timestamp, Instant),
}

pub fn watch(args: &Args) -> Result<Exit> {
    let options = args.options.without_repeats()?;
    check_cluster(&options)?;
    // For the servers of metrics, webhook and Prometheus, whose time is real even if the cluster's is not.
    let side = runtime::real_time()?;
    let guards = Guards::new(args, side.handle().clone())?;
    let webhook = args
        .webhook
        .as_deref()
        .filter(|url| !url.is_empty())
        .map(|url| http::url("--webhook", url))
        .transpose()?;
    let mut plans = select(&Selection { suites: args.suites.clone(), smoke: false })?;
    check(args, &mut plans, &guards)?;
    let Prepared { plans, settings, kind, .. } = prepare(&options, plans)?;
    if let Some(image) = &args.manifests {
        print(&side.block_on(deployment::manifests(args, image, &plans))?)?;
        return Ok(Exit::Passed);
    }
    let (store, mut state) = Store::open(&settings.runs, args.state.as_ref().filter(|_| !kind.simulated()))?;
    let names = plans.iter().map(|plan| Ok(settings.wanted(&plan.profile)?.name));
    let names = Vec::from_iter(names.collect::<Result<BTreeSet<String>>>()?).join(",");
    let own_clusters = (!settings.adopt).then(|| format!("{kind} {names}"));
    own_clusters.iter().for_each(|clusters| state.attend(clusters));
    let metrics = WatchMetrics::new(&plans)?;
    if let Some(listener) = side.block_on(metrics::listen(args.listen))? {
        side.spawn(Arc::clone(&metrics.streams).serve(listener));
    }
    let lost = metrics.lost_messages.clone();
    let webhook = webhook.map(|url| Webhook::start(url, side.handle(), move || lost.inc())).transpose()?;
    let runtime = runtime::of(kind)?;
    let (ended, webhook) = runtime.block_on(async {
        let signals = signals::listen(settings.cancel.clone(), say).context("signals cannot be received")?;
        let (status, started) = (Status::new(metrics.clone()), (Timestamp::now(), Instant::now()));
        let (used, tally) = Default::default();
        let mut watch = Watch {
            args,
            plans,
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
        anyhow::Ok((watch.run().await, watch.webhook))
    })?;
    if let Some(webhook) = webhook {
        side.block_on(webhook.finish());
    }
    runtime.shutdown_timeout(THREADS_LIMIT);
    side.shutdown_background();
    ended
}

/// Refuses what cannot be repeated or counted, and adds the guard's streams to every plan.
fn check(args: &Args, plans: &mut [Plan], guards: &Guards) -> Result<()> {
    let refuse = |message: String, help: &str| Err(CliError::new(Exit::Usage, message, help).into());
    if args.options.delete {
        return refuse(
            "every round uses the same cluster, so there is no --delete".to_owned(),
            "delete the cluster afterwards",
        );
    }
    for objective in &args.objective {
        if let Err(help) = objective.check(plans) {
            return refuse(format!("no round would count for --objective '{objective}'"), &help);
        }
    }
    for plan in plans {
        if plan.gameday.is_some() {
            return refuse(format!("{} cannot be repeated without people", plan.id), "leave it out");
        }
        if plan.lacks_release() {
            return refuse(
                format!("{} upgrades the cluster, which cannot be repeated", plan.id),
                "leave it out",
            );
        }
        for (name, stream) in &guards.streams {
            if stream.fails_at_first {
                return refuse(
                    format!("the stream {name} of --guard has `failsAtFirst`"),
                    "a guard must work all the time",
                );
            }
            if plan.declared.insert(name.clone(), stream.clone()).is_some_and(|other| other != *stream) {
                return refuse(
                    format!("{} and --guard have different streams named {name}", plan.id),
                    "rename one of them",
                );
            }
        }
    }
    Ok(())
}

impl Watch<'_> {
    /// The time of day. In the simulation, it passes as fast as the cluster's time.
    pub(super) fn now(&self) -> Timestamp {
        let (began, instant) = self.started;
        if self.kind.simulated() {
            began.saturating_add(instant.elapsed()).unwrap_or(began)
        } else {
            Timestamp::now()
        }
    }

    fn seconds(&self) -> u64 {
        self.now().as_second().unsigned_abs()
    }

    /// The random numbers of the current turn.
    fn draws(&self) -> SplitMix64 {
        SplitMix64(mixed(self.settings.seed) ^ self.state.turn)
    }

    pub(super) fn next_plan(&self) -> Plan {
        let number = if self.args.random { mixed(self.draws().draw()) } else { self.state.turn };
        self.plans[(number % self.plans.len() as u64) as usize].clone()
    }

    /// True if it would wait in vain for its number of rounds, because no experiment can be set up.
    fn is_stuck(&self) -> bool {
        self.args
            .rounds
            .is_some_and(|rounds| self.tally.unready >= rounds.min(SET_UP_TRIES) * self.plans.len() as u64)
    }

    /// The time that is left; none if the watch is over.
    fn time_left(&self) -> Option<Duration> {
        let has_failed = self.plans.iter().any(|plan| self.tally.of(&plan.id, Ending::Fail) > 0);
        let is_over = self.settings.cancel.is_cancelled()
            || self.args.rounds.is_some_and(|rounds| self.tally.total() >= rounds)
            || self.args.options.fail_fast && has_failed
            || self.is_stuck()
            || self.tally.is_hopeless(&self.plans);
        let left =
            self.args.duration.map_or(Duration::MAX, |all| all.0.saturating_sub(self.started.1.elapsed()));
        (!is_over && !left.is_zero()).then_some(left)
    }

    async fn run(&mut self) -> Result<Exit> {
        let (order, count) = (if self.args.random { "at random" } else { "in order" }, self.plans.len());
        let experiments = recoup_model::figure::count(count, "experiment");
        say(&format!(
            "watching {experiments} {order}, every {}, seed {}",
            self.args.interval, self.settings.seed
        ));
        let mut provider = provider_of(&self.args.options, self.kind);
        while self.time_left().is_some() {
            // A provider remembers what it could not find. The simulation's has the cluster.
            if !self.kind.simulated() {
                provider = provider_of(&self.args.options, self.kind);
            }
            let pause = self.look(&provider).await?.min(self.time_left().unwrap_or_default());
            self.settings.cancel.run_until_cancelled(sleep(pause)).await;
        }
        let is_healed = self.clean_up(&*provider_of(&self.args.options, self.kind)).await?;
        if self.own_clusters.is_none() && self.used.is_empty() && !self.store.is_shared() {
            // Its rounds may be those of another cluster.
            self.state = State::default();
        }
        let objectives =
            self.args.objective.iter().map(|one| (one, self.state.standing(one, self.seconds())));
        let (mut text, mut verdict) =
            self.tally.conclude(&self.plans, &objectives.collect::<Vec<_>>(), self.seconds());
        if self.is_stuck() {
            text += "the watch ends before --rounds is reached, because no experiment can begin\n";
            verdict = verdict.max(Verdict::Inconclusive);
        }
        terminal().finish();
        print(&format!("{text}{verdict}{}\n", if self.kind.simulated() { " (SIMULATED)" } else { "" }))?;
        if !is_healed {
            let heal = self
                .args
                .options
                .disrupt
                .clone()
                .map_or(Remedy::Heal(Some(self.settings.runs.clone())), Remedy::HealContext);
            bail!(CliError::new(Exit::Unhealed, "some faults are not undone", format!("run `{heal}`")));
        }
        Ok(Exit::of_verdict(verdict))
    }

    /// Runs the next round if it is due and allowed. Returns the time until the next look.
    async fn look(&mut self, provider: &Arc<dyn Provider>) -> Result<Duration> {
        // The interval may have been longer before a restart, or the clock set back.
        self.state.next = self.state.next.min(self.seconds() + self.args.interval.max.0.as_secs());
        let cancel = self.settings.cancel.clone();
        let Some(objection) = cancel.run_until_cancelled(self.ask(&**provider)).await else {
            return Ok(Duration::ZERO);
        };
        self.metrics.show(&self.state, &self.plans, &self.args.objective, self.seconds());
        let wait = Duration::from_secs(self.state.next.saturating_sub(self.seconds()));
        if !wait.is_zero() {
            return Ok(wait.min(LOOK_PERIOD));
        }
        let suspension = match objection? {
            // A pause must not keep a fault in place.
            Some(objection) => self.heal(&**provider).await?.or(Some(objection)),
            None => self.round(provider).await?,
        };
        let Some(suspension) = suspension.filter(|_| !cancel.is_cancelled()) else {
            return Ok(Duration::ZERO);
        };
        self.tally.unready += u64::from(suspension.reason == Reason::Unready);
        self.status.set(Some(suspension));
        Ok(LOOK_PERIOD)
    }

    /// Reads the shared state and, if a round is due, asks the guards that need no lock. One that does not answer objects.
    async fn ask(&mut self, provider: &dyn Provider) -> Result<Option<Suspension>> {
        let is_due = self.state.next <= self.seconds();
        let mut paused = None;
        if !self.kind.simulated() && (is_due || self.store.is_shared()) {
            match provider.objects(&self.settings.wanted(&self.next_plan().profile)?.name).await {
                Ok(api) => {
                    // The round reads it again with the lock, and reports a failure.
                    self.store.refresh(&mut self.state, &*api).await.ok();
                    paused = guard::pause(&*api).await.unwrap_or_else(Some);
                }
                // The round creates it, or says that it is missing.
                Err(ClusterError::NoSuchCluster(_)) => {}
                Err(error) => paused = Some(Reason::Unreachable.because(error)),
            }
        }
        match self.guards.hours(self.now()).or(paused) {
            None if self.state.next <= self.seconds() => Ok(self.guards.queries().await.unwrap_or_else(Some)),
            objection => Ok(objection),
        }
    }

    /// Undoes what earlier rounds have left in this directory's undo logs. Returns why something is still left.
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
                heal::heal_cluster(runs, provider, &cluster, lock.as_deref(), self.settings.adopt, &[]).await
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

    /// Counts a round, says how it ended, and sets the time of the next.
    pub(super) async fn count(
        &mut self,
        ending: Ending,
        result: &ExperimentResult,
        dir: &Path,
        cluster: &dyn Cluster,
    ) -> Result<()> {
        let (now, interval) = (self.seconds(), self.args.interval);
        self.state.next = now + self.draws().between(interval.min.0, interval.max.0).as_secs();
        // Also if it did not begin: one experiment that never can must not keep the others from running.
        self.state.turn += 1;
        if ending != Ending::Unstarted {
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
            say(&format!("warning: the state is not shared until the next round: {error}"));
        }
        Ok(())
    }

    /// Prints a round. If it is a change on a cluster, tells the webhook.
    fn announce(&self, ending: Ending, result: &ExperimentResult, dir: &Path, changed: Option<&String>) {
        let simulated = if result.simulated { " (SIMULATED)" } else { "" };
        let line =
            format!("{}{simulated}  {}: {}", ending.label().to_uppercase(), result.id, summarize(result));
        let report = dir.join("report.html");
        say(&if ending == Ending::Pass { line.clone() } else { format!("{line} ({})", report.display()) });
        for objective in self.args.objective.iter().filter(|one| one.is_met_by(ending, result) == Some(false))
        {
            say(&format!("objective {objective}: {}", self.state.standing(objective, self.seconds())));
        }
        if let Some((webhook, cluster)) = self.webhook.as_ref().zip(changed) {
            webhook.send(json!({
                "text": format!("recoup on {cluster}: {line}"), "cluster": cluster, "experiment": result.id,
                "verdict": result.verdict, "reasons": result.reasons, "simulated": result.simulated,
                "time": self.now().to_string(), "report": report,
            }));
        }
    }

    /// Undoes what is left, and removes recoup's objects from clusters that it did not create. False if a fault is left.
    async fn clean_up(&self, provider: &dyn Provider) -> Result<bool> {
        let removing = async {
            if self.heal(provider).await?.is_some() {
                return anyhow::Ok(false);
            }
            for cluster in self.used.iter().filter(|_| self.settings.adopt) {
                // Another replica that has the lock needs the objects.
                let holder = Holder::this_process(Role::Heal, &self.settings.runs);
                let Ok(_lock) = provider.lock(cluster, &holder).await else { continue };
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
}
