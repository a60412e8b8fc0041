//! Saves the logs, events and statuses of an experiment that did not pass to the run's directory.

use std::{collections::BTreeSet, fs, io, path::Path, time::Duration};

use jiff::Timestamp;
use recoup_clusters::application::{Collected, Component, Log};
use recoup_model::{
    action::Process,
    cluster::client::Client,
    plan::ResolvedPlan,
    result::{Change, Diagnostics, Excerpt, ExperimentResult},
    time::Offset,
};
use tokio::time::timeout;

use super::failing_components;
use crate::{context::Context, sync::blocking};

/// The timeout for collecting diagnostics, in case the API server does not respond.
const LIMIT: Duration = Duration::from_secs(90);
const PROCESSES: [Process; 7] = [
    Process::Etcd,
    Process::KubeApiserver,
    Process::KubeControllerManager,
    Process::KubeScheduler,
    Process::KubeProxy,
    Process::Kubelet,
    Process::Containerd,
];
/// The maximum number of components whose logs are saved. A fault may affect a zone with hundreds of nodes.
const MOST_COMPONENTS: usize = 24;

/// Collects the diagnostics and writes them to disk. Returns `None` if there is nothing to save. A failure
/// here does not change the verdict.
pub(crate) async fn keep(
    context: &Context,
    plan: &ResolvedPlan,
    result: &ExperimentResult,
) -> Option<Diagnostics> {
    let recorder = &context.recorder;
    // A check tests an application, and the cluster's health is not its subject.
    let down = if plan.first_pass.is_some() { Vec::new() } else { context.cluster.down_components().await };
    let owners = failing_components::owners(result, &context.cluster.fingerprint().nodes);
    let implicated =
        down.iter().map(|(component, _)| component).chain(owners.iter().map(|owner| &owner.component));
    let mut seen = BTreeSet::new();
    let components = implicated.cloned().chain(components(plan, result));
    let components: Vec<Component> =
        components.filter(|component| seen.insert(component.clone())).take(MOST_COMPONENTS).collect();
    let Ok(mut collected) = timeout(LIMIT, context.setup.application()?.collect(&components)).await else {
        recorder.note("no logs were saved, because the cluster did not respond in time");
        return None;
    };
    let now = recorder.clock().now();
    let wall = Timestamp::now();
    if let Some(process) = context.setup.stand_ins().process() {
        let lines = process.log_since(wall - now.since(result.started));
        collected.logs.insert(0, Log { of: Client::LOCAL.to_string(), is_application: true, lines });
    }
    if collected.logs.is_empty() && collected.statuses.is_empty() {
        return None;
    }
    let (around, moment) = result.turning_point();
    let lines = |log: &Log| -> Vec<(Offset, String)> {
        let ago = |at: Timestamp| Duration::try_from(wall.duration_since(at)).unwrap_or_default();
        // An offset cannot be before the run's start.
        let recent = log.lines.iter().filter(|(at, _)| ago(*at).as_secs_f64() <= now.seconds());
        recent.map(|(at, text)| (now.minus(ago(*at)), text.clone())).collect()
    };
    let excerpt = |log: &Log| Excerpt::around(&log.of, log.is_application, &lines(log), around);
    let components = failing_components::describe(&down, &owners, |Component { name, node }| {
        let logs = collected.logs.iter().filter(|log| log.of == format!("{name} on {node}"));
        logs.flat_map(lines).filter(|(at, _)| *at >= result.started).collect()
    });
    let excerpts = collected.logs.iter().map(excerpt).filter(|excerpt| !excerpt.lines.is_empty()).collect();
    let mut missing = collected.missing.clone();
    let folder = format!("logs/{}-{}.{}", file_name(&plan.id), plan.trial, plan.earlier.len() + 1);
    let path = recorder.dir().join(&folder);
    if let Err(error) = blocking(move || write(&path, &collected)).await {
        missing.push(format!("{folder} could not be written: {error}"));
    }
    Some(Diagnostics { folder, around, moment, excerpts, missing, components })
}

/// Returns the components that the faults targeted, and the components that showed unexpected side effects.
fn components(plan: &ResolvedPlan, result: &ExperimentResult) -> Vec<Component> {
    let mut all: BTreeSet<(&str, &str)> = BTreeSet::new();
    for fault in &result.faults {
        let Some(step) = plan.steps.get((fault.step as usize).wrapping_sub(1)) else { continue };
        let names =
            PROCESSES.map(Process::program).into_iter().filter(|name| step.has(|effect| effect.hits(name)));
        let daemons = step.fault().component().map_or(&[][..], Process::containers).iter().copied();
        all.extend(
            names.chain(daemons).flat_map(|name| fault.targets.iter().map(move |node| (name, &**node))),
        );
    }
    all.extend(result.bystanders.iter().filter(|side_effect| !side_effect.expected).filter_map(
        |side_effect| match side_effect.change {
            Change::NodeNotReady => Some((Process::Kubelet.program(), &*side_effect.who)),
            Change::LeaderMoves => Some((Process::Etcd.program(), &*side_effect.who)),
            Change::ContainerRestarts => side_effect.who.split_once(" on "),
            Change::LeaseMoves => None,
        },
    ));
    all.into_iter().map(|(name, node)| Component { name: name.to_owned(), node: node.to_owned() }).collect()
}

fn file_name(title: &str) -> String {
    title.chars().map(|c| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' }).take(200).collect()
}

fn write(folder: &Path, collected: &Collected) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for log in &collected.logs {
        let lines: Vec<String> = log.lines.iter().map(|(at, text)| format!("{at:.3} {text}\n")).collect();
        fs::write(folder.join(file_name(&log.of) + ".log"), lines.concat())?;
    }
    fs::write(folder.join("statuses.txt"), &collected.statuses)
}
