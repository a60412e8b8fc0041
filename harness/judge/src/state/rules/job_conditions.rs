use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::JobConditions,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/job/#terminal-job-conditions",
    statement: "A Job with enough succeeded pods becomes Complete. The conditions Complete and Failed are \
        final and exclusive.",
    case: "a finished Job",
    exceptions: "Suspended Jobs, and Jobs that another controller manages.",
    symptoms: &["changed", "not-complete"],
    reads: &[Resource::Job],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 60,
            components: &[Process::KubeControllerManager, Process::Kubelet],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = cx.held::<Job>(Resource::Job, |job| job.is_finished() && !job.is_external);
    for (before, job) in cx.changes::<Job>(Resource::Job) {
        let has_changed = before.is_finished()
            && (before.is_complete, before.is_failed) != (job.is_complete, job.is_failed);
        if !job.is_external && (has_changed || (job.is_complete && job.is_failed)) {
            let message = format!(
                "the Job's conditions changed to Complete={} and Failed={}",
                job.is_complete, job.is_failed
            );
            cases.push(job.violated("changed", message));
        }
    }
    cases
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for job in cx
        .all::<Job>(Resource::Job, now)
        .filter(|job| !job.is_finished() && !job.is_external && !job.is_deleting() && !job.is_suspended)
    {
        let has_enough =
            job.completions.is_some_and(|completions| completions > 0 && job.succeeded >= completions);
        // Nothing rejects the pods of a canary Job, so it must always have a pod or be finished.
        if (has_enough || job.is_canary()) && cx.dependents::<Pod>(job.meta, now).all(|pod| pod.is_terminal())
        {
            cases.push(
                job.violated(
                    "not-complete",
                    "the Job has no running pod, but is neither Complete nor Failed",
                ),
            );
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    let condition = |name: &str| json!({"status": {"conditions": [{"type": name, "status": "True"}]}});
    cluster.add(0, Resource::Job, "job", json!({"spec": {"completions": 1}, "status": {"succeeded": 1}}));
    cluster.patch(if symptom == "not-complete" { 100 } else { 10 }, "job", condition("Complete"));
    cluster.add(0, Resource::Job, "queued", json!({"spec": {"suspend": true}}));
    cluster.patch(110, "job", condition(if symptom == "changed" { "Failed" } else { "Complete" }));
}
