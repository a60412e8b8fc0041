//! `recoup observe`: measures the availability of an existing cluster without injecting faults.

use std::{
    ffi::{OsStr, OsString},
    fs,
    io::{self, IsTerminal},
    path::Path,
    pin::pin,
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use recoup_clusters::existing::{self, ExistingCluster, KubeconfigOptions, ObservationOptions};
use recoup_engine::{EngineError, observe, recorder::Recorder, runtime::real_time, signals::Signals};
use recoup_model::{
    figure,
    plan::Plan,
    probes::{Rate, Stream},
    suite::{Assertion, Gap, Pattern, yaml},
    time::Span,
};
use recoup_report::{observation, write_all};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::{TcpListener, unix::pipe},
    process::Command,
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    args,
    exit::{CliError, Exit},
    metrics::Metrics,
    output::print,
    progress,
    terminal::terminal,
};

/// The experiment's name in record and reports.
const ID: &str = "observe";
/// The default streams of a budget: API requests to the address in the kubeconfig.
const THROUGH_KUBECONFIG: &str = "api/*/lb/*";

/// Observes until the duration has elapsed, the command has exited, or a signal (such as Ctrl-C) arrives.
pub fn observe(args: &args::Observe) -> Result<Exit> {
    if args.period < SHORTEST_PERIOD || args.timeout.0.is_zero() {
        let (period, timeout) = (args.period.written(), args.timeout.written());
        let message = format!("--period {period} or --timeout {timeout} is too short");
        let help = format!("the period must be at least {SHORTEST_PERIOD}, and the timeout longer than 0 s");
        return Err(CliError::new(Exit::Usage, message, help).into());
    }
    let mut assertions = args.max_outage.iter().map(|text| budget(text)).collect::<Result<Vec<_>>>()?;
    if let Some(file) = &args.budgets {
        assertions.extend(read_budgets(file)?);
    }
    let runtime = real_time()?;
    let ended = runtime.block_on(observe_until_over(args, assertions));
    runtime.shutdown_background();
    ended
}

async fn observe_until_over(args: &args::Observe, assertions: Vec<Assertion>) -> Result<Exit> {
    // Bind before creating anything on the cluster: the address may be in use.
    let requests = match args.listen {
        Some(address) => {
            Some(TcpListener::bind(address).await.with_context(|| format!("--listen {address}"))?)
        }
        None => None,
    };
    let rate = Rate { period: args.period, timeout: args.timeout, slow: None };
    let options = ObservationOptions {
        kubeconfig: KubeconfigOptions { file: args.kubeconfig.clone(), context: args.context.clone() },
        namespace: args.namespace.clone(),
        read_only: args.read_only,
        urls: args.url.clone(),
        workload_image: args.workload_image.clone(),
        rate,
    };
    let signals = Signals::receive().context("signals cannot be received")?;
    let interrupted = CancellationToken::new();
    let (first, heard) = (signals.next(), interrupted.clone());
    tokio::spawn(async move {
        first.await;
        heard.cancel();
    });
    let found = existing::observe(&options, &interrupted).await.map_err(EngineError::from)?;
    for missing in &found.not_testable {
        terminal().say(&format!("NOT TESTABLE  {missing}"));
    }
    let mut notes = found.notes;
    notes.extend(found.not_testable.into_iter().map(|missing| format!("not testable: {missing}")));
    let plan = plan(found.streams, assertions);
    let cluster = Arc::new(found.cluster);
    // Skip this check after an interruption, which may leave the list of streams incomplete.
    if let Some(error) = unmatched_budget(&plan).filter(|_| !interrupted.is_cancelled()) {
        clean_up(args, &cluster, &signals).await;
        return Err(error.into());
    }
    let until = async |recorder: &Recorder| until(args, &interrupted, recorder).await;
    let observer = Arc::clone(&cluster) as Arc<dyn recoup_clusters::Observer>;
    let mut listener = progress::listener();
    if let Some(requests) = requests {
        let (metrics, next) = (Arc::new(Metrics::new(&plan.streams)), listener);
        tokio::spawn(Arc::clone(&metrics).serve(requests));
        listener = Arc::new(move |record| {
            metrics.count(record);
            next(record);
        });
    }
    let observed = observe::observe(observer, &plan, notes, &args.runs.dir, listener, until).await;
    terminal().finish();
    clean_up(args, &cluster, &signals).await;
    let (dir, run) = observed?;
    for path in write_all(&dir, &run)? {
        terminal().say(&format!("written: {}", path.display()));
    }
    terminal().finish();
    let mut text: String = run.experiments.iter().map(observation).collect();
    for checked in run.experiments.iter().flat_map(|result| &result.assertions) {
        text += &format!("\n{} {}: {}\n", checked.verdict, checked.name, checked.detail);
    }
    print(&text)?;
    Ok(Exit::of_verdict(run.verdict()))
}

