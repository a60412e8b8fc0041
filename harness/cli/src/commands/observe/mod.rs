//! `recoup observe`: measures the availability of an existing cluster without injecting faults.

mod observed_command;

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use recoup_clusters::existing::{self, KubeconfigOptions, ObservationOptions, Observed};
use recoup_engine::{EngineError, observe, recorder::Recorder, runtime::real_time, signals::Signals};
use recoup_model::{
    cluster::observation::Observation,
    plan::{Plan, ResolvedPlan},
    probes::{Rate, Stream},
    record::event::Event,
    result::Verdict,
    state::{StateChecks, known_issues},
    streams::{self, Streams},
    suite::{Assertion, Gap, Pattern},
    time::Span,
    yaml,
};
use recoup_report::{observation, write_all};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::observed_command::IncompleteObservation;
use crate::{
    args,
    exit::{CliError, Exit},
    input::user_file,
    output::{
        metrics::{self, Metrics, StreamMetrics},
        print, progress,
        terminal::{say_reports, terminal},
    },
};

/// The experiment's name in record and reports.
pub(super) const ID: &str = "observe";
/// The streams that a budget without a stream name always covers: API requests to the kubeconfig's address.
const THROUGH_KUBECONFIG: &str = "api/*/lb/*";
/// The optional streams that such a budget also covers, if `--url`, `--workload-image` or `--workloads` enables them.
const ON_REQUEST: [&str; 4] =
    ["url/*", "workload/service/*", "health/new-connections/*", "health/keep-alive/*"];

/// Observes until the duration has elapsed, the command has exited, or a signal (such as Ctrl-C) arrives.
pub fn observe(args: &args::Observe) -> Result<Exit> {
    if args.period < SHORTEST_PERIOD || args.timeout.0.is_zero() {
        let period = args.period.written();
        let timeout = args.timeout.written();
        let message = format!("--period {period} or --timeout {timeout} is too short");
        let help = format!("the period must be at least {SHORTEST_PERIOD}, and the timeout longer than 0 s");
        return Err(CliError::new(Exit::Usage, message, help).into());
    }
    if let Some(length) = args.duration.filter(|length| *length < args.period) {
        let message = format!("--for {} is too short for every stream to send a request", length.written());
        let help = format!("observe for at least one --period, which is {}", args.period);
        return Err(CliError::new(Exit::Usage, message, help).into());
    }
    let mut budgets = args.max_outage.iter().map(|text| budget(text)).collect::<Result<Vec<_>>>()?;
    if let Some(file) = &args.budgets {
        budgets.extend(read_budgets(file)?);
    }
    let mut declared = Streams::new();
    for file in &args.streams {
        streams::load(&file.display().to_string(), &user_file::read(file)?, &mut declared)?;
    }
    if args.allow_programs {
        streams::allow_commands(&mut declared);
    }
    let is_web =
        |url: &&String| ["http://", "https://"].iter().any(|web| url.to_lowercase().starts_with(web));
    if let Some(number) = args.url.iter().position(|url| !is_web(&url)) {
        // Do not print the URL: without a scheme, a password in it cannot be recognized and redacted.
        let message = format!("--url number {} does not begin with http:// or https://", number + 1);
        return Err(CliError::new(
            Exit::Usage,
            message,
            "use a full URL, for example https://shop.example.com/healthz",
        )
        .into());
    }
    if let Some(program) = args.command.first() {
        observed_command::check_exists(program)?;
    }
    let runtime = real_time()?;
    let ended = runtime.block_on(observe_until_over(args, declared, &budgets));
    runtime.shutdown_background();
    ended
}

