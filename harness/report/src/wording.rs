//! The wording that all reports share.

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    cluster::topology::Fingerprint,
    humanize,
    remedy::Remedy,
    result::{
        ExperimentResult, FaultWindow, Measure, MilestoneResult, Outage, Reason, ReasonKind, RunResult,
        SIDE_EFFECT, StreamResult, SuggestedFix, Topic, Verdict, Verdicts,
    },
    streams::is_declared,
    suite::{Since, When, Within},
    time::Offset,
};

use crate::text::sentence;

pub(crate) const SIMULATED: &str = "SIMULATED: these results prove nothing about a real cluster.";

pub(crate) const INCOMPLETE: &str =
    "Results may be incomplete: the run was interrupted, its record is truncated, or a shard is missing.";

/// The mark after the name of a simulated experiment.
pub(crate) fn mark(simulated: bool) -> &'static str {
    if simulated { " (SIMULATED)" } else { "" }
}

/// The first fault. Request load counts only if it is the only fault.
pub(crate) fn first_fault(experiment: &ExperimentResult) -> Option<&FaultWindow> {
    let faults = &experiment.faults;
    let is_load = |fault: &&FaultWindow| ["load", "services", "slowRequests"].contains(&&*fault.key);
    faults.iter().find(|fault| !is_load(fault)).or(faults.first())
}

/// The nodes that the faults targeted, as a suffix such as ` (on cp1 and cp2)`. Empty if there are none.
pub(crate) fn tested_nodes<'a>(results: impl IntoIterator<Item = &'a ExperimentResult>) -> String {
    let nodes: BTreeSet<&String> =
        results.into_iter().flat_map(|result| &result.faults).flat_map(|fault| &fault.targets).collect();
    match nodes.len() {
        0 => String::new(),
        1..=3 => format!(" (on {})", humanize::list(nodes)),
        count => format!(" (on {count} nodes)"),
    }
}

pub(crate) fn fault_time(experiment: &ExperimentResult) -> Offset {
    first_fault(experiment).map_or(experiment.started, |fault| fault.from)
}

/// A measured time without its bounds.
pub(crate) fn time(measure: &Measure) -> String {
    match measure {
        Measure::Measured { value, .. } => humanize::delay(value.0),
        Measure::NotSeen { .. } => "no failure".into(),
        Measure::Censored { more_than } => format!("more than {more_than}"),
        Measure::Unknown => "unknown".into(),
    }
}

pub(crate) fn bounded_time(measure: &Measure) -> String {
    match measure {
        Measure::Measured { .. } => measure.to_string(),
        Measure::NotSeen { resolution } => format!("no failure, or one shorter than {resolution}"),
        Measure::Censored { more_than } => format!("not reached within {more_than}, when observation ended"),
        Measure::Unknown => "could not be measured".into(),
    }
}

/// The budget of a milestone, if it has one: `budget 10 s` or `predicted 8 s to 10 s`.
pub(crate) fn budget(milestone: &MilestoneResult) -> Option<String> {
    let least = milestone.milestone.at_least;
    let budget = milestone.budget();
    if let (Some(Within::Predicted), Some(prediction)) = (milestone.milestone.within, &milestone.prediction) {
        let least = least.map(|least| format!(", not before {least}")).unwrap_or_default();
        return Some(format!("predicted {prediction}{least}"));
    }
    match (least, budget) {
        (None, None) => milestone.milestone.decides().then(|| "no prediction".into()),
        (None, Some(within)) => Some(format!("budget {within}")),
        (Some(least), None) => Some(format!("not before {least}")),
        (Some(least), Some(within)) => Some(format!("allowed {least} to {within}")),
    }
}

/// The fraction of a milestone's budget that was used. It is above 1 if the budget was exceeded.
fn used_budget(milestone: &MilestoneResult) -> Option<f64> {
    let within = milestone.budget()?.0.as_secs_f64();
    let (Measure::Measured { value: time, .. } | Measure::Censored { more_than: time }) = milestone.measure
    else {
        return None;
    };
    (within > 0.0).then(|| time.0.as_secs_f64() / within)
}

