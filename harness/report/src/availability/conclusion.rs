//! Words the verdict on a cluster's availability.

use recoup_model::{
    cluster::{discovery::GapState, function::ClusterFunction},
    humanize,
    result::availability::{
        Applications, Availability, AvailabilityFailure, AvailabilityVerdict, LossType, Missing,
    },
};

use super::names;
use crate::text::sentence;

const SOUND: &str = "no function depends on a single tested node, and every node came back";

/// The number of workloads that the conclusion names.
const NAMED: usize = 4;

pub(crate) fn conclusion(found: &Availability) -> String {
    let details: String = of_control_plane(found);
    let [overall, own] = match found.control_plane {
        AvailabilityVerdict::HighlyAvailable => ["Highly available", "is highly available"],
        AvailabilityVerdict::PartlyTested => ["Partly tested", "is partly tested"],
        AvailabilityVerdict::NotHighlyAvailable => ["Not highly available", "is not highly available"],
        AvailabilityVerdict::NotConfirmed => {
            ["High availability is not confirmed", "is not confirmed to be highly available"]
        }
    };
    let Some(Applications { failed, inconclusive, tested_workers, workers }) = &found.applications else {
        return format!("{overall}: {details}");
    };
    let tested: String = if *workers == 0 {
        String::new()
    } else {
        format!(" ({tested_workers} of {} tested)", humanize::count(*workers, "worker"))
    };
    if !failed.is_empty() {
        let more: Option<String> = (failed.len() > NAMED).then(|| format!("{} more", failed.len() - NAMED));
        let names: String = humanize::list(failed.iter().take(NAMED).cloned().chain(more));
        let lost: String = format!("{names} did not survive the loss or the return of a node{tested}.");
        // The control plane's failure comes first, because it may have caused that of the applications.
        match found.control_plane {
            AvailabilityVerdict::NotHighlyAvailable => format!("{overall}: {details} {lost}"),
            _ => format!("Not highly available: {lost} The control plane {own}: {details}"),
        }
    } else if found.verdict != found.control_plane {
        format!(
            "High availability is not confirmed: the result for the applications is incomplete{tested}. The control plane {own}: {details}"
        )
    } else if *inconclusive {
        format!("{overall}: {details}")
    } else {
        format!(
            "{overall}: {details} The applications that are meant to survive did, and all came back{tested}."
        )
    }
}

/// What follows the verdict on the control plane.
fn of_control_plane(found: &Availability) -> String {
    // The same members are missing whichever node is lost, and each experiment's result says so.
    let is_quorum =
        |failure: &&AvailabilityFailure| matches!(failure, AvailabilityFailure::QuorumLoss { .. });
    let listed = found
        .failures
        .iter()
        .find(is_quorum)
        .into_iter()
        .chain(found.failures.iter().filter(|failure| !is_quorum(failure)));
    let (others, failures): (Vec<_>, Vec<_>) =
        listed.partition(|failure| matches!(failure, AvailabilityFailure::Experiment { .. }));
    let [others, failures] = [others, failures].map(|failures| {
        Vec::from_iter(failures.into_iter().map(|failure| describe(found, failure))).join("; ")
    });
    let missing: String =
        humanize::list(found.missing.iter().map(|missing| describe_missing(found, missing)));
    let accepted: usize = found.accepted.iter().filter(|result| result.risk.accepted.is_some()).count();
    let exceptions = [(accepted, "accepted outage"), (found.accepted.len() - accepted, "minor outage")];
    let exceptions = exceptions.into_iter().filter(|(number, _)| *number > 0);
    let accepted: String =
        match humanize::list(exceptions.map(|(number, what)| humanize::count(number, what))) {
            list if list.is_empty() => list,
            list => format!("apart from {list}, "),
        };
    let reboots: &str = if found.isolated { " Reboots were not tested." } else { "" };
    let broken: String = already_broken(found);
    let sound = format!("{accepted}{SOUND}.{reboots}{broken}");
    match found.control_plane {
        AvailabilityVerdict::HighlyAvailable => sound,
        AvailabilityVerdict::PartlyTested => {
            format!("{sound} The selected experiments do not cover {missing}.")
        }
        AvailabilityVerdict::NotHighlyAvailable if others.is_empty() => {
            format!("{failures}.")
        }
        AvailabilityVerdict::NotHighlyAvailable => {
            format!("{failures}. In addition, {others}.")
        }
        AvailabilityVerdict::NotConfirmed if !others.is_empty() => {
            format!("no function failed, but {others}.")
        }
        AvailabilityVerdict::NotConfirmed if !missing.is_empty() => {
            let host: &str = if found.busy_host { "the host was busy or too small, and " } else { "" };
            format!("{host}there is no complete result for {missing}.{broken}")
        }
        AvailabilityVerdict::NotConfirmed => format!("{}. Otherwise, {sound}", why_open(found)),
    }
}