async fn observe_until_over(args: &args::Observe, declared: Streams, budgets: &[Budget]) -> Result<Exit> {
    let known_issues =
        [&user_file::known_issues(&args.state.known_issues)?, known_issues::builtin()].concat();
    // Bind before creating anything on the cluster: the address may be in use.
    let requests = metrics::listen(args.listen).await?;
    let rate = Rate { period: args.period, timeout: args.timeout, slow: None };
    let options = ObservationOptions {
        kubeconfig: KubeconfigOptions { file: args.kubeconfig.clone(), context: args.context.clone() },
        namespace: args.namespace.clone(),
        checks_state: !args.no_state,
        read_only: args.read_only,
        urls: args.url.clone(),
        probes_workloads: args.workloads,
        declared,
        pods: recoup_clusters::existing::PodSource::of(
            args.workload_image.clone(),
            args.image_pull_secret.clone(),
            args.deliver_binary,
        ),
        rate,
    };
    let signals = Signals::receive().context("cannot install signal handlers")?;
    let interrupted = CancellationToken::new();
    let first = signals.next();
    let heard = interrupted.clone();
    tokio::spawn(async move {
        first.await;
        heard.cancel();
    });
    let found = existing::observe(&options, &interrupted).await.map_err(EngineError::from)?;
    for missing in &found.not_testable {
        terminal().say(&format!("NOT TESTABLE  {missing}"));
    }
    let mut notes = found.notes.clone();
    notes.extend(found.not_testable.iter().map(|missing| format!("not testable: {missing}")));
    let mut plan = plan(found.streams.clone(), options.declared, budgets);
    plan.state = StateChecks { strict: args.state.strict, known_issues, ..StateChecks::default() };
    if args.state.strict {
        "No outage exceeds its budget, and no object violates a rule.".clone_into(&mut plan.hypothesis);
    }
    // Skip this check after an interruption, which may leave the list of streams incomplete.
    let unmeasured = unmeasured_url(&plan, &args.url)
        .or_else(|| unmeasured_workloads(&plan).filter(|_| args.workloads))
        .or_else(|| unmatched_budget(&plan));
    if let Some(error) = unmeasured.filter(|_| !interrupted.is_cancelled()) {
        clean_up(&found, &signals).await;
        return Err(error.into());
    }
    let mut incomplete_exit = None;
    let until = async |recorder: &Recorder| {
        if let Err(IncompleteObservation { exit, reason }) = until(args, &interrupted, recorder).await {
            recorder.record(Event::ExperimentAborted { id: ID.into(), reason, topic: None });
            incomplete_exit = Some(exit);
        }
    };
    let mut listener = progress::listener();
    if let Some(requests) = requests {
        let metrics = Arc::new(StreamMetrics::new(Metrics::default())?);
        let next = listener;
        metrics.begin(&plan.streams);
        tokio::spawn(Arc::clone(&metrics).serve(requests));
        listener = Arc::new(move |record| {
            metrics.count(record);
            next(record);
        });
    }
    let observed =
        observe::observe(found.observer(), &plan, &found.watched, notes, &args.runs.dir, listener, until)
            .await;
    terminal().finish();
    clean_up(&found, &signals).await;
    let (dir, run) = observed?;
    say_reports(&write_all(&dir, &run)?);
    terminal().finish();
    let mut text = String::new();
    for checked in run.experiments.iter().flat_map(|result| &result.assertions) {
        text += &format!("\n{} {}: {}\n", checked.verdict, checked.name, checked.detail);
    }
    for result in run.experiments.iter().filter(|result| result.verdict != Verdict::Pass) {
        let shown = |reason: &str| result.assertions.iter().any(|one| reason.ends_with(&one.detail));
        let others = result.reasons.iter().filter(|reason| !shown(&reason.text));
        text.extend(others.map(|reason| {
            format!("\n{}: {}\n", reason.ground.verdict.max(Verdict::Inconclusive), reason.text)
        }));
    }
    // Without a budget, a PASS would mean nothing. The hypothesis then says that no budget was set.
    let headline = if text.is_empty() && !args.state.strict {
        plan.hypothesis.clone()
    } else {
        format!("Verdict: {}", run.verdict)
    };
    let measurements: String = run.experiments.iter().map(observation).collect();
    print(&format!("{headline}\n{text}\n{measurements}"))?;
    // An exceeded budget takes precedence over every other exit code.
    Ok(incomplete_exit.filter(|_| run.verdict != Verdict::Fail).unwrap_or(Exit::of_verdict(run.verdict)))
}

/// The error if `--workloads` has found nothing to measure.
fn unmeasured_workloads(plan: &ResolvedPlan) -> Option<CliError> {
    let help: &str = "the NOT TESTABLE lines say why; for cluster IPs, add --deliver-binary";
    (!plan.streams.iter().any(|stream| matches!(stream.observation, Observation::Offering { .. }))).then(
        || CliError::new(Exit::Inconclusive, "--workloads found no Service that recoup can measure", help),
    )
}

/// Removes the objects that recoup created, and reports any that remain.
async fn clean_up(cluster: &Observed, signals: &Signals) {
    let left = tokio::select! {
        left = cluster.clean_up() => left,
        () = signals.next() => vec!["interrupted again: recoup's objects may still be on the cluster".into()],
    };
    left.iter().for_each(|left| terminal().say(left));
}

/// Builds the plan of an observation: an experiment without faults.
fn plan(streams: Vec<Stream>, declared: Streams, budgets: &[Budget]) -> ResolvedPlan {
    let hypothesis = if budgets.is_empty() {
        "No budget was set (--max-outage, --budgets), so the measurements are for information only."
    } else {
        "No outage exceeds its budget."
    };
    let gaps = budgets.iter().flat_map(|budget| match budget {
        Budget::Of(gap) => vec![gap.clone()],
        Budget::Bare(max) => {
            let patterns =
                ON_REQUEST.into_iter().filter(|of| matches_any(&Pattern((*of).to_owned()), &streams));
            let patterns = std::iter::once(THROUGH_KUBECONFIG)
                .chain(patterns)
                .chain(declared.keys().map(String::as_str));
            patterns.map(|of| Gap::at_most(of, *max)).collect()
        }
    });
    let assertions = gaps.map(Assertion::Gap).collect();
    let id = ID.into();
    let hypothesis = hypothesis.into();
    ResolvedPlan {
        streams,
        ..Plan { id, hypothesis, trial: 1, assertions, declared, ..Plan::default() }.into()
    }
}