/// The milestone that used the largest fraction of its budget, with that fraction.
pub(crate) fn tightest_budget<'a>(
    experiments: impl IntoIterator<Item = &'a ExperimentResult>,
) -> Option<(f64, &'a MilestoneResult)> {
    let milestones = experiments.into_iter().flat_map(|experiment| &experiment.milestones);
    milestones.filter_map(|one| Some((used_budget(one)?, one))).max_by(|a, b| a.0.total_cmp(&b.0))
}

/// A milestone as a clause: `new leader after 1.4 s (budget 10 s)`.
fn describe_milestone(milestone: &MilestoneResult) -> String {
    let name = &milestone.milestone.name;
    let since = milestone.milestone.since;
    let result = match &milestone.measure {
        Measure::Measured { value, .. } if since == Since::Fault && !value.0.is_zero() => {
            format!("{name} after {value}")
        }
        Measure::Measured { value, .. } => format!("{name} {} after {since}", humanize::delay(value.0)),
        Measure::NotSeen { .. } => format!("{name}: no failure"),
        Measure::Censored { more_than } => format!("{name}: not reached within {more_than} after {since}"),
        Measure::Unknown => format!("{name} could not be measured"),
    };
    format!("{result} ({})", budget(milestone).unwrap_or_else(|| "no budget".to_owned()))
}

/// The milestones with a result for the summary, the most important first.
fn key_milestones(experiment: &ExperimentResult) -> Vec<&MilestoneResult> {
    let rank = |milestone: &&MilestoneResult| match milestone.milestone.when {
        _ if milestone.verdict == Verdict::Fail => 0,
        When::NewLeader | When::NewHolder(_) | When::Replaced | When::CaughtUp => 1,
        When::NotReady | When::Ready | When::StaleGone | When::LastWrongAnswer(_) => 2,
        When::Stable(_) => 3,
        When::Tainted | When::Evicted | When::Deleted | When::Gone | When::Succeeds(_) | When::NoLeader => 4,
        When::Fails(_) => 5,
    };
    let none_decides = experiment.milestones.iter().all(|one| !one.milestone.decides());
    let is_key = |one: &&MilestoneResult| {
        one.verdict == Verdict::Fail
            || (budget(one).is_some() && matches!(one.measure, Measure::Measured { .. }))
            || (none_decides && experiment.assertions.is_empty())
    };
    let mut key: Vec<&MilestoneResult> = experiment.milestones.iter().filter(is_key).collect();
    key.sort_by_key(rank);
    key
}

pub(crate) fn longest_outage(stream: &StreamResult, ended: Offset) -> Option<&Outage> {
    stream.outages.iter().max_by_key(|outage| outage.length(ended))
}

/// The name prefixes of API streams, each with a description of its outage, the most important first. The
/// streams for Leases, nodes and pods rotate through the API servers.
const API: [(&str, &str); 6] = [
    ("api/write/lb/", "no writes"),
    ("api/read/lb/", "no reads"),
    ("api/", "requests to individual API servers failed"),
    ("lease/", "requests to individual API servers failed"),
    ("nodes", "requests to individual API servers failed"),
    ("pods", "requests to individual API servers failed"),
];

/// Requests to the echo pods through a Service or an Ingress.
const WORKLOAD: [(&str, &str); 2] = [
    ("workload/service/", "no response from the echo Service on one node"),
    ("ingress/", "no response through the ingress controller on one node"),
];

/// Requests to the pods that ran when the experiment began.
const PODS: [(&str, &str); 1] = [("workload/pod/", "no response from an echo pod")];

fn outages_since(stream: &StreamResult, fault: Offset) -> impl Iterator<Item = &Outage> {
    stream.outages.iter().filter(move |outage| outage.lasts_until(fault))
}

