//! `recoup run`: runs experiments, and writes their reports.

mod rerun;
mod saved_options;

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use anyhow::Result;
use recoup_engine::{EngineError, Listener, signals::Signals};
use recoup_model::{
    cluster::topology::Fingerprint,
    humanize::count,
    plan::{Plan, selects},
    record::event::Event,
    result::{RunResult, Selection},
    schedule::is_gentle,
    secrets,
};
use recoup_runner::{Prepared, Run, Runner};

pub use self::rerun::Rerun;
use self::{
    rerun::{needs_rerun, version_warning},
    saved_options::SavedOptions,
};
use super::launch;
use crate::{
    args,
    exit::{Exit, Printed, explain},
    input::{baseline, prediction::predict_from_defaults, select::select, shard},
    output::{
        describe::durations,
        print_until, progress, results_text,
        terminal::{say, say_reports, terminal},
    },
};

pub fn run(args: &args::Run) -> Result<Exit> {
    if let Some(image) = &args.in_container {
        match super::container::replace_process(image, &args.options.runs.dir)? {}
    }
    let results: RunResult = match &args.rerun_failed {
        Some(earlier) => {
            let Some(rerun) = Rerun::select(args, earlier.as_deref())? else { return Ok(Exit::Passed) };
            let selection = Selection { names: rerun.ids(), questions: Vec::new() };
            run_selection(&rerun.args, rerun.plans, Some(selection), None, &rerun.clusters)?
        }
        None => {
            let (plans, quick_set) = choose(args, true)?;
            let selection: Option<Selection> = selection(args, &plans);
            run_selection(args, plans, selection, quick_set, &[])?
        }
    };
    Ok(Exit::of_verdict(results.verdict))
}

/// What the arguments ask for. `None` for `--disrupt` without a selection, which asks for whichever gentle experiments can run.
fn selection(args: &args::Run, plans: &[Plan]) -> Option<Selection> {
    let args::Selection { suites, smoke } = &args.selection;
    if suites.is_empty() {
        return (args.all || *smoke || args.options.disrupt.is_none()).then(Selection::default);
    }
    // An experiment from a file counts as named.
    let name = |plan: &Plan| {
        let prefixes: Vec<String> = suites.iter().filter(|name| selects(name, &plan.id)).cloned().collect();
        if prefixes.is_empty() { vec![plan.id.clone()] } else { prefixes }
    };
    let names: BTreeSet<String> = plans.iter().flat_map(name).collect();
    Some(Selection { names: names.into_iter().collect(), questions: Vec::new() })
}

/// Runs the selected experiments, and suggests the next step. For a rerun, `earlier` has the clusters of the
/// earlier run.
fn run_selection(
    args: &args::Run,
    plans: Vec<Plan>,
    selection: Option<Selection>,
    note: Option<String>,
    earlier: &[Fingerprint],
) -> Result<RunResult> {
    let mut options = launch::options(&args.options)?;
    options.consent.named_drivers = args.allow_driver;
    let (runner, plans) = launch::prepare(&args.options, options, plans)?;
    note.iter().for_each(|text| say(text));
    let saved = SavedOptions::of(args, runner.selected().kind.simulated());
    let (dir, results) = run_plans(&runner, &plans, listener(earlier.to_vec()), |run| {
        if let Some(selection) = selection {
            run.recorder().record(Event::Selected { selection });
        }
        if let Some(shard) = args.shard {
            run.recorder().record(Event::Sharded { shard });
        }
        // Save the options first, so that a killed run can be rerun too.
        if let Err(error) = saved.write(run.dir()) {
            say(&format!("warning: cannot save the options for --rerun-failed: {error}"));
        }
    })?;
    // Repeat these warnings next to the verdict, because the progress lines may have scrolled away.
    for warning in results.clusters.iter().filter_map(|cluster| version_warning(earlier, cluster)) {
        say(&warning);
    }
    if results.experiments.iter().any(|result| needs_rerun(&results, result)) {
        say(&format!("To rerun what did not pass: {}", rerun::command(args, &dir)));
    }
    Ok(results)
}

/// Prints progress, and warns as soon as a cluster has another Kubernetes version than the `earlier` ones.
fn listener(earlier: Vec<Fingerprint>) -> Listener {
    let show_progress = progress::listener();
    Arc::new(move |record| {
        show_progress(record);
        if let Event::ClusterReady { fingerprint, .. } = &record.event
            && let Some(warning) = version_warning(&earlier, fingerprint)
        {
            say(&warning);
        }
    })
}