fn matches_any(pattern: &Pattern, streams: &[Stream]) -> bool {
    streams.iter().any(|stream| pattern.fits(&stream.name, &[], &[]))
}

/// Returns an error for the first budget that matches no stream.
fn unmatched_budget(plan: &ResolvedPlan) -> Option<CliError> {
    let names: Vec<&str> = plan.streams.iter().map(|stream| stream.name.as_str()).collect();
    let unmatched = plan.assertions.iter().find_map(|assertion| match assertion {
        Assertion::Gap(Gap { of, .. }) if !matches_any(of, &plan.streams) => Some(of),
        _ => None,
    });
    let message = format!("the budget for {} applies to none of the streams", unmatched?.0);
    let help = format!(
        "the NOT TESTABLE lines explain missing streams; the available streams are: {}",
        names.join(", ")
    );
    Some(CliError::new(Exit::Usage, message, help))
}

/// The error if a URL has no stream, because its server rejects the request.
fn unmeasured_url(plan: &ResolvedPlan, urls: &[String]) -> Option<CliError> {
    let measured = plan.streams.iter().filter(|stream| matches!(stream.observation, Observation::Url { .. }));
    let help = "see the NOT TESTABLE line above; the URL must respond with a success or a redirect";
    (measured.count() < urls.len()).then(|| CliError::new(Exit::Usage, "a --url cannot be measured", help))
}

/// The longest outage allowed.
#[derive(Debug, PartialEq)]
enum Budget {
    /// Applies to the API and to all other requests that the command line enables.
    Bare(Span),
    /// Applies to the streams that match a pattern.
    Of(Gap),
}

/// Parses `5s` or `STREAM=5s`.
fn budget(text: &str) -> Result<Budget> {
    let (of, max) = text.split_once('=').map_or((None, text), |(of, max)| (Some(of), max));
    let max = max.parse().map_err(|error| {
        let help = "use DURATION or STREAM=DURATION, for example 5s or api/write/lb/new=5s";
        CliError::new(Exit::Usage, format!("--max-outage {text}: {error}"), help)
    })?;
    Ok(of.map_or(Budget::Bare(max), |of| Budget::Of(Gap::at_most(of, max))))
}

/// Reads budgets from a file. They have the same fields as `gap` in suites.
fn read_budgets(file: &Path) -> Result<impl Iterator<Item = Budget> + use<>> {
    let name = file.display().to_string();
    let text = user_file::read(file)?;
    let budgets: Option<Vec<Gap>> = yaml::parse(&name, &text)?;
    let budgets = budgets.filter(|budgets| !budgets.is_empty()).ok_or_else(|| {
        let help = "write a list of entries like `- {of: api/write/lb/new, max: 5s}`, or remove --budgets";
        CliError::new(Exit::Usage, format!("{name} contains no budget, so nothing could fail"), help)
    })?;
    Ok(budgets.into_iter().map(Budget::Of))
}

/// Waits until the duration has elapsed, the command has exited, or a signal arrives.
async fn until(
    args: &args::Observe,
    interrupted: &CancellationToken,
    recorder: &Recorder,
) -> Result<(), IncompleteObservation> {
    if let Some((program, arguments)) = args.command.split_first() {
        return observed_command::run(program, arguments, interrupted, recorder).await;
    }
    let length = args.duration.map_or(Duration::MAX, |span| span.0);
    match (interrupted.run_until_cancelled(sleep(length)).await, args.duration) {
        (None, Some(requested)) => {
            Err(IncompleteObservation::interrupted(&format!("before --for {requested} elapsed")))
        }
        _ => Ok(()),
    }
}

/// Without a pause between requests, recoup would put load on the cluster.
const SHORTEST_PERIOD: Span = Span::millis(10);

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn budgets_are_read_from_a_file_and_errors_include_the_line() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("budgets.yaml");
        let read = |text: &str| {
            fs::write(&file, text).unwrap();
            read_budgets(&file).map(Iterator::collect::<Vec<_>>)
        };
        let found = read("- {of: api/write/*/new, max: 5s}\n- {of: url/shop.example, max: 500ms}\n").unwrap();
        assert_eq!(found, [budget("api/write/*/new=5s").unwrap(), budget("url/shop.example=500ms").unwrap()]);
        let wrong =
            read("- {of: api/write/*/new, max: 5s}\n- {of: nodes, maxx: 5s}\n").unwrap_err().to_string();
        assert!(wrong.contains("budgets.yaml:2:") && wrong.contains("maxx"), "{wrong}");
    }
}