/// Whether the outage affected a keep-alive connection that the load balancer had pinned to a failing API
/// server, while the same requests succeeded on other connections.
fn stays_with_one_server(experiment: &ExperimentResult, stream: &StreamResult, worst: &Outage) -> bool {
    let fault = fault_time(experiment);
    let ended = experiment.ended;
    let Some(kind) = stream.name.strip_suffix("lb/reused") else { return false };
    let is_short = |outage: &Outage| outage.length(ended) * 2 < worst.length(ended);
    let mut others =
        experiment.streams.iter().filter(|other| other.name != stream.name && other.name.starts_with(kind));
    // A short outage can fall between two requests of another stream.
    worst.length(ended) > Duration::from_secs(5)
        && others.any(|other| outages_since(other, fault).all(is_short))
}

/// Describes the longest user-visible outage since the fault, as a clause. Failed requests take precedence;
/// slow requests are added if they lasted more than twice as long.
fn user_outage(experiment: &ExperimentResult, views: &[(&str, &str)]) -> Option<String> {
    let fault = fault_time(experiment);
    let length = |outage: &Outage| outage.length(experiment.ended);
    let longest = |slow: bool| {
        views.iter().find_map(|(prefix, what)| {
            let streams = experiment.streams.iter().filter(|stream| stream.name.starts_with(prefix));
            let outages =
                streams.flat_map(|stream| outages_since(stream, fault).map(move |outage| (stream, outage)));
            let (stream, worst) = outages
                .filter(|(_, outage)| outage.is_slow() == slow)
                .max_by_key(|(_, outage)| length(outage))?;
            Some((length(worst), describe_outage(experiment, stream, worst, what)))
        })
    };
    match (longest(false), longest(true)) {
        (Some((failed, first)), Some((slow, second))) if slow > 2 * failed => {
            Some(format!("{first}; {second}"))
        }
        (failed, slow) => failed.or(slow).map(|(_, clause)| clause),
    }
}

/// Outages separated by less than this belong to one period of intermittent failures.
const MAX_INTERMITTENT_GAP: Duration = Duration::from_secs(5);

/// Describes the worst period of intermittent failures, for example `50 % of 20 s`, if the `worst` single
/// outage understates it.
fn intermittent_period(
    experiment: &ExperimentResult,
    stream: &StreamResult,
    worst: &Outage,
) -> Option<String> {
    let ended = experiment.ended;
    let alike = outages_since(stream, fault_time(experiment)).filter(|one| one.is_slow() == worst.is_slow());
    let all: Vec<&Outage> = alike.collect();
    let down = |run: &[&Outage]| run.iter().map(|one| one.length(ended)).sum::<Duration>();
    let runs =
        all.chunk_by(|one, next| next.start().since(one.end().unwrap_or(ended)) < MAX_INTERMITTENT_GAP);
    let run = runs.max_by_key(|run| down(run)).filter(|run| down(run) > worst.length(ended) * 2)?;
    let span = run.last()?.end().unwrap_or(ended).since(run.first()?.start());
    Some(format!(
        "{:.0} % of {}",
        (down(run).div_duration_f64(span) * 100.0).clamp(1.0, 99.0),
        duration(span)
    ))
}

fn describe_outage(
    experiment: &ExperimentResult,
    stream: &StreamResult,
    worst: &Outage,
    what: &str,
) -> String {
    let (mut what, counted) = match worst.is_slow() {
        true => (what.replacen("no ", "slow ", 1).replace("failed", "were slow"), "were slow"),
        false => (what.to_owned(), "failed"),
    };
    if stays_with_one_server(experiment, stream, worst) {
        what.push_str(" on a keep-alive connection");
    }
    let ended = if worst.to.is_some() { "" } else { ", until observation ended" };
    let length = duration(worst.length(experiment.ended));
    let error = worst.error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
    // Many short outages are worse than the longest of them.
    if let Some(share) = intermittent_period(experiment, stream, worst) {
        return format!("{what} for {share}, at most {length} at a time{ended}{error}");
    }
    let outages = outages_since(stream, fault_time(experiment));
    let number: u64 =
        outages.filter(|one| one.is_slow() || !worst.is_slow()).map(|outage| outage.failed).sum();
    let all = if number > 2 * worst.failed { format!(" ({number} {counted} in all)") } else { String::new() };
    format!("{what} for {length}{ended}{all}{error}")
}

