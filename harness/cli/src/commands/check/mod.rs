//! `recoup check`: finds the weaknesses of an application.

mod input;
mod lab;

use std::{fs, sync::Arc, time::Instant};

use anyhow::{Context as _, Result};
use recoup_check::{Check, Knowledge, Limits};
use recoup_engine::{EngineError, Listener, signals::Signals};
use recoup_model::{
    plan::Plan,
    record::event::Event,
    remedy::{Remedy, quoted},
    result::RunResult,
};
use recoup_runner::{Options, Runner};

use self::lab::RunningLab;
use super::{launch, run::finish_and_show};
use crate::{
    args::check::Args,
    exit::{CliError, Exit},
    output::{
        is_verbose, progress,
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
    let known = Knowledge::of(file.clone()).map_err(|why| {
        CliError::new(
            Exit::Usage,
            why,
            "name the manifests of its pods too, or list them under `pods` in an Application file",
        )
    })?;
    // Each trial has the streams and the assertions that suit its fault.
    (file.spec.streams, file.spec.assertions, options.setup) = Default::default();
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
    let limits = Limits { time: args.time.0, seed: runner.options().settings.seed, shard: args.shard };
    let check = Check::new(known, limits);
    let ended = runner.block_on(say, async |signals| run(&runner, args, check, began, &signals).await);
    terminal().finish();
    Ok(Exit::of_verdict(ended??.verdict()))
}

async fn run(
    runner: &Runner,
    args: &Args,
    mut check: Check,
    began: Instant,
    signals: &Signals,
) -> Result<RunResult> {
    let (run, options) = (runner.start(&[], listener(), Some(signals))?, runner.options().clone());
    if let Some(shard) = args.shard {
        run.recorder().record(Event::Sharded { shard });
    }
    let (out, flags) =
        (args.out.clone().unwrap_or_else(|| run.dir().to_owned()), replay_flags(args, &options));
    let mut lab = RunningLab { run, options, out, flags, began };
    let ran = check.run(&mut lab).await;
    let error =
        ran.as_ref().err().filter(|error| !matches!(error.downcast_ref(), Some(EngineError::Interrupted)));
    let check = Box::new(check.finish(began.elapsed(), error.map(ToString::to_string)));
    lab.run.recorder().record(Event::Checked { check });
    Ok(finish_and_show(lab.run, ran, signals).await?.1)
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
                !["learn/", "check/", "control/", "repeat/"].iter().any(|id| message.starts_with(id))
            }
            Event::ClusterReady { .. } => true,
            _ => false,
        };
        if is_wanted || is_verbose() {
            all(record);
        }
    })
}
