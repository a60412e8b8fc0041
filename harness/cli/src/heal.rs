//! `recoup heal`: undoes what killed runs have left on clusters.

use std::sync::Arc;

use anyhow::Result;
use recoup_clusters::{ClusterError, Provider, existing::ExistingProvider, select::provider};
use recoup_engine::{EngineError, heal::heal as heal_clusters, runtime, undo_log};
use recoup_model::{cluster::topology::ProviderKind, remedy::Remedy};

use crate::{
    args, consent,
    exit::{CliError, Exit},
    output::print,
};

pub fn heal(args: &args::Heal) -> Result<Exit> {
    for driver in &args.driver {
        consent::allow(driver)?;
    }
    let runs = &args.runs.dir;
    let runtime = runtime::real_time()?;
    let (mut text, mut left) = (String::new(), 0);
    let (mut found_nothing, mut all_checked) = (true, true);
    let mut unreadable = Vec::new();
    let within_runtime = runtime.enter();
    let (image, starts_agents) = (args.workload_image.clone(), args.workload_image.is_some());
    let providers: [Arc<dyn Provider>; 3] = [
        provider(ProviderKind::Kind),
        provider(ProviderKind::Sim),
        Arc::new(ExistingProvider::new(args.reached.options(), image, starts_agents)),
    ];
    drop(within_runtime);
    for provider in providers {
        let kind = provider.kind();
        let report = match runtime.block_on(heal_clusters(runs, &*provider)) {
            Ok(report) => report,
            // Without Docker, only the undo logs show what is left.
            Err(EngineError::Cluster(error @ ClusterError::Missing { .. })) => {
                let found = undo_log::find(runs)?;
                let clusters = found.unhealed.iter().flat_map(|(_, undo_log)| undo_log.open_clusters());
                left += clusters.filter(|(of, _)| *of == kind).count();
                text += &format!("{kind} clusters were not checked: {error}\n");
                all_checked = false;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        found_nothing &= report.healed.is_empty() && report.in_use.is_empty();
        for healed in &report.healed {
            left += usize::from(healed.outcome.is_err());
            text += &format!("{}: {healed}\n", healed.run);
        }
        all_checked &= report.unchecked.is_empty();
        text.extend(report.unchecked.iter().map(|why| format!("not checked: {why}\n")));
        text.extend(report.in_use.iter().map(|why| format!("left alone: {why}\n")));
        // The undo logs are the same for every provider.
        unreadable = report.unreadable;
    }
    for undo_log in &unreadable {
        let clusters: Vec<&str> = undo_log.affected_clusters.iter().map(|(_, cluster)| &**cluster).collect();
        let what = if clusters.is_empty() {
            "ignored, because it lists nothing to undo".to_owned()
        } else {
            left += 1;
            format!("it may list undos for {}", clusters.join(", "))
        };
        text += &format!("{what}: {}\n", undo_log.why);
    }
    if found_nothing && left == 0 {
        let clusters = if all_checked { ", on the clusters and" } else { "" };
        text += &format!("nothing is left to undo{clusters} in {}\n", runs.display());
    }
    print(&text)?;
    if left == 0 {
        return Ok(Exit::Passed);
    }
    let message = format!("{left} things could not be undone");
    let again = Remedy::Heal(Some(runs.clone()));
    let help =
        consent::advise_heal().unwrap_or_else(|| format!("fix the problems above, then run `{again}` again"));
    Err(CliError::new(Exit::Unhealed, message, help).into())
}