/// Describes the outages of the API and of the echo pods, as clauses. If there were none, the second clause
/// says so.
fn user_outages(experiment: &ExperimentResult) -> [Option<String>; 2] {
    let api = user_outage(experiment, &API);
    let pods = user_outage(experiment, &PODS);
    // A replaced pod does not respond at its old address.
    let replaced = pods.is_some()
        && experiment.milestones.iter().any(|one| {
            matches!(
                one.milestone.when,
                When::Replaced | When::Deleted | When::Gone | When::Evicted | When::StaleGone
            ) && matches!(one.measure, Measure::Measured { .. })
        });
    let workload = user_outage(experiment, &WORKLOAD).or(pods.filter(|_| !replaced));
    // If the user's own streams had an outage, saying that no request failed would mislead.
    if workload.is_some() || experiment.streams.is_empty() || has_declared_outage(experiment) {
        return [api, workload];
    }
    let asked = experiment.streams.iter().any(|stream| stream.name.starts_with("workload/"));
    let decides = experiment.decisive.iter().any(|name| name.starts_with("workload/"));
    let quiet = match (api.is_some(), replaced) {
        (true, _) if !decides => None,
        (true, true) => Some("no request to the echo Service failed"),
        (true, false) => Some("no echo request failed"),
        (false, true) => Some("no request to the API or the echo Service failed"),
        (false, false) if asked => Some("no API or echo request failed"),
        (false, false) => Some("no API request failed"),
    };
    [api, quiet.map(str::to_owned)]
}

/// The declared streams, except those that fail from the start. Their outage includes the baseline, so a
/// milestone reports their time instead.
fn declared(experiment: &ExperimentResult) -> impl Iterator<Item = &StreamResult> {
    let fails_at_first = |stream: &StreamResult| {
        let began = stream.outages.first().zip(experiment.faults.first());
        stream.p50.is_none() && began.is_some_and(|(outage, fault)| outage.start_high < fault.from)
    };
    experiment.streams.iter().filter(move |one| one.outage_means.is_some() && !fails_at_first(one))
}

pub(crate) fn has_declared_outage(experiment: &ExperimentResult) -> bool {
    declared(experiment).any(|stream| outages_since(stream, fault_time(experiment)).next().is_some())
}

/// Returns a clause for the longest outage of each declared stream since the fault, and one clause for the
/// streams without an outage.
pub(crate) fn declared_outages(experiment: &ExperimentResult) -> Vec<String> {
    declared_outages_except(experiment, None)
}

fn declared_outages_except(experiment: &ExperimentResult, omitted: Option<&str>) -> Vec<String> {
    let name = |stream: &StreamResult| stream.name.split('/').next().unwrap_or_default().to_owned();
    let declared: Vec<&StreamResult> =
        declared(experiment).filter(|stream| Some(&*name(stream)) != omitted).collect();
    let mut clauses = Vec::new();
    let mut calm = Vec::new();
    for senders in declared.chunk_by(|a, b| name(a) == name(b)) {
        let outages = |one| outages_since(one, fault_time(experiment));
        let down = |one| outages(one).map(|outage| outage.length(experiment.ended)).sum::<Duration>();
        let all = senders.iter().flat_map(|one| outages(one).map(move |outage| (*one, outage)));
        let name = name(senders[0]);
        match all.max_by_key(|(_, outage)| outage.length(experiment.ended)) {
            Some((stream, worst)) => {
                // Another worker may have had shorter outages, and far more of them.
                let flapping = senders
                    .iter()
                    .copied()
                    .filter(|one| intermittent_period(experiment, one, worst).is_some());
                let stream = flapping.max_by_key(|one| down(one)).unwrap_or(stream);
                let what = stream.outage_means.as_deref().unwrap_or_default();
                clauses.push(format!("stream {name}: {}", describe_outage(experiment, stream, worst, what)));
            }
            // The judge applies the same rule: a stream that lost a tenth of its attempts proves nothing.
            None if senders.iter().all(|one| one.lost * 10 >= one.attempts + one.lost) => {
                clauses.push(format!("stream {name} has gaps in its measurements"));
            }
            None => calm.push(name),
        }
    }
    clauses.extend((!calm.is_empty()).then(|| format!("no outage of {}", calm.join(", "))));
    clauses
}