/// Returns the selected experiments, and a note if the selection defaulted to the quick set. If the arguments
/// select nothing and `narrows` is false, all built-in experiments are selected.
pub fn choose(args: &args::Run, narrows: bool) -> Result<(Vec<Plan>, Option<String>)> {
    let args::Selection { suites, smoke } = &args.selection;
    let mut plans = args.options.kind_config.apply(select(suites, *smoke)?);
    let named: Vec<bool> = plans.iter().map(|plan| is_named(suites, plan, &plans)).collect();
    plans.iter_mut().zip(named).for_each(|(plan, is_named)| plan.is_named = is_named);
    let narrows = narrows && suites.is_empty();
    if narrows && args.options.upgrade_to.is_none() {
        plans.retain(|plan| !plan.lacks_release());
    }
    for plan in plans.iter_mut().filter(|_| args.mesh) {
        plan.probes.mesh.enabled = Some(true);
    }
    let mut quick_set = None;
    let is_default: bool = narrows && !args.all && !smoke;
    if is_default && args.options.disrupt.is_some() {
        plans.retain(is_gentle);
        quick_set = Some(format!(
            "without a selection, --disrupt runs only the {} that disrupt nothing but recoup's own pods; to test more, name \
             experiments such as `failover`, or add --all",
            count(plans.len(), "experiment")
        ));
    } else if is_default {
        let predicted: Vec<_> = plans.iter().map(predict_from_defaults).collect::<Result<_>>()?;
        let quick: Vec<_> = predicted.iter().filter(|plan| plan.smoke).cloned().collect();
        plans.retain(|plan| plan.smoke);
        quick_set = Some(format!(
            "the quick set has {}, and takes {} on a real cluster, excluding cluster creation; --all runs \
             all {}, and takes {}",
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
    Ok((plans, quick_set))
}

/// Whether the arguments ask for this experiment in particular: by its name, or by its suite file. A directory or an
/// area such as `node` does not count, unless all of its experiments test the loss and return of nodes, as in `failover`,
/// or drain nodes.
fn is_named(arguments: &[String], Plan { id, .. }: &Plan, all: &[Plan]) -> bool {
    let prefixes: Vec<&str> =
        arguments.iter().filter(|name| selects(name, id)).map(|name| name.trim_end_matches('/')).collect();
    if prefixes.is_empty() {
        return !arguments.is_empty() && !arguments.iter().any(|path| PathBuf::from(path).is_dir());
    }
    let is_about_nodes = |area: &str| {
        let mut selected = all.iter().filter(|plan| selects(area, &plan.id));
        selected.all(|plan| !plan.failover_steps().is_empty() || plan.maintains_node())
    };
    prefixes.iter().any(|name| name.contains('/') || is_about_nodes(name))
}

/// Runs experiments and shows their results. Returns the run directory and the results. `on_start` is
/// called before the first experiment.
pub fn run_plans(
    runner: &Runner,
    plans: &[Prepared],
    listener: Listener,
    on_start: impl FnOnce(&Run),
) -> Result<(PathBuf, RunResult)> {
    let ended = runner.block_on(say, async |signals| {
        let mut run = runner.start(plans, listener, Some(&signals))?;
        on_start(&run);
        let ran = run.all(plans).await;
        finish_and_show(run, ran.map_err(anyhow::Error::from), &signals).await
    });
    terminal().finish();
    ended?
}

/// Writes the reports, cleans up, and prints the results. `ran` is the result of running the experiments.
pub async fn finish_and_show(run: Run, ran: Result<()>, signals: &Signals) -> Result<(PathBuf, RunResult)> {
    let dir = run.dir().to_owned();
    // Print the error immediately, because cleaning up a broken cluster is slow.
    let cause =
        ran.as_ref().err().filter(|error| matches!(error.downcast_ref(), Some(EngineError::Cluster(_))));
    if let Some(cause) = cause {
        terminal().say(&explain(cause));
    }
    // Redact the error in the same way as the record, so that the two texts match.
    let cause = cause.map(|cause| secrets::hide(&cause.to_string()).to_string());
    let mut finished = run.finish().await;
    terminal().finish();
    say_reports(finished.written.as_deref().unwrap_or_default());
    let results = finished.recorded.take();
    let ended = finished.tear_down(say, launch::report_retained_cluster).await;
    terminal().finish();
    // Last, because the reader of stdout may be slow.
    let text =
        results.map(|results| results_text(&without_cause(results, cause.as_deref()))).unwrap_or_default();
    print_until(text, signals.next()).await?;
    let results = ended?;
    ran.map_err(|error| if cause.is_some() { error.context(Printed) } else { error })?;
    Ok((dir, results))
}

/// Replaces `cause` in the reasons with a reference to the error, which was already printed.
fn without_cause(mut results: RunResult, cause: Option<&str>) -> RunResult {
    if let Some(cause) = cause.and_then(|cause| cause.lines().next()) {
        let reasons = results.experiments.iter_mut().flat_map(|experiment| &mut experiment.reasons);
        reasons.for_each(|reason| reason.text = reason.text.replace(cause, "see the error above"));
    }
    results
}
