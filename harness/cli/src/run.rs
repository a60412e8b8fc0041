//! `recoup run`: runs experiments, and writes their reports.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::{Context, Result};
use recoup_clusters::{
    ClusterRequest, Discarded, Provider,
    existing::{ExistingProvider, KubeconfigOptions},
    select::{ClusterOption, SelectedProvider, provider, select_provider},
};
use recoup_engine::{
    EngineError, Session, Settings, TRIES, Teardown,
    reader::read_run,
    runtime,
    signals::{self, Signals},
};
use recoup_model::{
    acceptance::{LEFT_OUT, selects},
    cluster::topology::ProviderKind,
    faults::Step,
    figure::count,
    plan::{Plan, shard::Shard},
    record::{credentials::hide_in_urls, event::Event},
    remedy::{Remedy, RunOn},
    result::{RunResult, Verdict},
};
use recoup_report::write_all;
use tokio_util::sync::CancellationToken;

use crate::{
    args, baseline, consent,
    describe::durations,
    exit::{CliError, Exit, Printed, explain},
    output::{print_until, results_text},
    plan::{predict_from_defaults, refuse_real_options},
    preview::preview,
    progress, reap,
    select::{in_rounds, select},
    shard,
    terminal::terminal,
};

/// How long to wait at the end for threads that are writing to a disk.
pub const THREADS_LIMIT: Duration = Duration::from_secs(2);

pub fn run(args: &args::Run) -> Result<Exit> {
    check_cluster(&args.options)?;
    let mut plans = args.options.kind_config.apply(select(&args.selection)?);
    if args.selection.suites.is_empty() && args.options.upgrade_to.is_none() {
        plans.retain(|plan| !plan.lacks_release());
    }
    if args.allow_driver {
        consent::allow_named(&plans)?;
    }
    for plan in plans.iter_mut().filter(|_| args.mesh) {
        plan.probes.mesh.enabled = Some(true);
    }
    let chosen = args.all || args.selection.smoke || !args.selection.suites.is_empty();
    let mut quick_set = None;
    // The quick set needs access to the nodes, which --disrupt alone does not give.
    if !chosen && args.options.disrupt.is_none() {
        let predicted: Vec<Plan> = plans.iter().map(predict_from_defaults).collect::<Result<_>>()?;
        let quick: Vec<Plan> = predicted.iter().filter(|plan| plan.smoke).cloned().collect();
        plans.retain(|plan| plan.smoke);
        quick_set = Some(format!(
            "the quick set has {}, and takes {} on a real cluster that is ready; --all runs all {}, and takes {}",
            count(quick.len(), "experiment"),
            durations(&quick),
            predicted.len(),
            durations(&predicted)
        ));
    }
    if let Some(file) = &args.baseline {
        baseline::apply(file, &mut plans)?;
    }
    if let Some(part) = args.shard {
        plans = shard::take(part, plans)?;
    }
    let (_, results) = run_plans(&args.options, plans, quick_set, args.shard)?;
    if results.verdict() == Verdict::Pass {
        check_named_ones_ran(&args.selection.suites, &results)?;
    }
    Ok(Exit::of_verdict(results.verdict()))
}

/// Experiments that are ready to run, and where they run.
pub struct Prepared {
    pub plans: Vec<Plan>,
    pub settings: Settings,
    /// The cluster of the first plan.
    pub wanted: ClusterRequest,
    pub kind: ProviderKind,
}

/// Applies the options to the plans, reads what they name, and says which provider is used. Changes nothing.
pub fn prepare(args: &args::RunOptions, plans: Vec<Plan>) -> Result<Prepared> {
    let mut plans = args.kind_config.apply(plans);
    if let Some(profile) = &args.profile {
        plans.iter_mut().for_each(|plan| plan.profile.clone_from(profile));
    }
    consent::assign_drivers(&mut plans, args.driver.as_deref())?;
    crate::upgrade::assign_release(&mut plans, args.upgrade_to.as_deref())?;
    crate::manifests::read(&mut plans, &args.setup, args.allow_programs)?;
    group_by_profile(&mut plans);
    check_profiles(args, &plans)?;
    let plans = in_rounds(&plans, args.repeat.unwrap_or(1));
    let settings = settings(args);
    let wanted = settings.wanted(&plans[0].profile)?;
    let selected = match &args.disrupt {
        Some(context) => {
            let provider = ExistingProvider::new(kubeconfig(args), None, false);
            runtime::real_time()?.block_on(provider.usable(&wanted))?;
            let why = format!("--disrupt names the context {context}");
            SelectedProvider { kind: ProviderKind::Existing, why, fell_back: false }
        }
        None => runtime::real_time()?.block_on(select_provider(args.cluster, &wanted))?,
    };
    let warning = selected.warning();
    let real = format!("cluster: {}, because {}", selected.kind, selected.why);
    terminal().say(warning.as_ref().unwrap_or(&real));
    if selected.kind.simulated() {
        refuse_real_options(args.adopt.as_ref(), &args.creation, &Remedy::Run(RunOn::Kind))?;
    }
    Ok(Prepared { plans, settings, wanted, kind: selected.kind })
}