pub(crate) use recoup_model::{humanize::duration, trials::simulated};

/// The text of a reason for display on its own. For a `gap`, it omits the name, which is only a stream
/// pattern. For a function, the text repeats the name.
pub(crate) fn words(reason: &Reason) -> &str {
    if matches!(reason.kind(), ReasonKind::Gap | ReasonKind::Available | ReasonKind::Recovers) {
        reason.detail()
    } else {
        &reason.text
    }
}

/// Summarizes an experiment in one sentence.
pub fn summarize(experiment: &ExperimentResult) -> String {
    let reason = experiment.reasons.first().map_or("no reason was recorded", words);
    // The outages of the user's own streams are part of every summary.
    let with_own_outages = |text: String| {
        let own = if has_declared_outage(experiment) { declared_outages(experiment) } else { Vec::new() };
        sentence(&[vec![text], own].concat().join("; "))
    };
    if matches!(experiment.verdict, Verdict::Skipped | Verdict::Inconclusive) {
        return with_own_outages(reason.to_owned());
    }
    if experiment.has_reason(ReasonKind::Quorum) {
        return sentence(&format!("recoup did not inject the fault: {reason}"));
    }
    if let Some(debrief) = &experiment.debrief {
        return sentence(&crate::debrief::summary(experiment.verdict, debrief));
    }
    let failed = |verdict: Verdict| verdict == Verdict::Fail;
    let (missed, reached): (Vec<&MilestoneResult>, Vec<&MilestoneResult>) =
        key_milestones(experiment).into_iter().partition(|one| failed(one.verdict));
    if let Some(summary) =
        crate::availability::summary(experiment).or_else(|| crate::drain::summary(experiment))
    {
        return with_own_outages(summary);
    }
    // Invariants come first, because data loss is worse than slow recovery.
    let invariants = experiment.invariants.iter().filter(|one| failed(one.verdict));
    let mut parts: Vec<String> = invariants.map(|one| one.detail.clone()).collect();
    let broken: BTreeSet<String> =
        experiment.violations().iter().filter(|one| one.fails).map(|one| one.rule.to_string()).collect();
    parts.extend(
        (!broken.is_empty())
            .then(|| format!("the state of the cluster violates {}", Vec::from_iter(broken).join(", "))),
    );
    if experiment.violations().iter().any(|one| one.fails && one.known_issue.is_some()) {
        parts.push("known issues count as failures because of --strict".to_owned());
    }
    parts.extend(missed.into_iter().take(2).map(describe_milestone));
    let slower = regressions(experiment);
    parts.extend((!slower.is_empty()).then(|| format!("slower than the baseline: {}", slower.join(", "))));
    let assertion = experiment.assertions.iter().find(|one| parts.is_empty() && failed(one.verdict));
    parts.extend(assertion.map(|one| one.detail.clone()));
    // A failed `gap` has already named its stream's outage.
    let gap = assertion.filter(|one| one.kind() == ReasonKind::Gap);
    let described: Option<&str> = gap.map(|gap| gap.topic.subject.trim_end_matches("/*"));
    if parts.is_empty() && failed(experiment.verdict) {
        let failure = experiment.reasons.iter().find(|reason| failed(reason.ground.verdict));
        parts.push(failure.map_or(reason, |failure| &failure.text).to_owned());
    }
    parts.extend(experiment.loads.iter().filter_map(|load| Some(load.capacity.as_ref()?.words.clone())));
    let grown =
        experiment.assertions.iter().filter(|one| one.kind() == ReasonKind::Growth && !failed(one.verdict));
    parts.extend(grown.map(|one| one.detail.clone()));
    if parts.is_empty() && experiment.milestones.is_empty() {
        // Skip the assertions that the outages below would repeat.
        let is_repeated = |Topic { kind, subject }| {
            matches!(kind, ReasonKind::Gap | ReasonKind::Available | ReasonKind::Recovers)
                || (kind == ReasonKind::Succeeds && is_declared(&subject))
        };
        let mut passed = experiment.assertions.iter().filter(|one| one.verdict == Verdict::Pass);
        let assertion = passed.find(|one| !is_repeated(one.topic()));
        parts.extend(assertion.map(|one| one.detail.clone()));
    }
    // The line is short, and recovery times come first.
    let has_state = experiment.milestones.is_empty()
        && experiment.state.as_ref().is_some_and(|state| state.enforced || !state.violations.is_empty());
    parts.extend(crate::state::coverage(experiment).filter(|_| has_state && !failed(experiment.verdict)));
    let [api, workload] = user_outages(experiment);
    // The line of a passed experiment has room for its first clauses only, and the user's own outages matter most.
    let own =
        has_declared_outage(experiment).then(|| if failed(experiment.verdict) { parts.len() } else { 0 });
    parts.extend(api);
    parts.extend(reached.into_iter().take(2).map(describe_milestone));
    let own = own.unwrap_or(parts.len());
    parts.splice(own..own, declared_outages_except(experiment, described));
    parts.extend(workload);
    let mut compared = experiment.assertions.iter().filter(|one| one.kind() == ReasonKind::Baseline);
    if experiment.verdict == Verdict::Pass && compared.next().is_some() {
        parts.insert(0, "no slower than the baseline".to_owned());
    }
    if !experiment.earlier.is_empty() {
        parts.push(format!("verdict after {} executions", experiment.earlier.len() + 1));
    }
    sentence(&parts.join("; "))
}

