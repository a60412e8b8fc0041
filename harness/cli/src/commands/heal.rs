//! `recoup heal`: undoes the faults that killed runs left on clusters.

use std::{env, time::Duration};

use anyhow::{Context, Result};
use recoup_clusters::{
    ClusterError,
    driver::{self, Drivers},
    existing::{ExistingProvider, KubeconfigOptions, PodSource},
};
use recoup_engine::{EngineError, heal::heal as heal_clusters, runtime, undo_log};
use recoup_model::{
    cluster::topology::ProviderKind,
    humanize,
    remedy::{Remedy, quoted},
};
use recoup_runner::{Existing, provider};
use tokio::time::timeout;

use crate::{
    args,
    exit::{CliError, Exit, with_causes},
    output::advise,
};

/// The time limit for reading the cluster of the current context.
const LOOK_LIMIT: Duration = Duration::from_secs(30);

pub fn heal(args: &args::Heal) -> Result<Exit> {
    let drivers = Drivers::default();
    for driver in &args.driver {
        drivers.allow(driver).with_context(|| driver.display().to_string())?;
    }
    let runs = &args.runs.dir;
    let runtime = runtime::real_time()?;
    let mut text = String::new();
    let mut left = 0;
    let mut found_nothing = true;
    let mut checked: Vec<String> = Vec::new();
    let mut unchecked: Vec<String> = Vec::new();
    let mut unreadable = Vec::new();
    let pods = PodSource::of(args.workload_image.clone(), args.image_pull_secret.clone(), args.node_agent);
    let existing = Existing { kubeconfig: args.reached.options(), node_agent: pods.is_some(), pods };
    for kind in [ProviderKind::Kind, ProviderKind::Sim, ProviderKind::Existing] {
        let healing = async { heal_clusters(runs, &*provider(kind, &existing, &drivers)).await };
        let report = match runtime.block_on(healing) {
            Ok(report) => report,
            // Without Docker, only the undo logs show what is left.
            Err(EngineError::Cluster(error @ ClusterError::Missing { .. })) => {
                let found = undo_log::find(runs)?;
                let clusters = found.unhealed.iter().flat_map(|(_, undo_log)| undo_log.open_clusters());
                let affected: usize = clusters.filter(|(of, _)| *of == kind).count();
                left += affected;
                // A user who names a context may have no Docker, and thus no kind clusters.
                if affected > 0 || args.reached.context.is_none() {
                    unchecked.push(format!("{kind} clusters: {error}"));
                }
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        found_nothing &= report.healed.is_empty() && report.in_use.is_empty();
        for healed in &report.healed {
            left += usize::from(healed.outcome.is_err());
            text += &format!("{}: {healed}\n", healed.run);
        }
        let sort: &str = if kind.needs_context() { "context" } else { "kind cluster" };
        checked.extend(report.checked.iter().map(|name| format!("the {sort} {name}")));
        unchecked.extend(report.unchecked);
        text.extend(report.in_use.iter().map(|why| format!("skipped: {why}\n")));
        // The undo logs are the same for every provider.
        unreadable = report.unreadable;
    }
    for undo_log in &unreadable {
        let clusters: Vec<&str> = undo_log.affected_clusters.iter().map(|(_, cluster)| &**cluster).collect();
        let what = if clusters.is_empty() {
            "ignored an unreadable undo log that lists nothing to undo".to_owned()
        } else {
            left += 1;
            format!("an unreadable undo log may list faults on {}", clusters.join(", "))
        };
        text += &format!("{what}: {}\n", undo_log.why);
    }
    let mut elsewhere: Option<String> = None;
    if args.reached.context.is_none() {
        match runtime.block_on(look_at_current_context()) {
            Ok(Some((context, undos))) if undos.is_empty() => {
                checked.push(format!("the current context {context}"))
            }
            Ok(Some((context, undos))) => {
                text.extend(
                    undos.iter().map(|undo| format!("NOT UNDONE on the current context {context}: {undo}\n")),
                );
                left += undos.len();
                elsewhere = Some(format!(
                    "recoup changes a context's cluster only if you name it: run `{}`, with the --driver of the killed run",
                    Remedy::HealContext(context)
                ));
            }
            Ok(None) => {}
            Err(error) => unchecked.push(with_causes(&error)),
        }
    }
    text.extend(unchecked.iter().map(|why| format!("not checked: {why}\n")));
    let mut looked_at: Vec<String> = vec![format!("the undo logs in {}", runs.display())];
    looked_at.extend(checked);
    let subject: &str = match (found_nothing && left == 0, unchecked.is_empty()) {
        (true, true) => "nothing is left to undo; checked",
        (true, false) => "found nothing to undo, but checked only",
        (false, _) => "checked",
    };
    text += &format!("{subject} {}\n", humanize::list(looked_at));
    advise(&text)?;
    if left == 0 && unchecked.is_empty() {
        return Ok(Exit::Passed);
    } else if left == 0 {
        let help = "fix the problems above, or name the cluster of the killed run with --context";
        return Err(CliError::new(Exit::Inconclusive, "recoup could not check every cluster", help).into());
    }
    let message = format!("{} could not be undone", humanize::count(left, "change"));
    let again = Remedy::Heal(Some(runs.clone()));
    let help = again_with(&drivers.rejected())
        .or(elsewhere)
        .unwrap_or_else(|| format!("fix the problems above, then run `{again}` again"));
    Err(CliError::new(Exit::Unhealed, message, help).into())
}

/// Reads the pending undos on the cluster of the kubeconfig's current context, if there is one.
async fn look_at_current_context() -> Result<Option<(String, Vec<String>)>> {
    let Some(context) = KubeconfigOptions::default().current_context()? else { return Ok(None) };
    let provider =
        ExistingProvider::new(KubeconfigOptions { file: None, context: Some(context.clone()) }, None, false);
    let name = || format!("the current context {context}");
    let undos =
        timeout(LOOK_LIMIT, provider.pending_undos(&context)).await.with_context(name)?.with_context(name)?;
    Ok(Some((context, undos)))
}

/// Suggests a command that allows the drivers which this process denied. `None` if no driver was denied.
fn again_with(rejected: &[String]) -> Option<String> {
    let given = env::args_os().map(|word| quoted(&word.to_string_lossy()));
    let words = given.skip_while(|word| word != "heal").skip(1);
    let words: Vec<String> = words.chain(rejected.iter().map(|path| driver::option(path))).collect();
    let again = format!("{} {}", Remedy::Heal(None), words.join(" "));
    (!rejected.is_empty()).then(|| format!("if you trust the drivers above, run `{again}`"))
}