/// Creates a provider. Connections belong to a runtime, so call this in the one that uses it.
pub fn provider_of(args: &args::RunOptions, kind: ProviderKind) -> Arc<dyn Provider> {
    match kind {
        ProviderKind::Existing => {
            Arc::new(ExistingProvider::new(kubeconfig(args), args.workload_image.clone(), args.node_agent))
        }
        kind => provider(kind),
    }
}

/// Runs experiments, and returns the run's directory with their results. `quick_set` is printed before they run.
pub fn run_plans(
    args: &args::RunOptions,
    plans: Vec<Plan>,
    quick_set: Option<String>,
    shard: Option<Shard>,
) -> Result<(PathBuf, RunResult)> {
    let Prepared { plans, settings, wanted, kind } = prepare(args, plans)?;
    if let Some(text) = quick_set {
        terminal().say(&text);
    }
    let runtime = runtime::of(kind)?;
    let ended = runtime.block_on(async {
        let signals = signals::listen(settings.cancel.clone(), |line| terminal().say(line));
        let signals = signals.context("signals cannot be received")?;
        let provider = provider_of(args, kind);
        // The preview is only useful at a terminal, not in a log.
        if kind == ProviderKind::Kind && io::stderr().is_terminal() {
            let (provider, name, plan) = (Arc::clone(&provider), wanted.name.clone(), plans[0].clone());
            tokio::spawn(async move {
                preview(&*provider, &name, plan).await.iter().for_each(|text| terminal().say(text));
            });
        }
        run_session(args, &plans, shard, settings, provider, &signals).await
    });
    runtime.shutdown_timeout(THREADS_LIMIT);
    terminal().finish();
    ended
}

/// Refuses to disturb a real cluster if the simulation was asked for.
pub fn check_cluster(args: &args::RunOptions) -> Result<(), CliError> {
    let Some(context) = args.disrupt.as_ref().filter(|_| args.cluster == ClusterOption::Sim) else {
        return Ok(());
    };
    let message = format!(
        "--disrupt breaks the real cluster of {context}, and --cluster sim or RECOUP_CLUSTER=sim asks for the simulation"
    );
    let help =
        "leave out --disrupt for the simulation, or use --cluster auto for the real cluster; nothing was run";
    Err(CliError::new(Exit::Usage, message, help))
}

/// Refuses to pass if something that the command line names was skipped entirely: an experiment, a group, or an
/// experiment of a file.
fn check_named_ones_ran(named: &[String], results: &RunResult) -> Result<(), CliError> {
    let all = &results.experiments;
    let ran: BTreeSet<&str> =
        all.iter().filter(|one| one.verdict != Verdict::Skipped).map(|one| one.id.as_str()).collect();
    let mut untested: BTreeSet<&str> = BTreeSet::new();
    for one in all.iter().filter(|one| !named.is_empty() && !ran.contains(one.id.as_str())) {
        let groups: Vec<&str> =
            named.iter().map(String::as_str).filter(|name| selects(name, &one.id)).collect();
        if groups.is_empty() {
            untested.insert(&one.id);
        }
        untested.extend(groups.into_iter().filter(|name| !ran.iter().any(|id| selects(name, id))));
    }
    if untested.is_empty() {
        return Ok(());
    }
    let message = format!("asked for, but skipped: {}", Vec::from_iter(untested).join(", "));
    Err(CliError::new(Exit::Inconclusive, message, "provide what the reasons above name, or leave these out"))
}