/// The reasons that say more than the experiment's [`summarize`]d sentence.
pub(crate) fn further_reasons(experiment: &ExperimentResult) -> Vec<Reason> {
    let reasons = experiment.reasons.iter().cloned();
    if experiment.verdict != Verdict::Fail {
        return reasons.skip(1).collect();
    }
    let summary = summarize(experiment).to_lowercase();
    let has = |text: &str| !text.is_empty() && summary.contains(&text.to_lowercase());
    let said = experiment.assertions.iter().chain(&experiment.invariants).filter(|one| has(&one.detail));
    let said: Vec<String> = said.map(|one| format!("{}: {}", one.name, one.detail)).collect();
    // Each report has a section for the violations of rules.
    let reasons =
        reasons.filter(|reason| reason.kind() != ReasonKind::State || reason.ground.verdict != Verdict::Fail);
    let mut reasons: Vec<Reason> =
        reasons.filter(|reason| !has(&reason.text) && !said.contains(&reason.text)).collect();
    // The terminal shows only the first lines.
    reasons.sort_by_key(|reason| reason.ground.verdict != Verdict::Fail);
    reasons
}

/// Whether `reason` only repeats the time and budget of a milestone that is already in the summary.
pub(crate) fn is_summarized_milestone(experiment: &ExperimentResult, reason: &Reason) -> bool {
    let mut missed =
        key_milestones(experiment).into_iter().filter(|one| one.verdict == Verdict::Fail).take(2);
    experiment.verdict == Verdict::Fail
        && experiment.debrief.is_none()
        && reason.text.matches("; ").count() < 2
        && missed.any(|one| one.topic() == reason.ground.topic)
}

/// The milestones that exceeded their limits in a baseline file.
pub(crate) fn regressions(experiment: &ExperimentResult) -> Vec<String> {
    let failed = experiment.assertions.iter().filter(|one| one.verdict == Verdict::Fail);
    failed.filter(|one| one.kind() == ReasonKind::Baseline).map(|one| one.topic().subject).collect()
}

