use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::JobCounters,
    level: Level::Guaranteed,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/job/#job-tracking-with-finalizers",
    statement: "The counters of a Job never decrease, and count each succeeded pod once.",
    case: "a Job with a finished pod",
    exceptions: "Indexed Jobs, and Jobs that another controller manages.",
    symptoms: &["decreased", "counted-twice", "not-counted"],
    reads: &[Resource::Job, Resource::Pod],
    requires: Requires::Nothing,
    checks: &[
        Check::Never(transitions),
        Check::Converges(Convergence {
            within: 30,
            components: &[Process::KubeControllerManager],
            differences,
        }),
    ],
    #[cfg(test)]
    control,
};

/// The number of the Job's pods that have succeeded by a time, including those that are gone.
pub(super) fn succeeded_pods(cx: &Context<'_>, job: Object<'_, Job>, by: Offset) -> u32 {
    // A pod that is deleted before it has finished counts as failed.
    let has_succeeded = |pod: Object<'_, Pod>| pod.phase == PodPhase::Succeeded && !pod.is_deleting();
    cx.dependent_tracks(job.meta).filter(|pod| pod.during(Offset(0), by).any(has_succeeded)).count() as u32
}

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.held::<Job>(Resource::Job, |job| job.succeeded + job.failed > 0 && !job.is_external);
    for (before, job) in cx.changes::<Job>(Resource::Job).into_iter().filter(|(_, job)| !job.is_external) {
        if job.failed < before.failed || (job.succeeded < before.succeeded && !job.is_indexed) {
            cases
                .push(job.violated("decreased", "the Job's `status.succeeded` or `status.failed` decreased"));
        }
        let first = &job.track.versions[0];
        let pods = cx.dependent_tracks(job.meta).count() as u32;
        if first.is_live && job.succeeded.max(job.failed) > pods {
            let case = job.violated(
                "counted-twice",
                format!("the Job's status counts more finished pods than the {pods} that the Job created"),
            );
            cases.extend(cx.if_watched(case, &[Resource::Pod], first.at));
        }
    }
    cases
}

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for job in cx.all::<Job>(Resource::Job, now) {
        if !job.is_finished() && !job.is_indexed && !job.is_external && !job.is_deleting() {
            let pods = succeeded_pods(cx, job, now);
            let case = || {
                job.violated(
                    "not-counted",
                    format!("the Job's status counts only {} of {pods} succeeded pods", job.succeeded),
                )
            };
            cases.extend((job.succeeded < pods).then(|| Case { key: job.succeeded.to_string(), ..case() }));
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.add(10, Resource::Job, "job", json!({})).pod(11, "a", owned_by(Resource::Job, "job"));
    cluster.patch(12, "a", phase("Succeeded"));
    let counts = match symptom {
        "decreased" => [1, 0, 1],
        "counted-twice" => [1, 1, 2],
        "not-counted" => [0; 3],
        _ => [1; 3],
    };
    for (time, count) in (13..).zip(counts) {
        cluster.patch(time, "job", json!({"status": {"succeeded": count}}));
    }
}