/// Groups experiments by profile, because switching clusters takes minutes.
fn group_by_profile(plans: &mut [Plan]) {
    let order: Vec<String> = plans.iter().map(|plan| plan.profile.clone()).collect();
    plans.sort_by_key(|plan| order.iter().position(|profile| *profile == plan.profile));
}

/// Loads every profile, and rejects experiments that need different clusters under one name.
fn check_profiles(args: &args::RunOptions, plans: &[Plan]) -> Result<()> {
    let mut earlier: Vec<(&Plan, ClusterRequest)> = Vec::new();
    for plan in plans.chunk_by(|a, b| a.profile == b.profile).filter_map(<[Plan]>::first) {
        let wanted = args.creation.wanted(&plan.profile)?;
        check_host_access(args, plan, &wanted)?;
        let clash = earlier.iter().find(|(_, other)| {
            (args.adopt.is_some() || other.name == wanted.name) && !other.profile.is_same_as(&wanted.profile)
        });
        if let Some((first, _)) = clash.filter(|_| args.disrupt.is_none()) {
            let by = match (&args.adopt, &args.creation.name) {
                (Some(_), _) => "--adopt".to_owned(),
                (_, Some(_)) => "--name".to_owned(),
                _ => format!("`name: {}`", wanted.name),
            };
            let message = format!(
                "{by} names one cluster, and these experiments need two: {} runs on profile {}, {} on {}",
                first.id, first.profile, plan.id, plan.profile
            );
            return Err(CliError::new(Exit::Usage, message, "run them one profile at a time").into());
        }
        earlier.push((plan, wanted));
    }
    Ok(())
}

/// How the cluster of an experiment would reach into this machine, if it would.
pub fn host_access(plan: &Plan, wanted: &ClusterRequest) -> Option<String> {
    let access = wanted.profile.kind_config.as_ref()?.host_access().join(" and ");
    let Plan { id, profile, .. } = plan;
    (!access.is_empty())
        .then(|| format!("{id} would create privileged containers from {profile}, which {access}"))
}

/// Refuses a kind configuration that reaches into this machine, unless the command line names or allows it.
fn check_host_access(args: &args::RunOptions, plan: &Plan, wanted: &ClusterRequest) -> Result<(), CliError> {
    let creates = args.adopt.is_none() && args.disrupt.is_none() && args.cluster != ClusterOption::Sim;
    let is_allowed = args.allow_host_access || args.kind_config.file.is_some();
    let Some(access) = host_access(plan, wanted).filter(|_| creates && !is_allowed) else { return Ok(()) };
    let message = format!("{access}; the command line does not allow that");
    Err(CliError::new(
        Exit::Usage,
        message,
        "if you trust that file, add --allow-host-access; nothing was run",
    ))
}

/// How the cluster of `--disrupt` is reached.
fn kubeconfig(args: &args::RunOptions) -> KubeconfigOptions {
    KubeconfigOptions { file: args.kubeconfig.clone(), context: args.disrupt.clone() }
}

fn settings(args: &args::RunOptions) -> Settings {
    let new_seed = || {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        // Six digits are easy to type again.
        u64::from(now.subsec_micros()) ^ (now.as_secs() % 1_000_000)
    };
    // With --repeat, the next trial follows anyway.
    let default_tries = if args.repeat.is_some_and(|times| times > 1) { 1 } else { TRIES };
    let kubeconfig = kubeconfig(args);
    Settings {
        runs: args.runs.dir.clone(),
        seed: args.seed.unwrap_or_else(new_seed),
        name: args.disrupt.clone().or_else(|| args.adopt.clone()).or_else(|| args.creation.name.clone()),
        kind_config: args.kind_config.file.clone(),
        image: args.creation.image.clone(),
        version: args.creation.kubernetes.clone(),
        adopt: args.adopt.is_some() || args.disrupt.is_some(),
        ingress_class: args.ingress_class.clone(),
        delete: args.delete,
        keep_failed: args.keep_failed,
        tries: args.retries.map_or(default_tries, |retries| retries + 1),
        reaper: Some(Arc::new(move |dir| reap::command(dir, &kubeconfig))),
        cancel: CancellationToken::new(),
    }
}