/// The earlier, inconclusive executions, one line each.
pub(crate) fn earlier_attempts(experiment: &ExperimentResult) -> impl Iterator<Item = String> {
    (1..).zip(&experiment.earlier).map(|(number, earlier)| {
        let reasons = earlier.reasons.join("; ");
        let seen = earlier.seen.iter().map(String::as_str).filter(|seen| !reasons.contains(seen));
        let seen = seen.collect::<Vec<_>>().join("; ");
        let also = if seen.is_empty() { "" } else { "; it also showed: " };
        format!("execution {number} was inconclusive: {reasons}{also}{seen}")
    })
}

/// The side effects that the reasons do not already mention, one line each.
pub(crate) fn bystanders(experiment: &ExperimentResult) -> impl Iterator<Item = String> {
    let others = experiment
        .bystanders
        .iter()
        .filter(|one| !experiment.reasons.iter().any(|reason| reason.text.contains(&one.detail)));
    others.map(|one| format!("{SIDE_EFFECT}: {}", one.detail))
}

/// A detail without the measured time at its beginning.
pub(crate) fn without_time<'a>(detail: &'a str, measure: Option<&Measure>) -> &'a str {
    let rest = measure.and_then(|measure| detail.strip_prefix(&measure.to_string()));
    rest.map_or(detail, |rest| rest.trim_start_matches([';', ',', ' ']))
}

/// Milestones, assertions and invariants that did not pass and are not part of the reasons, one line each.
pub(crate) fn violations(experiment: &ExperimentResult) -> Vec<String> {
    // The experiment's reasons already say why nothing was measured.
    if experiment.never_began() {
        return Vec::new();
    }
    let reasons = &experiment.reasons;
    let named = |topic: &Topic| reasons.iter().any(|reason| reason.ground.topic == *topic);
    let known = |detail: &str| {
        !detail.is_empty() && experiment.reasons.iter().any(|reason| reason.text.contains(detail))
    };
    // A milestone without a budget matters only in an inconclusive experiment.
    let matters =
        |one: &&MilestoneResult| budget(one).is_some() || experiment.verdict == Verdict::Inconclusive;
    let milestones = experiment.milestones.iter().filter(matters);
    let milestones = milestones.map(|one| (one.topic(), one.verdict, one.detail.as_str()));
    // An invariant that could not be checked is not a violation.
    let invariants = experiment.invariants.iter().filter(|one| one.verdict != Verdict::Skipped);
    // The simulation never measures the functions of a cluster.
    let assertions = experiment.assertions.iter().filter(|assertion| {
        !(experiment.simulated && matches!(assertion.kind(), ReasonKind::Available | ReasonKind::Recovers))
    });
    let others = assertions.chain(invariants).filter(|one| !known(&one.detail));
    let others = others.map(|one| (one.topic(), one.verdict, one.detail.as_str()));
    let violations =
        milestones.chain(others).filter(|(name, verdict, _)| *verdict != Verdict::Pass && !named(name));
    violations.map(|(name, verdict, detail)| format!("{} {name}: {detail}", sign(verdict))).collect()
}

/// Returns what the experiment omitted, followed by suggested fixes and notes on the application.
pub(crate) fn warnings(experiment: &ExperimentResult) -> Vec<String> {
    crate::availability::untested(experiment)
        .into_iter()
        .chain(experiment.untested.iter().map(|what| format!("not tested on this cluster: {what}")))
        // The list above the availability table has the causes of such an experiment.
        .chain(cures(experiment).skip(if crate::availability::has_row(experiment) {
            experiment.causes().len()
        } else {
            0
        }))
        .chain(application(experiment))
        .collect()
}

