//! Gives upgrades the release that the user has named.

use anyhow::{Context, Result};
use recoup_clusters::kind::find_release;
use recoup_engine::runtime;
use recoup_model::{faults::Step, plan::Plan};

/// Finds the release's node image if a plan needs it. Plans that get none are skipped.
pub fn assign_release(plans: &mut [Plan], wanted: Option<&str>) -> Result<()> {
    let Some(wanted) = wanted.filter(|wanted| !wanted.is_empty() && plans.iter().any(Plan::lacks_release))
    else {
        return Ok(());
    };
    let image = runtime::real_time()?.block_on(find_release(wanted)).context("the release to upgrade to")?;
    for step in plans.iter_mut().flat_map(|plan| &mut plan.steps) {
        if let Step::Upgrade(upgrade) = step {
            upgrade.to = Some(image.clone());
        }
    }
    Ok(())
}