/// Removes the objects that recoup created, and reports any that remain.
async fn clean_up(args: &args::Observe, cluster: &ExistingCluster, signals: &Signals) {
    if args.read_only {
        return;
    }
    let left = tokio::select! {
        left = cluster.clean_up() => left,
        () = signals.next() => vec!["interrupted again: recoup's objects may still be on the cluster".into()],
    };
    left.iter().for_each(|left| terminal().say(left));
}

/// An experiment that breaks nothing.
fn plan(streams: Vec<Stream>, assertions: Vec<Assertion>) -> Plan {
    let hypothesis = if assertions.is_empty() {
        "No budget was given (--max-outage, --budgets): the figures are for information, and nothing was judged."
    } else {
        "The cluster keeps answering within the budgets."
    };
    let (id, hypothesis) = (ID.into(), hypothesis.into());
    Plan { id, hypothesis, trial: 1, assertions, streams, ..Plan::default() }
}

/// The first budget that applies to no stream.
fn unmatched_budget(plan: &Plan) -> Option<CliError> {
    let names: Vec<&str> = plan.streams.iter().map(|stream| stream.name.as_str()).collect();
    let unmatched = plan.assertions.iter().find_map(|assertion| match assertion {
        Assertion::Gap(Gap { of, .. }) if !names.iter().any(|name| of.fits(name, &[], &[])) => Some(of),
        _ => None,
    });
    let message = format!("the budget for {} applies to none of the streams", unmatched?.0);
    let help = format!("lines with NOT TESTABLE name missing streams; the others are: {}", names.join(", "));
    Some(CliError::new(Exit::Usage, message, help))
}

/// `5s`, or `STREAM=5s`.
fn budget(text: &str) -> Result<Assertion> {
    let (of, max) = text.split_once('=').unwrap_or((THROUGH_KUBECONFIG, text));
    let max = max.parse().map_err(|error| {
        let help = "write a duration (5s), or one for some streams (api/write/lb/new=5s)";
        CliError::new(Exit::Usage, format!("--max-outage {text}: {error}"), help)
    })?;
    Ok(Assertion::Gap(Gap { of: Pattern(of.to_owned()), max }))
}

/// Reads budgets from a file. They have the same fields as `gap` in suites.
fn read_budgets(file: &Path) -> Result<impl Iterator<Item = Assertion> + use<>> {
    let name = file.display().to_string();
    let text = fs::read_to_string(file).with_context(|| name.clone())?;
    let budgets: Vec<Gap> = yaml::parse(&name, &text)?;
    Ok(budgets.into_iter().map(Assertion::Gap))
}

/// Waits until the duration has elapsed, the command has exited, or a signal arrives.
async fn until(args: &args::Observe, interrupted: &CancellationToken, recorder: &Recorder) {
    if args.command.is_empty() {
        let length = args.duration.map_or(Duration::MAX, |span| span.0);
        interrupted.run_until_cancelled(sleep(length)).await;
    } else {
        command(&args.command, interrupted, recorder).await;
    }
}

/// Runs the command, and records what it prints.
async fn command(command: &[OsString], interrupted: &CancellationToken, recorder: &Recorder) {
    let Some((program, arguments)) = command.split_first() else { return };
    let line = command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    // The record shows the cluster before the command, and the end of the last outage.
    if interrupted.run_until_cancelled(sleep(MARGIN)).await.is_none() {
        return;
    }
    recorder.progress(format!("begins: {line}"));
    let (began, mut last) = (Instant::now(), String::new());
    let stop = async {
        interrupted.cancelled().await;
        recorder.progress(format!("interrupted: the command has {} to end", Span(GRACE)));
    };
    let status = execute(program, arguments, stop, |printed| {
        recorder.progress(format!("output: {printed}"));
        last = format!("; its last line: {printed}");
    });
    let status = status.await;
    let took = figure::duration(began.elapsed());
    recorder.note(match status {
        Ok(status) => format!("`{line}` ended after {took}: {status}{last}"),
        Err(error) => format!("`{line}` could not be run or stopped: {error}"),
    });
    interrupted.run_until_cancelled(sleep(MARGIN)).await;
}

