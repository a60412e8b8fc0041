use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::JobPods,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/workloads/controllers/job/#handling-pod-and-container-failures",
    statement: "A Job creates no pod after it has finished or enough of its pods have succeeded. The \
                Kubernetes documentation warns that the same command may sometimes start twice.",
    case: "a Job that creates a pod or has finished",
    exceptions: "Indexed Jobs, and Jobs that another controller manages.",
    symptoms: &["extra-pod", "several-completions"],
    reads: &[Resource::Job, Resource::Pod],
    requires: Requires::Nothing,
    checks: &[Check::Never(transitions)],
    #[cfg(test)]
    control,
};

fn transitions<'h>(cx: &Context<'h>) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> =
        cx.held::<Job>(Resource::Job, |job| job.is_finished() && !job.is_indexed && !job.is_external);
    for pod in cx.creations::<Pod>(Resource::Pod) {
        let job = cx.owner::<Job>(pod.meta, Resource::Job, pod.at);
        let Some(job) = job.filter(|job| !job.is_indexed && !job.is_external) else { continue };
        cases.push(job.held());
        let was_finished = job.track.at::<Job>(pod.at.minus(SKEW)).is_some_and(|job| job.is_finished());
        let succeeded = super::job_counters::succeeded_pods(cx, job, pod.at);
        if was_finished || job.completions.is_some_and(|completions| succeeded >= completions) {
            let message = format!("the Job created pod {} after its work was done", pod.meta.name);
            let symptom =
                if job.completions > Some(1) && !was_finished { "several-completions" } else { "extra-pod" };
            cases.push(Case { at: pod.at, ..job.violated(symptom, message) });
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.add(0, Resource::Job, "job", json!({"spec": {"completions": 1}})).pod(
        0,
        "a",
        owned_by(Resource::Job, "job"),
    );
    if symptom == "several-completions" {
        cluster.patch(0, "job", json!({"spec": {"completions": 2}}));
        cluster.pod(0, "c", owned_by(Resource::Job, "job")).patch(5, "c", phase("Succeeded"));
    }
    cluster.patch(10, "a", phase(if symptom.is_empty() { "Failed" } else { "Succeeded" }));
    cluster.pod(11, "b", owned_by(Resource::Job, "job"));
}
