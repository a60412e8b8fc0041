//! Runs a game, from choosing the scenario to the debrief. No output reveals the scenario until the game is
//! over.

use std::{
    fs::{self, OpenOptions},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use anyhow::{Context, Result, bail};
use recoup_engine::{
    Listener, RemoteControl, recorder::Recorder, requirements::cluster_lacks, signals::Signals,
};
use recoup_model::{
    faults::Step,
    plan::Plan,
    random::mixed,
    record::event::{Event, Phase},
    remedy::Remedy,
    result::RemarkKind,
    suite::GameDay,
    time::Offset,
};
use recoup_report::{debrief_text, stopwatch};
use recoup_runner::{Prepared, Run, Runner};

use super::{
    channel::{Request, RequestError, Server},
    scenarios,
};
use crate::{
    args::gameday::Start,
    commands::launch,
    exit::{CliError, Exit},
    output::{
        print,
        terminal::{say, terminal},
    },
};

const KUBECONFIG: &str = "gameday.kubeconfig";

pub fn start(args: &Start) -> Result<Exit> {
    let mut options = launch::options(&args.options.without_repeats()?)?;
    // The players must not see who has changed an object.
    options.settings.field_manager = Some("kubectl-patch");
    let plans = scenarios::select(&args.scenarios, args.limit)?;
    let (runner, mut plans) = launch::prepare_real("a game day", &args.options, options, plans)?;
    let seed = runner.options().settings.seed;
    scenarios::shuffle(&mut plans, seed);
    // Derive another seed, because the run's name contains its seed, and players can read the name in the
    // cluster lock.
    let runner = runner.with_seed(mixed(seed) % 1_000_000);
    runner.block_on(say, async |signals| play(&runner, &plans, &signals, seed).await)?
}

/// The state of the game, derived from recorded events.
#[derive(Default)]
struct Progress {
    is_connected: AtomicBool,
    /// When the latest fault took effect, as an [`Offset`].
    fault: AtomicU64,
    /// The faults are being undone.
    is_over: AtomicBool,
}

fn listener(progress: Arc<Progress>) -> Listener {
    Arc::new(move |record| {
        let end = |why: &str| {
            if !progress.is_over.swap(true, Relaxed) {
                terminal().say(&format!("{why}; undoing the remaining faults and writing the debrief"));
            }
        };
        match &record.event {
            Event::ClusterProgress { message, .. } | Event::Note { message }
                if !progress.is_connected.load(Relaxed) =>
            {
                terminal().say(message)
            }
            Event::ClusterReady { .. } if !progress.is_connected.swap(true, Relaxed) => {
                terminal().say("the cluster is ready; measuring the baseline");
            }
            Event::Injected { .. } | Event::DeletionResponse { .. } => {
                progress.fault.store(record.at.0, Relaxed)
            }
            Event::Remarked { kind: RemarkKind::Mended, .. } => {
                end("REPAIRED: requests succeed again, and the cluster is healthy")
            }
            Event::Remarked { kind: RemarkKind::Stopped, .. } => end("the game was stopped"),
            Event::Undone { .. } | Event::PhaseStarted { phase: Phase::Recovery } => end("the game is over"),
            _ => {}
        }
    })
}

async fn play(runner: &Runner, plans: &[Prepared], signals: &Signals, seed: u64) -> Result<Exit> {
    let settings = &runner.options().settings;
    let server = Server::open(&settings.runs)?;
    let remote = RemoteControl { abort: settings.cancel.child_token(), ..RemoteControl::default() };
    let progress = Arc::new(Progress::default());
    let kubeconfig = settings.runs.join(KUBECONFIG);
    let mut run = runner.start(&[], listener(Arc::clone(&progress)), Some(signals))?;
    let dir = run.dir().to_owned();
    let mut referee = Referee { recorder: run.recorder(), remote: remote.clone(), progress, hints: 0 };
    let scenario = OnceLock::new();
    let playing = async {
        let (plan, cluster) = draw(&mut run, plans).await?;
        let access = match run.provider().kubeconfig(&cluster).await? {
            Some(text) => format!("export KUBECONFIG={}", write_private(&kubeconfig, &text)?.display()),
            None => format!("your own kubeconfig for the cluster {cluster}"),
        };
        let told = scenario.get_or_init(|| plan.gameday.clone().unwrap_or_default());
        let briefing = async {
            remote.injected.cancelled().await;
            terminal().say(&brief(plan, told, &access));
            std::future::pending().await
        };
        tokio::select! {
            ran = run.experiment(plan, Some(remote.clone())) => anyhow::Ok(ran.map(drop)?),
            never = briefing => never,
        }
    };
    let played = tokio::select! {
        played = playing => played,
        () = server.serve(|request| referee.respond(request, scenario.get())) => Ok(()),
    };
    drop(server);
    fs::remove_file(&kubeconfig).ok();
    let mut finished = run.finish().await;
    let run = finished.recorded.take();
    let ended = finished.tear_down(say, launch::report_retained_cluster).await;
    terminal().finish();
    for result in run.iter().flat_map(|run| &run.experiments) {
        let mut text = result.debrief.as_ref().map_or_else(
            || format!("{}  the game did not start\n", result.verdict),
            |debrief| debrief_text(result.verdict, debrief),
        );
        text.extend(result.reasons.iter().map(|reason| format!("  {reason}\n")));
        print(&format!(
            "{text}scenario {}, seed {seed}\ndebrief: {}\n",
            result.id,
            dir.join("report.html").display()
        ))?;
    }
    let verdict = ended?.verdict;
    played?;
    Ok(Exit::of_verdict(verdict))
}

/// Returns the first scenario whose requirements its cluster meets, and the name of that cluster.
async fn draw<'a>(run: &mut Run, plans: &'a [Prepared]) -> Result<(&'a Prepared, String)> {
    let mut lacking = std::collections::BTreeSet::new();
    for plan in plans {
        let cluster = run.cluster(plan).await?;
        let lacks = cluster_lacks(plan, &*cluster);
        if lacks.is_empty() {
            return Ok((plan, cluster.fingerprint().cluster.clone()));
        }
        lacking.extend(lacks.into_iter().map(|lack| lack.text));
    }
    let message = format!("no scenario can run on this cluster: {}", Vec::from_iter(lacking).join("; "));
    bail!(CliError::new(Exit::Inconclusive, message, "meet these requirements, or use a practice cluster"))
}

