use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::CronjobConcurrency,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/#concurrency-policy",
    statement: "A CronJob with `concurrencyPolicy: Forbid` has at most one unfinished Job.",
    exceptions: "Jobs that were created manually. A scheduled time may have no Job.",
    symptoms: &["concurrent"],
    reads: &[Resource::CronJob, Resource::Job],
    requires: Requires::Nothing,
    checks: &[Check::Never(violations)],
    #[cfg(test)]
    control,
};

fn violations<'h>(cx: &Context<'h>) -> Vec<Finding<'h>> {
    let mut found: Vec<Finding<'h>> = Vec::new();
    for job in cx.creations::<Job>(Resource::Job).filter(|job| !job.is_manual) {
        let Some(cron_job) = cx.owner::<CronJob>(job.meta, Resource::CronJob, job.at) else { continue };
        let mut recent = cron_job.track.during::<CronJob>(cx.oldest_cache(job.at), job.at.plus(SKEW));
        let mut others =
            cx.dependents::<Job>(cron_job.meta, job.at).filter(|other| other.meta.uid != job.meta.uid);
        if recent.all(|version| version.forbids_concurrency)
            && let Some(other) =
                others.find(|other| !other.is_finished() && !other.is_manual && !other.is_deleting())
        {
            let message = format!(
                "the CronJob created Job {} while Job {} was unfinished",
                job.meta.name, other.meta.name
            );
            found.push(Finding { at: job.at, ..cron_job.finding("concurrent", message) });
        }
    }
    found
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let policy = if symptom.is_empty() { "Allow" } else { "Forbid" };
    cluster.add(0, Resource::CronJob, "cron", json!({"spec": {"concurrencyPolicy": policy}}));
    cluster.add(10, Resource::Job, "a", owned_by(Resource::CronJob, "cron"));
    cluster.add(70, Resource::Job, "b", owned_by(Resource::CronJob, "cron"));
}
