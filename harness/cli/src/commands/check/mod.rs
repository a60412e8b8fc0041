//! `recoup check`: finds the weaknesses of an application.

mod input;
mod jobs;
mod lab;
mod progress;

use std::{fs, time::Instant};

use anyhow::{Context as _, Result};
use recoup_check::{Check, Knowledge, Limits, Ownership, slug};
use recoup_clusters::manifests::{Programs, require_preview};
use recoup_engine::{runtime, signals::Signals};
use recoup_model::{
    plan::{Plan, predict::DEFAULT_MINOR},
    record::event::Event,
    remedy::Remedy,
    result::CheckTrial,
    suite::{ApplicationFile, SetupStep},
};
use recoup_runner::{Options, RunnerError};

use self::jobs::Jobs;
use super::{launch, run::finish_and_show};
use crate::{
    args::check::Args,
    exit::{CliError, Exit},
    output::{
        print,
        terminal::{say, terminal},
    },
};

pub fn check(args: &Args) -> Result<Exit> {
    let began = Instant::now();
    if args.options.app.is_some() || args.options.keep_failed {
        let help = "name the application as the PATH, and use --keep-failed with the suite of a finding";
        return Err(CliError::new(Exit::Usage, "check has neither --app nor --keep-failed", help).into());
    }
    jobs::validate(args)?;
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
    let (runner, plans) =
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
    let ended = runner.block_on(say, async |signals| {
        let jobs = Jobs::start(&runner, args, &plans[0].profile, began, &signals).await?;
        run(jobs, args, check, began, &signals).await
    });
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
    mut jobs: Jobs,
    args: &Args,
    mut check: Check,
    began: Instant,
    signals: &Signals,
) -> Result<Exit> {
    let recorder = jobs.first.run.recorder();
    if let Some(shard) = args.shard {
        recorder.record(Event::Sharded { shard });
    }
    let ran = if args.list { check.plan(&mut jobs.first).await } else { jobs.run(&mut check).await };
    let listed = if args.list && ran.is_ok() { check.waiting() } else { None };
    let error = ran.as_ref().err().filter(|error| !jobs::is_interruption(error));
    let check = Box::new(check.finish(began.elapsed(), error.map(ToString::to_string)));
    recorder.record(Event::Checked { check });
    let (run, cleaned_up) = jobs.finish().await;
    let Some(trials) = listed else {
        let (_, results) = finish_and_show(run, cleaned_up.and(ran), signals).await?;
        return Ok(Exit::of_verdict(results.verdict()));
    };
    run.finish().await.tear_down(say, launch::name_kept).await?;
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