/// Writes a file that only its owner can read, and returns its full path.
fn write_private(path: &Path, text: &str) -> Result<PathBuf> {
    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .and_then(|()| path.canonicalize())
        .with_context(|| path.display().to_string())
}

/// The briefing that the team sees at the start of the game.
fn brief(plan: &Plan, scenario: &GameDay, access: &str) -> String {
    let limit = plan.steps.iter().filter_map(Step::duration).max().unwrap_or_default();
    let note = |word: &str| Remedy::GameNote(word.to_owned());
    let lines = [
        ("symptom", scenario.symptom.clone()),
        ("access", access.to_owned()),
        ("time limit", stopwatch(limit.0)),
        ("notes", format!("{} TEXT; {} TEXT", note("noticed"), note("diagnosed"))),
        ("a hint", Remedy::GameHint.to_string()),
        ("give up", Remedy::GameStop.to_string()),
    ];
    lines
        .iter()
        .fold("THE GAME BEGINS".to_owned(), |text, (name, value)| format!("{text}\n  {name:<11} {value}"))
}

/// Handles the `note`, `hint` and `stop` commands.
struct Referee {
    recorder: Recorder,
    remote: RemoteControl,
    progress: Arc<Progress>,
    /// The number of hints that were given.
    hints: usize,
}

impl Referee {
    fn respond(&mut self, request: Request, scenario: Option<&GameDay>) -> Result<String, RequestError> {
        let begun = scenario.filter(|_| self.remote.injected.is_cancelled());
        let Some(scenario) = begun else {
            return Err(RequestError::NotStarted);
        };
        if self.progress.is_over.load(Relaxed) {
            return Err(RequestError::GameOver);
        }
        let time = stopwatch(self.recorder.clock().now().since(Offset(self.progress.fault.load(Relaxed))));
        let (kind, text) = match request {
            Request::Note(text) => kind_of(&text),
            Request::Stop => (RemarkKind::Stopped, String::new()),
            Request::Hint => {
                let Some(hint) = scenario.hints.get(self.hints) else {
                    return Ok(format!("{time}  there are no more hints"));
                };
                self.hints += 1;
                (RemarkKind::Hint, hint.clone())
            }
        };
        let line = format!("{time}  {kind}{}{text}", if text.is_empty() { "" } else { ": " });
        terminal().say(&line);
        self.recorder.record(Event::Remarked { kind, text });
        if kind == RemarkKind::Stopped {
            self.remote.undo.cancel();
        }
        Ok(line)
    }
}

/// Splits a note into its type, which its first word determines, and the remaining text.
fn kind_of(note: &str) -> (RemarkKind, String) {
    let note = note.trim();
    let (first, rest) = note.split_once([' ', ':', ',']).unwrap_or((note, ""));
    let kind = [RemarkKind::Noticed, RemarkKind::Diagnosed]
        .into_iter()
        .find(|kind| first.eq_ignore_ascii_case(&kind.to_string()));
    kind.map_or((RemarkKind::Note, note.to_owned()), |kind| (kind, rest.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_word_of_a_note_is_its_kind() {
        assert_eq!(kind_of("Diagnosed: no endpoints"), (RemarkKind::Diagnosed, "no endpoints".to_owned()));
        assert_eq!(kind_of("noticed"), (RemarkKind::Noticed, String::new()));
        assert_eq!(kind_of("we noticed nothing"), (RemarkKind::Note, "we noticed nothing".to_owned()));
    }

    #[test]
    fn the_briefing_names_nothing_of_the_scenario_but_its_symptom() {
        for plan in scenarios::select(&[], None).unwrap() {
            let scenario = plan.gameday.clone().unwrap();
            let text = brief(&plan, &scenario, "access");
            assert!(text.contains(&scenario.symptom) && text.contains("30:00"), "{text}");
            let mut secrets = scenario.hints.iter().chain([&scenario.cause, &scenario.repair, &plan.id]);
            assert!(secrets.all(|secret| !text.contains(secret)), "{text}");
        }
    }
}
