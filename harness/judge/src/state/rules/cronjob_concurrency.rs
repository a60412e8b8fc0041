use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::CronjobConcurrency,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/#concurrency-policy",
    statement: "A CronJob with `concurrencyPolicy: Forbid` has at most one unfinished Job.",
    case: "a new Job of a CronJob that forbids concurrency",
    exceptions: "Jobs that were created manually. A scheduled time may have no Job.",
    symptoms: &["concurrent"],
    reads: &[Resource::CronJob, Resource::Job],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for job in cx.creations::<Job>(Resource::Job).filter(|job| !job.is_manual) {
        let Some(cron_job) = cx.owner::<CronJob>(job.meta, Resource::CronJob, job.at) else { continue };
        cases.extend(cron_job.forbids_concurrency.then(|| cron_job.held()));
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
            let case = Case { at: job.at, ..cron_job.violated("concurrent", message) };
            cases.extend(cx.if_watched(case, RULE.reads, job.at));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.add(0, Resource::CronJob, "cron", json!({"spec": {"concurrencyPolicy": "Forbid"}}));
    cluster.add(10, Resource::Job, "a", owned_by(Resource::CronJob, "cron"));
    if symptom.is_empty() {
        cluster.remove(60, "a");
    }
    cluster.add(70, Resource::Job, "b", owned_by(Resource::CronJob, "cron"));
}
