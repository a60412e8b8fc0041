//! `recoup check`: finds the weaknesses of an application.

mod dry_run;
mod environment;
mod images;
mod input;
mod jobs;
mod next_step;
mod prerequisites;
mod project;
mod samples;
mod schema;

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use recoup_check::{AppModel, Check, Limits, Ownership, misspelled_type};
use recoup_clusters::manifests::{Programs, require_preview};
use recoup_engine::{runtime, signals::Signals};
use recoup_model::{
    plan::{Plan, predict::DEFAULT_MINOR},
    record::event::Event,
    result::{CheckTrial, TrialSet},
    suite::{ApplicationFile, SetupStep},
    yaml::slug,
};
use recoup_runner::{Options, RunnerError};

use self::{
    images::Images,
    input::{Input, Source, usage},
    jobs::Jobs,
};
use super::{container, launch, run::finish_and_show};
use crate::{
    args::{RunOptions, check::Args},
    exit::{CliError, Exit, explain},
    output::{
        print, tell,
        terminal::{say, terminal},
    },
};

/// The maximum of `--for`. A longer duration probably has the wrong unit.
const LONGEST: Duration = Duration::from_hours(7 * 24);

pub fn check(args: &Args) -> Result<Exit> {
    if let Some(image) = &args.in_container {
        match container::replace_process(image, &args.options.runs.dir)? {}
    }
    let began = Instant::now();
    validate(args)?;
    let mut options = launch::options(&args.options.without_repeats()?)?;
    // A bug of Kubernetes is not a finding about the application.
    options.strict = false;
    let mut file = application(args, &mut options)?;
    let first = first_plan(&file);
    let ownership = if options.settings.adopt { Ownership::Foreign } else { Ownership::Own };
    let known = AppModel::of(file.clone(), ownership).map_err(|error| {
        CliError::new(
            Exit::Usage,
            error.to_string(),
            "also pass the manifests of the application's pods, or list the pods under `pods` in an \
             Application file",
        )
    })?;
    if args.dry_run {
        print(&dry_run::describe(&file))?;
        return Ok(Exit::Passed);
    }
    // Each trial has the streams and the assertions that suit its fault.
    file.spec.streams.clear();
    file.spec.assertions.clear();
    options.setup.clear();
    // The check itself retries, on a fresh installation.
    options.settings.tries = 1;
    options.settings.is_check = true;
    options.app = Some(file);
    let first = Plan { profile: known.profile().to_owned(), ..first };
    let (runner, plans) = launch::prepare_real("a check", &args.options, options, vec![first])?;
    if let Some(out) = &args.out {
        fs::create_dir_all(out).with_context(|| out.display().to_string())?;
    }
    let limits = Limits {
        time: args.time.map(|time| time.0),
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

fn validate(args: &Args) -> Result<(), CliError> {
    if args.options.app.is_some() || args.options.keep_failed {
        let help = "pass the application as PATH, and use --keep-failed when you run a finding's suite file";
        return Err(usage("check does not support --app or --keep-failed", help));
    }
    if args.time.is_some_and(|time| time.0.is_zero() || time.0 > LONGEST) {
        return Err(usage("--for must be longer than 0 s, and at most a week", "for example, use --for 20m"));
    }
    for word in &args.only {
        if let Some(known) = misspelled_type(word) {
            return Err(usage(
                &format!("--only {word} selects no trial"),
                &format!("did you mean --only {known}? --list shows all trials"),
            ));
        }
    }
    jobs::validate(args)
}

fn first_plan(file: &ApplicationFile) -> Plan {
    Plan { id: file.metadata.name.clone(), profile: "single".to_owned(), ..Plan::default() }
}

/// Loads the application with its manifests and images. All trials share the result, because a chart may
/// render differently each time.
fn application(args: &Args, options: &mut Options) -> Result<ApplicationFile> {
    let Input { mut file, source, mut has_own_samples, names_programs, notes } = input::read(args)?;
    notes.iter().for_each(|note| tell(note));
    options.consent.programs |= names_programs;
    file.spec.setup = match load_setup(&file, options) {
        // If the setup loads without the samples, `samples::select` reads their files one by one.
        Err(error) if has_own_samples && !options.settings.adopt => {
            file.spec.setup.pop();
            has_own_samples = false;
            let setup = load_setup(&file, options)?;
            tell(&samples::describe_unloadable(&error.to_string()));
            setup
        }
        loaded => loaded?,
    };
    require_charts(&mut file, options)?;
    let root = input::root_path(&args.paths[0]);
    let setup = &mut file.spec.setup;
    if source != Source::ApplicationFile {
        input::drop_duplicate_namespace(setup);
    }
    // An existing cluster may have its own admission webhooks, and must receive only the objects that the
    // user chose.
    if !options.settings.adopt {
        if source == Source::Project && args.paths.len() == 1 {
            let own = setup.pop_if(|_| has_own_samples);
            let (step, messages) = samples::select(&root, setup, own, args.namespace.as_ref());
            messages.iter().for_each(|message| tell(message));
            setup.extend(step);
        }
        samples::require_valid(setup)?;
        prerequisites::missing_namespaces(setup).iter().for_each(|warning| tell(warning));
    }
    prerequisites::reject_second_controller(&file.spec.setup)?;
    let mut images = Images::of(&file.spec.setup);
    args.use_image.iter().try_for_each(|option| images.replace(option))?;
    let settings = &options.settings;
    if source != Source::ApplicationFile && !settings.adopt {
        images.use_loaded_tags();
        if settings.name.is_none() && settings.kind_config.is_none() {
            prerequisites::require(&file.spec.setup)?;
        }
    }
    if source == Source::Project && args.command.is_empty() && !settings.adopt {
        match images.require_own_build(
            project::build_advice(&root),
            project::built_image(&root),
            container::has_image,
        ) {
            // A dry run must work without Docker.
            Err(error) if args.dry_run => {
                tell(&format!("warning: a check would stop with this {}", explain(&error.into())))
            }
            result => result?,
        }
    }
    images.reject_variables()?;
    for image in images.pulled_by_charts() {
        tell(&format!(
            "warning: {image} is loaded into the nodes, but the chart always pulls it; change its \
             imagePullPolicy with --set"
        ));
    }
    let steps = images.steps(source, container::has_image);
    images.describe(&steps).iter().for_each(|line| tell(line));
    file.spec.setup.splice(..0, steps);
    Ok(file)
}

fn load_setup(file: &ApplicationFile, options: &mut Options) -> Result<Vec<SetupStep>, RunnerError> {
    options.app = Some(file.clone());
    Ok(options.prepare(vec![first_plan(file)])?[0].shared_setup().to_vec())
}

/// Fails if Helm cannot render a chart. A check finds the application's pods in the manifests, so rendering
/// is optional only if the Application file lists `pods`.
fn require_charts(file: &mut ApplicationFile, options: &Options) -> Result<(), RunnerError> {
    let kubernetes = options.settings.version.clone().unwrap_or_else(|| format!("1.{DEFAULT_MINOR}"));
    let programs = if options.consent.programs { Programs::Allowed } else { Programs::Denied };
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
    let mut check = Box::new(check.finish(began.elapsed(), error.map(ToString::to_string)));
    if ran.is_ok() && listed.is_none() {
        check.next = next_step::suggest(
            &check,
            &RunOptions { allow_programs: jobs.first.allows_commands(), ..args.options.clone() },
            std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect(),
        );
    }
    recorder.record(Event::Checked { check });
    let (run, cleaned_up) = jobs.finish().await;
    let Some(trials) = listed else {
        let (_, results) = finish_and_show(run, cleaned_up.and(ran), signals).await?;
        return Ok(Exit::of_verdict(results.verdict));
    };
    run.finish().await.tear_down(say, launch::report_retained_cluster).await?;
    terminal().finish();
    print(&table(&trials))?;
    Ok(Exit::Passed)
}

/// Formats one line for each trial: its type and name, as accepted by `--only`, and its fault.
fn table(trials: &[CheckTrial]) -> String {
    let line = |trial: &CheckTrial| {
        let set = if trial.set == TrialSet::Extended { " (extended)" } else { "" };
        format!(
            "{:<26} {:<44} {}{set}\n",
            slug(trial.fault_type()),
            trial.id.trim_start_matches("check/"),
            trial.fault
        )
    };
    trials.iter().map(line).collect()
}