/// Notes on the application: why it was not judged, which pods restarted, and where its logs are.
fn application(experiment: &ExperimentResult) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(application) = &experiment.application {
        if application.whole.verdict == Verdict::Skipped {
            lines.push(format!(
                "warning: the application is not judged, because {}",
                application.whole.detail
            ));
        }
        let restarted = application.pods.iter().filter(|pod| pod.restarts > 0);
        let restarted: Vec<String> =
            restarted.map(|pod| format!("{} ({})", pod.name, pod.restarts)).collect();
        lines.extend((!restarted.is_empty()).then(|| format!("restarts: {}", restarted.join(", "))));
    }
    lines.extend(
        experiment.diagnostics.iter().map(|kept| {
            format!("logs and events: see report.html, or {} in the run's directory", kept.folder)
        }),
    );
    lines
}

/// The likely causes of a failure, followed by two lines for each suggested fix: the setting, and the
/// experiment that shows its effect.
pub(crate) fn cures(experiment: &ExperimentResult) -> impl Iterator<Item = String> {
    let settings = experiment.cures.iter().filter(|fix| fix.risk.is_none());
    let fixes = settings.flat_map(|SuggestedFix { outage, setting, experiment, .. }| {
        [
            format!("fix for {outage}: {setting}"),
            format!("to test this fix: {}", Remedy::RunHardened(experiment.clone())),
        ]
    });
    experiment.causes().into_iter().chain(fixes)
}

pub(crate) fn counts(run: &RunResult) -> String {
    let Verdicts { pass, fail, inconclusive, skipped } = Verdicts::of(&run.experiments);
    let tolerated =
        crate::state::tolerated(&run.experiments).map(|text| format!("; {text}")).unwrap_or_default();
    format!("{pass} passed, {fail} failed, {inconclusive} inconclusive, {skipped} skipped{tolerated}")
}

/// A sign for a verdict, shown next to its name.
pub(crate) fn sign(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => "✓",
        Verdict::Skipped => "–",
        Verdict::Inconclusive => "?",
        Verdict::Fail => "✗",
    }
}

pub(crate) fn describe_cluster(cluster: &Fingerprint) -> String {
    let uid = match short_uid(&cluster.instance) {
        "" => String::new(),
        uid => format!(", {uid}"),
    };
    let parts = [
        ("Kubernetes ", cluster.kubernetes.clone()),
        ("etcd ", cluster.etcd.clone()),
        ("", cluster.runtime.clone()),
        ("load balancer ", cluster.load_balancer.clone()),
    ];
    let known = parts.iter().filter(|(_, value)| !["", "unknown"].contains(&&**value));
    let known: Vec<String> = known.map(|(name, value)| format!("{name}{value}")).collect();
    let cpus = if cluster.cpus > 0 { format!(" on {} CPUs", cluster.cpus) } else { String::new() };
    format!(
        "{} ({}{uid}): {}; {}{cpus}, kernel {}",
        cluster.cluster,
        cluster.origin(),
        known.join(", "),
        cluster.size(),
        cluster.kernel,
    )
}

/// The first part of a cluster's UID.
pub(crate) fn short_uid(uid: &str) -> &str {
    match uid.split_once('-') {
        Some((first, _)) if uid.len() == 36 && first.len() == 8 => first,
        _ => uid,
    }
}

/// The resources that recoup itself used, in one line.
pub(crate) fn overhead(run: &RunResult) -> Option<String> {
    let overhead = run.overhead?;
    let percent = overhead.cpu_permille / 10;
    let tenth = overhead.cpu_permille % 10;
    let mib = overhead.rss_kib.div_ceil(1024);
    Some(format!("the recoup process used {percent}.{tenth} % of a core and {mib} MiB of memory"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_has_a_capital_letter_and_a_full_stop() {
        assert_eq!(sentence("no writes for 1.9 s"), "No writes for 1.9 s.");
        assert_eq!(sentence("api/write/lb: slow"), "api/write/lb: slow.");
        assert_eq!(sentence("Done!"), "Done!");
        assert_eq!(sentence("etcd has a leader"), "etcd has a leader.");
    }
}