/// Why a cluster whose nodes have all passed is not called highly available.
fn why_open(found: &Availability) -> String {
    match (found.failed_experiments, found.untested_risks) {
        (failed @ 1.., _) => format!("{} failed", humanize::count(failed, "other experiment")),
        (_, 1) => "1 risk of an outage was not tested".to_owned(),
        (_, risks @ 2..) => format!("{risks} risks of an outage were not tested"),
        _ if found.partly_inspected => "recoup could not read all of the configuration".to_owned(),
        _ => "a selected experiment did not run".to_owned(),
    }
}

fn already_broken(found: &Availability) -> String {
    match Vec::from_iter(
        found.gaps.iter().filter(|gap| gap.state == GapState::Broken && !gap.function.is_of_user()),
    )[..]
    {
        [] => String::new(),
        [gap] => {
            format!(" {}", sentence(&format!("{} was already broken before the first fault", gap.title())))
        }
        ref gaps => format!(
            " {} were already broken before the first fault.",
            humanize::count(gaps.len(), "function")
        ),
    }
}

fn describe_missing(found: &Availability, missing: &Missing) -> String {
    match missing {
        Missing::Node { node } => names::nodes(found, std::slice::from_ref(node)),
        Missing::Row { row } if found.rows[*row].loss.r#type == LossType::PowerCut => {
            "the power cut".to_owned()
        }
        Missing::Row { row } if found.control_plane == AvailabilityVerdict::PartlyTested => {
            format!("all functions without {}", names::label(found, &found.rows[*row].loss))
        }
        Missing::Row { row } => names::label(found, &found.rows[*row].loss),
        Missing::ControlPlane => "the control plane".to_owned(),
        Missing::Worker => "a worker".to_owned(),
    }
}

/// Says something about some functions, with the verb in the singular or the plural.
fn clause(functions: &[ClusterFunction], verb: [&str; 2], rest: &str) -> String {
    // Every other function may be a consequence.
    let functions: &[ClusterFunction] =
        if functions.contains(&ClusterFunction::Api) { &[ClusterFunction::Api] } else { functions };
    format!("{} {} {rest}", names::functions(functions), verb[usize::from(functions.len() > 1)])
}

fn describe(found: &Availability, failure: &AvailabilityFailure) -> String {
    let loss = |row: &usize| {
        let loss = &found.rows[*row].loss;
        (loss.r#type, names::nodes(found, &loss.nodes), names::nodes(found, &loss.rebooted))
    };
    match failure {
        AvailabilityFailure::QuorumLoss { reason } => reason.clone(),
        AvailabilityFailure::AnyControlPlaneNode { functions } => {
            clause(functions, ["fails", "fail"], "whichever control plane node is lost")
        }
        AvailabilityFailure::DuringLoss { row, functions } => match loss(row) {
            (LossType::Overlap, lost, rebooted) => {
                clause(functions, ["fails", "fail"], &format!("if {rebooted} reboots while {lost} is off"))
            }
            (_, lost, _) => clause(functions, ["depends", "depend"], &format!("on {lost}")),
        },
        AvailabilityFailure::NoRejoin { row } => format!("{} does not rejoin the cluster", loss(row).1),
        AvailabilityFailure::DataLoss { row } => match loss(row) {
            (LossType::PowerCut, ..) => "an etcd member loses its data in a power cut".to_owned(),
            (_, lost, _) => format!("{lost} loses etcd's data in a reboot"),
        },
        AvailabilityFailure::AfterReturn { row, functions } => {
            let event: String = match loss(row) {
                (LossType::PowerCut, ..) => "from a power cut".to_owned(),
                (LossType::Overlap, lost, rebooted) => format!("when {rebooted} and {lost} return"),
                (LossType::Nodes, lost, _) => format!("when {lost} returns"),
            };
            clause(functions, ["does", "do"], &format!("not recover {event}"))
        }
        AvailabilityFailure::Experiment { experiment, reason } => format!("{experiment} failed ({reason})"),
    }
}
