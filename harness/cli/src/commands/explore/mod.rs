//! `recoup explore`: searches for bugs in Kubernetes with trials and generated scenarios.

mod explorer;
mod files;
mod job;
mod pass;
mod progress;

use std::time::{Duration, Instant};

use anyhow::Result;
use recoup_engine::profile_of_file;
use recoup_explore::{Part, Search, SearchSettings, SuiteSettings};
use recoup_model::{cluster::topology::NodeRole, plan::Plan, record::event::Event, remedy::Remedy};
use recoup_runner::{Options, Run, Runner};

use self::{explorer::Explorer, files::FindingFiles, progress::Progress};
use super::{launch, run::finish_and_show, search::jobs};
use crate::{
    args::explore::Args,
    exit::{CliError, Exit},
    output::terminal::{say, terminal},
};

/// The smallest cluster on which all changes of the canaries are possible.
const PROFILE: &str = "small";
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
        only: args.only.or((args.scenarios.is_some() || suite.has_app).then_some(Part::Scenarios)),
    });
    if args.only == Some(Part::Trials) && search.totals().trials.is_empty() {
        return Err(CliError::new(
            Exit::Usage,
            "--only trials selects no trial",
            "use fewer shards, or focus on kube-controller-manager, kube-scheduler, kubelet or kube-proxy",
        )
        .into());
    }
    let ended = runner.block_on(say, async |signals| {
        let began = Instant::now();
        let progress = Progress::start(began, args.time.0, seed);
        let count = match args.jobs {
            Some(count) => usize::from(count),
            // Other jobs would slow down the application.
            None if suite.has_app => 1,
            // Starting and stopping the canaries doubles the load.
            None => jobs::default_count(&runner, &suite.profile, 2).await?,
        };
        let count = count.min(args.scenarios.unwrap_or(u32::MAX) as usize);
        let mut runs: Vec<Run> = jobs::start(&runner, count, &suite.profile, began, &signals)?
            .into_iter()
            .map(|(run, _)| run)
            .collect();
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
        let outcome = job::search(&explorer, &mut runs).await;
        let first = runs.remove(0);
        let outcome = jobs::finish_additional(runs.into_iter()).await.and(outcome);
        finish_and_show(first, outcome, &signals).await
    });
    terminal().finish();
    Ok(Exit::of_verdict(ended??.1.verdict))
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
    if args.only == Some(Part::Trials) && (args.scenarios.is_some() || options.app.is_some()) {
        return usage(
            "--only trials cannot be combined with --scenarios or --app",
            "remove --only trials, because both options apply only to scenarios",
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