/// Runs all experiments, writes their reports, and ends the run.
async fn run_session(
    args: &args::RunOptions,
    plans: &[Plan],
    shard: Option<Shard>,
    settings: Settings,
    provider: Arc<dyn Provider>,
    signals: &Signals,
) -> Result<(PathBuf, RunResult)> {
    let simulated = provider.kind().simulated();
    let mut session = Session::start(settings, provider, plans, progress::listener())?;
    let dir = session.dir().to_owned();
    if let Some(shard) = shard {
        session.recorder().record(Event::Sharded { shard });
    }
    signals.watch_undos(session.undoing());
    let ran = run_all(args, plans, &mut session).await.map_err(anyhow::Error::from);
    // At once, because cleaning up a broken cluster takes its time.
    let cause =
        ran.as_ref().err().filter(|error| matches!(error.downcast_ref(), Some(EngineError::Cluster(_))));
    if let Some(cause) = cause {
        terminal().say(&hide_in_urls(&explain(cause)));
    }
    // As the record has it.
    let cause = cause.map(|cause| hide_in_urls(&cause.to_string()).to_string());
    let (finished, teardown) = session.finish().await;
    let results = recorded(&finished, &dir);
    terminal().finish();
    let written = results.as_ref().map_or(Ok(Vec::new()), |results| write_all(&dir, results));
    for path in written.iter().flatten() {
        terminal().say(&format!("written: {}", path.display()));
    }
    let left = tear_down(teardown, simulated, signals).await;
    terminal().finish();
    // Last, because the reader of stdout may be slow.
    let text =
        results.map(|results| results_text(&without_cause(results, cause.as_deref()))).unwrap_or_default();
    print_until(text, signals.next()).await?;
    left?;
    // Return this error first: if the record could not be written, neither could the reports.
    let results = finished?;
    written?;
    ran.map_err(|error| if cause.is_some() { error.context(Printed) } else { error })?;
    Ok((dir, results))
}

/// Everything that was recorded, even if finishing the run failed.
pub fn recorded(finished: &Result<RunResult, EngineError>, dir: &Path) -> Option<RunResult> {
    finished.as_ref().ok().cloned().or_else(|| read_run(dir, false).ok().map(|reading| reading.recorded))
}

/// Ends a run, and names the clusters that it has created and keeps.
pub async fn tear_down(teardown: Teardown, simulated: bool, signals: &Signals) -> Result<(), EngineError> {
    let say = |message: String| terminal().say(&message);
    let left = teardown.tear_down(&say, signals.next()).await?;
    for (name, _) in left.iter().filter(|(_, what)| !simulated && *what == Discarded::Complete) {
        let down = Remedy::cluster_down(name);
        say(format!("cluster {name} is kept for the next run; to delete it: {down}"));
    }
    Ok(())
}

/// The results for the terminal, which has shown the cause that ended the run.
fn without_cause(mut results: RunResult, cause: Option<&str>) -> RunResult {
    if let Some(cause) = cause.and_then(|cause| cause.lines().next()) {
        let reasons = results.experiments.iter_mut().flat_map(|experiment| &mut experiment.reasons);
        reasons.for_each(|reason| *reason = reason.replace(cause, "see the error above"));
    }
    results
}

async fn run_all(args: &args::RunOptions, plans: &[Plan], session: &mut Session) -> Result<(), EngineError> {
    let mut stop: Option<String> = None;
    for plan in plans {
        if let Some(reason) = &stop {
            session.skip(plan, reason);
            continue;
        }
        let verdict = run_one(args, plan, session).await.inspect_err(|error| session.give_up(plan, error))?;
        if args.fail_fast && matches!(verdict, Verdict::Fail | Verdict::Inconclusive) {
            stop = Some(format!("{LEFT_OUT}: the result of {} was {verdict}", plan.id));
        }
    }
    Ok(())
}

/// Runs one experiment, or skips it if something that it needs is missing.
async fn run_one(
    args: &args::RunOptions,
    plan: &Plan,
    session: &mut Session,
) -> Result<Verdict, EngineError> {
    let missing = plan.steps.iter().find_map(|step| match step {
        Step::Operation(operation) if operation.driver.is_none() => Some(&operation.name),
        _ => None,
    });
    if let Some(operation) = missing {
        let reason = match args.driver {
            Some(_) => format!("the vendor's driver has no operation {operation}"),
            None => "it needs the vendor's driver (--driver)".to_owned(),
        };
        session.skip(plan, &reason);
        return Ok(Verdict::Skipped);
    }
    Ok(session.run_or_skip(plan).await?.map_or(Verdict::Skipped, |result| result.verdict))
}
