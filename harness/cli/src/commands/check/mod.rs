//! `recoup check`: finds the weaknesses of an application.

mod input;
mod lab;

use std::{fs, sync::Arc, time::Instant};

use anyhow::{Context as _, Result};
use recoup_check::{Check, Knowledge, Limits, Ownership, slug};
use recoup_clusters::manifests::{Programs, require_preview};
use recoup_engine::{EngineError, Listener, runtime, signals::Signals};
use recoup_model::{
    plan::{Plan, predict::DEFAULT_MINOR},
    record::event::Event,
    remedy::{Remedy, quoted},
    result::CheckTrial,
    suite::{ApplicationFile, SetupStep},
};
use recoup_runner::{Options, Runner, RunnerError};

use self::lab::RunningLab;
use super::{launch, run::finish_and_show};
use crate::{
    args::check::Args,
    exit::{CliError, Exit},
    output::{
        is_verbose, print, progress,
        terminal::{say, terminal},
    },
};

pub fn check(args: &Args) -> Result<Exit> {
    let began = Instant::now();
    if args.options.app.is_some() || args.options.keep_failed {
        let help = "name the application as the PATH, and use --keep-failed with the suite of a finding";
        return Err(CliError::new(Exit::Usage, "check has neither --app nor --keep-failed", help).into());
    }
    let mut options = launch::options(&args.options.without_repeats()?)?;
    let (mut file, names_programs) = input::application(args)?;
    options.consent.programs |= names_programs;
    // Once for all trials: a chart may render differently each time.
    options.app = Some(file.clone());
    let first = Plan { id: file.metadata.name.clone(), profile: "single".to_owned(), ..Plan::default() };
    file.spec.setup = options.prepare(vec![first.clone()])?[0].shared_setup().to_vec();
    require_charts(&mut file, &options)?;
    let ownership = if options.settings.adopt { Ownership::Foreign } else { Ownership::Own };
    let known = Knowledge::of(file.clone(), ownership).map_err(|error| {
        CliError::new(
            Exit::Usage,
            error.to_string(),
            "name the manifests of its pods too, or list them under `pods` in an Application file",
        )
    })?;
    // Each trial has the streams and the assertions that suit its fault.
    file.spec.streams.clear();
    file.spec.assertions.clear();
    options.setup.clear();
    // The check itself retries, on a fresh installation.
    options.settings.tries = 1;
    options.app = Some(file);
    let (runner, _) =
        launch::prepare(&args.options, options, vec![Plan { profile: known.profile().to_owned(), ..first }])?;
    if runner.selected().kind.simulated() {
        let help = format!("`{}` shows what is missing; or name a cluster with --disrupt", Remedy::Doctor);
        return Err(CliError::new(
            Exit::NoCluster,
            "a check needs a real cluster, because the simulation runs no pods",
            help,
        )
        .into());
    }
    if let Some(out) = &args.out {
        fs::create_dir_all(out).with_context(|| out.display().to_string())?;
    }
    let limits = Limits {
        time: args.time.0,
        seed: runner.options().settings.seed,
        shard: args.shard,
        only: args.only.clone(),
    };
    let check = Check::new(known, limits);
    let ended = runner.block_on(say, async |signals| run(&runner, args, check, began, &signals).await);
    terminal().finish();
    ended?
}

/// A check learns from the manifests, so Helm's errors count unless the file names the pods itself.
fn require_charts(file: &mut ApplicationFile, options: &Options) -> Result<(), RunnerError> {
    let kubernetes = options.settings.version.clone().unwrap_or_else(|| format!("1.{DEFAULT_MINOR}"));
    let programs = if options.consent.programs { Programs::Allowed } else { Programs::Refused };
    for step in &mut file.spec.setup {
        if let SetupStep::Apply(apply) = step
            && file.spec.pods.is_empty()
        {
            runtime::real_time()?.block_on(require_preview(
                &file.metadata.name,
                apply,
                &kubernetes,
                programs,
            ))?;
        }
    }
    Ok(())
}

async fn run(
    runner: &Runner,
    args: &Args,
    mut check: Check,
    began: Instant,
    signals: &Signals,
) -> Result<Exit> {
    let run = runner.start(&[], listener(), Some(signals))?;
    let options = runner.options().clone();
    if let Some(shard) = args.shard {
        run.recorder().record(Event::Sharded { shard });
    }
    let out = args.out.clone().unwrap_or_else(|| run.dir().to_owned());
    let flags = replay_flags(args, &options);
    let mut lab = RunningLab { run, options, out, flags, began, cluster: None };
    let mut ran = check.plan(&mut lab).await;
    let listed = if args.list && ran.is_ok() { check.waiting() } else { None };
    if ran.is_ok() && !args.list {
        ran = check.search(&mut lab).await;
    }
    let error =
        ran.as_ref().err().filter(|error| !matches!(error.downcast_ref(), Some(EngineError::Interrupted)));
    let check = Box::new(check.finish(began.elapsed(), error.map(ToString::to_string)));
    lab.run.recorder().record(Event::Checked { check });
    let Some(trials) = listed else {
        return Ok(Exit::of_verdict(finish_and_show(lab.run, ran, signals).await?.1.verdict()));
    };
    lab.run.finish().await.tear_down(say, launch::name_kept).await?;
    terminal().finish();
    print(&table(&trials))?;
    Ok(Exit::Passed)
}

/// A line for each trial: its kind and its name as `--only` takes them, and its fault.
fn table(trials: &[CheckTrial]) -> String {
    let line = |trial: &CheckTrial| {
        format!("{:<26} {:<44} {}\n", slug(&trial.group), trial.id.trim_start_matches("check/"), trial.fault)
    };
    trials.iter().map(line).collect()
}

/// The options of the check that a suite file cannot hold, each after a space.
fn replay_flags(args: &Args, options: &Options) -> String {
    let given = &args.options;
    let path = |path: &Option<std::path::PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let with_values = [
        ("--profile", given.profile.clone()),
        ("--kind-config", path(&given.kind_config.file)),
        ("--adopt", given.adopt.clone()),
        ("--disrupt", given.disrupt.clone()),
        ("--kubeconfig", path(&given.kubeconfig)),
        ("--workload-image", given.workload_image.clone()),
    ];
    let with_values =
        with_values.into_iter().filter_map(|(flag, value)| Some(format!(" {flag} {}", quoted(&value?))));
    let switches = [(" --node-agent", given.node_agent), (" --allow-programs", options.consent.programs)];
    with_values
        .chain(switches.into_iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| flag.to_owned()))
        .collect()
}

/// Without `--verbose`, the check itself says what each trial does and what came of it.
fn listener() -> Listener {
    let all = progress::listener();
    Arc::new(move |record| {
        let is_wanted = match &record.event {
            Event::ClusterProgress { message } => {
                !["learn/", "check/", "again/", "longer/", "control/", "repeat/"]
                    .iter()
                    .any(|id| message.starts_with(id))
            }
            Event::ClusterReady { .. } => true,
            _ => false,
        };
        if is_wanted || is_verbose() {
            all(record);
        }
    })
}