/// Runs a program to completion. `print` receives the non-empty lines of its stdout and stderr. After `stop`, the
/// program has time to clean up before it is killed. If this future is dropped, the program keeps running.
async fn execute(
    program: &OsStr,
    arguments: &[OsString],
    stop: impl Future<Output = ()>,
    mut print: impl FnMut(String),
) -> io::Result<ExitStatus> {
    let (reader, writer) = io::pipe()?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    // At a terminal, Ctrl-C reaches all processes of the command, and the command can ask for a password there.
    let at_terminal = io::stdin().is_terminal();
    if !at_terminal {
        command.process_group(0);
    }
    // Unlike Ctrl-C, SIGTERM reaches only recoup.
    let mut terminated = signal(SignalKind::terminate())?;
    let mut child = command.spawn()?;
    let pid = child.id().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
    // `command` holds the pipe open, and a last line without a line break is only read once the pipe is closed.
    drop(command);
    let mut lines = BufReader::new(pipe::Receiver::from_owned_fd(reader.into())?).split(b'\n');
    let mut print_line = |line: Vec<u8>| {
        let line: String = String::from_utf8_lossy(&line).trim_end().chars().take(LONGEST_LINE).collect();
        if !line.is_empty() {
            print(line);
        }
    };
    let mut overdue = pin!(async {
        stop.await;
        // Signal the whole group: a shell runs its trap only after its foreground child has exited.
        if let Some(group) = pid.filter(|_| !at_terminal) {
            kill_process_group(group, Signal::TERM).ok();
        }
        tokio::select! {
            () = sleep(GRACE) => {}
            Some(()) = terminated.recv(), if at_terminal => {
                if let Some(pid) = pid {
                    kill_process(pid, Signal::TERM).ok();
                }
                sleep(GRACE).await;
            }
        }
    });
    let status = loop {
        tokio::select! {
            Ok(Some(line)) = lines.next_segment() => print_line(line),
            status = child.wait() => break status,
            () = &mut overdue => {
                child.kill().await?;
                break child.wait().await;
            }
        }
    };
    // The rest of the output. The pipe stays open if the command has left a process behind.
    let rest = async {
        while let Ok(Some(line)) = lines.next_segment().await {
            print_line(line);
        }
    };
    timeout(Duration::from_millis(100), rest).await.ok();
    status
}

/// Without a pause between requests, recoup would put load on the cluster.
const SHORTEST_PERIOD: Span = Span::millis(10);

/// Maximum length of a recorded line, in characters.
const LONGEST_LINE: usize = 500;

/// How long an interrupted command may take to clean up. `recoup run` may need 35 s for in-flight actions, and 120 s to
/// remove its objects.
const GRACE: Duration = Duration::from_secs(180);

/// Observation before and after a command.
const MARGIN: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use recoup_engine::recorder::Clock;
    use recoup_model::record::event::Event;

    use super::*;

    /// The clock is paused, because the cluster is observed for [`MARGIN`] before and after the command.
    #[tokio::test(start_paused = true)]
    async fn a_command_is_recorded_with_its_status_and_output() {
        let dir = tempfile::tempdir().unwrap();
        let recorder =
            Recorder::create(&dir.path().join("events"), Clock::start(), Arc::new(|_| ())).unwrap();
        // The last line has no line break.
        let words = ["sh", "-c", "echo one; echo two >&2; printf three; exit 3"].map(OsString::from);
        command(&words, &CancellationToken::new(), &recorder).await;
        let messages = recorder.experiment().into_iter().filter_map(|record| match record.event {
            Event::ClusterProgress { message } | Event::Note { message } => Some(message),
            _ => None,
        });
        let messages: Vec<String> = messages.collect();
        assert_eq!(messages[1..4], ["output: one", "output: two", "output: three"]);
        assert!(messages[4].ends_with("exit status: 3; its last line: three"), "{messages:?}");
    }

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
