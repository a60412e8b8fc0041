//! `recoup explore`: searches for bugs in Kubernetes with generated scenarios.

mod explorer;
mod files;
mod progress;

use std::time::Duration;

use anyhow::Result;
use recoup_clusters::kind::room_for;
use recoup_engine::{WorkerRole, profile_of_file, signals::Signals};
use recoup_explore::{Search, SearchSettings, SuiteSettings};
use recoup_model::{cluster::topology::NodeRole, plan::Plan, record::event::Event, remedy::Remedy};
use recoup_runner::{Options, Run, Runner};

use self::{explorer::Explorer, files::FindingFiles, progress::Progress};
use super::{launch, run::finish_and_show};
use crate::{
    args::explore::Args,
    exit::{CliError, Exit},
    output::terminal::{say, terminal},
};

/// The smallest cluster on which all changes of the canaries are possible.
const PROFILE: &str = "small";
const MAX_DEFAULT_JOBS: usize = 4;
const LONGEST: Duration = Duration::from_hours(24);

pub fn explore(args: &Args) -> Result<Exit> {
    validate(args)?;
    let options = launch::options(&args.options.without_repeats()?)?;
    let suite = SuiteSettings {
        profile: options.profile.clone().unwrap_or(PROFILE.to_owned()),
        has_app: options.app.is_some(),
    };
    require_workers(&options, &suite.profile)?;
    let first = Plan { id: "explore".to_owned(), profile: suite.profile.clone(), ..Plan::default() };
    let plans = options.schedule(vec![first])?;
    let runner = Runner::choose(options, &plans)?;
    if runner.selected().kind.simulated() {
        let message = format!("explore needs a real cluster, but {}", runner.selected().why);
        return Err(CliError::new(
            Exit::NoCluster,
            message,
            format!("`{}` shows what is missing", Remedy::Doctor),
        )
        .into());
    }
    let seed = runner.options().settings.seed;
    let search = Search::new(SearchSettings {
        time: args.time.0,
        max_scenarios: args.scenarios,
        seed,
        focus: args.focus.clone(),
        shard: args.shard,
    });
    let ended = runner.block_on(say, async |signals| {
        let progress = Progress::start(args.time.0, seed);
        let mut runs = start_jobs(&runner, args, &suite.profile, progress, &signals).await?;
        let explorer = Explorer {
            search: search.into(),
            options: runner.options().clone(),
            cluster_plan: plans[0].clone(),
            recorder: runs[0].recorder(),
            files: FindingFiles::new(runs[0].dir(), suite, &args.options),
            progress,
            addresses: Default::default(),
        };
        if let Some(shard) = args.shard {
            explorer.recorder.record(Event::Sharded { shard });
        }
        let mut outcome = explorer.run(&mut runs).await;
        let first = runs.remove(0);
        for run in runs {
            outcome = launch::finish_further_job(run).await.and(outcome);
        }
        finish_and_show(first, outcome, &signals).await
    });
    terminal().finish();
    Ok(Exit::of_verdict(ended??.1.verdict()))
}

/// Starts a run for each job. The additional jobs record in subdirectories of the first job's directory.
async fn start_jobs(
    runner: &Runner,
    args: &Args,
    profile: &str,
    progress: Progress,
    signals: &Signals,
) -> Result<Vec<Run>> {
    let Options { settings, app, .. } = runner.options();
    let cluster = settings.cluster_request(profile)?;
    // Other jobs would slow down the application, and a kind configuration may bind host ports.
    let needs_one_cluster = app.is_some() || settings.name.is_some() || settings.kind_config.is_some();
    let jobs = match args.jobs {
        Some(jobs) => usize::from(jobs),
        None if needs_one_cluster => 1,
        // Starting and stopping the canaries needs twice the CPU time that `room_for` assumes.
        None => (room_for(&cluster.profile).await / 2).clamp(1, MAX_DEFAULT_JOBS),
    };
    let mut runs = vec![runner.start(&[], progress.listener(), Some(signals))?];
    for number in 2..=jobs.min(args.scenarios.unwrap_or(u32::MAX) as usize) {
        let job = WorkerRole::Additional { run: runs[0].dir().to_owned() };
        let runner = runner.for_job(job, Some(format!("{}-{number}", cluster.name)));
        runs.push(runner.start(&[], progress.listener(), Some(signals))?);
    }
    Ok(runs)
}

fn validate(args: &Args) -> Result<(), CliError> {
    let usage = |message: &str, help: &str| Err(CliError::new(Exit::Usage, message, help));
    let options = &args.options;
    if options.adopt.is_some() || options.disrupt.is_some() {
        return usage(
            "explore runs only on clusters that recoup creates, because it deletes a cluster that a \
             scenario has broken",
            "remove --adopt and --disrupt; use --image or --kind-config to test your own build or \
             configuration",
        );
    }
    if options.keep_failed || options.fail_fast {
        return usage(
            "explore does not support --keep-failed or --fail-fast",
            "use them when you replay a finding",
        );
    }
    if args.time.0.is_zero() || args.time.0 > LONGEST {
        return usage("--for must be longer than 0 s, and at most 24h", "for example, write --for 1h");
    }
    Ok(())
}

fn require_workers(options: &Options, profile: &str) -> Result<()> {
    let nodes = options.settings.load_profile(profile)?.nodes;
    let workers = nodes.iter().filter(|node| node.role == NodeRole::Worker).count();
    if workers >= 2 {
        return Ok(());
    }
    let name =
        options.settings.kind_config.as_deref().map_or(format!("the profile {profile}"), profile_of_file);
    let message = format!("explore needs two worker nodes, but {name} has {workers}");
    Err(CliError::new(Exit::Usage, message, "use --profile small, or add workers to your kind configuration")
        .into())
}
