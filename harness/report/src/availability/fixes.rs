//! What to fix: the confirmed risks, and then the failures that no risk explains.

use recoup_model::{
    cluster::{function::ClusterFunction, risk::Risk},
    humanize,
    result::{
        availability::{Availability, Clue, Explanation, Origin},
        coverage::{FunctionOutage, OutagePhase},
    },
    trials::repetition::{distinct, group},
};

use super::names;
use crate::text::sentence;

/// The text for one cause.
pub(super) struct Fix {
    pub headline: String,
    pub details: Vec<String>,
}

/// Says when which functions failed, with one sentence for each phase of an experiment.
pub(crate) fn describe_outages(
    outages: &[FunctionOutage],
    when: impl Fn(&str, OutagePhase) -> String,
) -> Vec<String> {
    let phases = group(outages.iter().map(|outage| ((&outage.experiment, outage.phase), outage)));
    let sentences = phases.into_iter().map(|((experiment, phase), outages)| {
        let functions = group(outages.iter().map(|outage| (outage.function, ())))
            .into_iter()
            .map(|(function, _)| function);
        let longest = outages.iter().map(|outage| outage.duration).max().unwrap_or_default();
        let bound: &str = if outages.iter().all(|outage| outage.recovered) { "" } else { "at least " };
        (
            format!("{} failed for {bound}", names::functions(&Vec::from_iter(functions))),
            (when(experiment, phase), longest),
        )
    });
    let merged = group(sentences).into_iter().map(|(what, cases)| {
        let shortest = cases.iter().map(|(_, longest)| *longest).min().unwrap_or_default();
        format!(
            "{what}{:.0} s {}",
            shortest.0.as_secs_f64(),
            humanize::list(cases.into_iter().map(|(when, _)| when))
        )
    });
    merged.collect()
}

pub(super) fn fixes(found: &Availability) -> Vec<Fix> {
    found.causes.iter().map(|cause| fix(found, cause)).collect()
}

fn fix(found: &Availability, Explanation { origin, failures, error, components }: &Explanation) -> Fix {
    let when = |experiment: &str, phase: OutagePhase| names::when(found, experiment, phase);
    match origin {
        Origin::Risk { result } => {
            let mut details: Vec<String> =
                vec![format!("Confirmed: {}.", describe_outages(&result.outages, when).join("; "))];
            details.extend(error.iter().map(|error| format!("Error: {error}")));
            details.extend(components.iter().cloned().chain([identity(&result.risk)]));
            Fix { headline: result.risk.to_string(), details }
        }
        Origin::Function { function, with_any_node, clues } => {
            let times = failures.iter().filter(|failure| failure.function == *function).map(|failure| {
                match failure.phase == OutagePhase::DuringFault && with_any_node.contains(&failure.experiment)
                {
                    true => "whichever control plane node was lost".to_owned(),
                    false => when(&failure.experiment, failure.phase),
                }
            });
            let times: Vec<String> = distinct(times);
            Fix {
                headline: sentence(&format!(
                    "{function} failed {}. No risk explains this.",
                    humanize::list(times)
                )),
                details: error
                    .as_deref()
                    .map(sentence)
                    .into_iter()
                    .chain(clues.iter().map(|clue| advice(found, *function, clue)))
                    .chain(components.iter().cloned())
                    .collect(),
            }
        }
    }
}

/// What a clue means, and what to check.
fn advice(found: &Availability, function: ClusterFunction, clue: &Clue) -> String {
    const ADDRESS: &str = "If it is a virtual IP, check that its manager runs on every control plane node. If it is a \
                           load balancer, check that it has all API servers, with health checks.";
    const QUORUM: &str = "Look for a stale etcd member with `etcdctl member list`.";
    match clue {
        Clue::ApiAddressFailed => format!(
            "Likely cause: another API server accepted writes meanwhile, so the address in the kubeconfig does not fail \
             over. {ADDRESS}"
        ),
        Clue::ApiServersFailed => {
            format!(
                "Likely cause: the other API servers failed too, as they do if etcd loses its quorum. {QUORUM}"
            )
        }
        Clue::ApiServersUnobserved => format!(
            "recoup cannot reach each API server, so the cause is unknown. {QUORUM} Then test the address in the \
             kubeconfig. {ADDRESS}"
        ),
        Clue::KubeletsPinned { nodes } => format!(
            "The API worked meanwhile, so these kubelets probably reach it only through {}. Point `server` in their \
             kubeconfig at the load balancer. If it names a local proxy, list all API servers in that proxy.",
            names::nodes(found, nodes)
        ),
        Clue::AddOnsDown { workloads } => format!(
            "Likely cause: {} had no ready pod meanwhile. If {function} needs that add-on, check whether it can run on \
             several nodes.",
            humanize::list(workloads)
        ),
    }
}

/// The names with which a user accepts the risk, and the reason if it is accepted.
pub(crate) fn identity(Risk { rule, object, accepted, .. }: &Risk) -> String {
    let object: String = if object.is_empty() { String::new() } else { format!(", object \"{object}\"") };
    let accepted: String = accepted
        .as_ref()
        .map(|reason| format!("; accepted: {}", reason.trim_end_matches('.')))
        .unwrap_or_default();
    format!("Rule {rule}{object}{accepted}.")
}
