//! `recoup observe` against a minimal fake API server that the test can take down.

use std::{
    fs,
    io::{BufRead, BufReader, Read},
    path::Path,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

use recoup_model::result::RunResult;

use super::{api_server, only_run, read, recoup, run_recoup, send, write_script};

/// The server's state.
#[derive(Default)]
pub struct Api {
    down: AtomicBool,
    /// The server received a request to delete recoup's objects.
    cleaned: AtomicBool,
}

impl Api {
    /// Starts the server, and writes its kubeconfig into the directory.
    pub fn start(dir: &Path) -> Arc<Api> {
        let api = Arc::new(Api::default());
        let shared = Arc::clone(&api);
        fs::write(dir.join("kubeconfig"), api_server(move |request| shared.respond(request))).unwrap();
        api
    }

    /// The status and the body for a request's first line.
    fn respond(&self, request: &str) -> (&'static str, &'static str) {
        self.cleaned.fetch_or(request.starts_with("DELETE"), SeqCst);
        match () {
            () if self.down.load(SeqCst) => ("503 Service Unavailable", r#"{"message": "down"}"#),
            () if request.contains("/version") => ("200 OK", r#"{"gitVersion": "v1.36.2"}"#),
            () if request.contains("watch=true") => (
                "200 OK",
                concat!(r#"{"type": "ADDED", "object": {"metadata": {"resourceVersion": "1"}}}"#, "\n"),
            ),
            () if request.contains("/configmaps") => ("200 OK", r#"{"metadata": {"resourceVersion": "1"}}"#),
            () if request.contains("/leases") => ("200 OK", r#"{"items": []}"#),
            () => ("403 Forbidden", r#"{"message": "forbidden"}"#),
        }
    }
}

/// Reads lines until one contains `words`.
pub fn read_until(stderr: &mut impl BufRead, words: &str) {
    let mut line = String::new();
    let mut before = String::new();
    while !line.contains(words) {
        before += &line;
        line.clear();
        assert_ne!(stderr.read_line(&mut line).unwrap(), 0, "{words:?} is missing:\n{before}");
    }
}

/// Both cases mostly wait, so they run in parallel.
#[test]
fn an_observation_with_and_without_a_command_can_be_stopped() {
    thread::scope(|scope| {
        scope.spawn(an_interrupted_command_can_clean_up_and_its_exit_status_is_recorded);
        an_outage_lies_within_its_bounds_and_sigterm_stops_the_observation_with_a_report();
    });
}

fn an_outage_lies_within_its_bounds_and_sigterm_stops_the_observation_with_a_report() {
    let dir = tempfile::tempdir().unwrap();
    let api = Api::start(dir.path());
    let stream = "api/write/lb/reused";
    let budget = format!("{stream}=500ms");
    let mut command = recoup(dir.path(), &["observe", "--kubeconfig", "kubeconfig", "--max-outage", &budget]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    read_until(&mut stderr, &format!("{stream} responded in"));

    // The true length of the outage is between `shortest` and `longest`, however busy the host is.
    let longest = Instant::now();
    api.down.store(true, SeqCst);
    let shortest = Instant::now();
    thread::sleep(Duration::from_secs(3));
    let shortest = shortest.elapsed();
    api.down.store(false, SeqCst);
    let longest = longest.elapsed();

    read_until(&mut stderr, &format!("{stream} recovered after"));
    send("TERM", &child);
    let mut rest = String::new();
    stderr.read_to_string(&mut rest).unwrap();
    let (code, stdout, _) = read(&child.wait_with_output().unwrap());
    assert_eq!(code, 1, "{stdout}{rest}");
    assert!(rest.contains("report.html") && api.cleaned.load(SeqCst), "{rest}");

    let results = fs::read(only_run(dir.path()).join("results.json")).unwrap();
    let run: RunResult = serde_json::from_slice(&results).unwrap();
    let found = run.experiments[0].streams.iter().find(|found| found.name == stream).unwrap();
    let outage = found.outages.iter().max_by_key(|outage| outage.failed).unwrap();
    let low = outage.end_low.since(outage.start_high);
    let high = outage.to.unwrap().since(outage.start_low);
    assert!(low <= longest && shortest <= high, "{low:?} to {high:?}, and it took {shortest:?}");
}

fn an_interrupted_command_can_clean_up_and_its_exit_status_is_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let _api = Api::start(dir.path());
    // The shell runs the trap only after its foreground command exits.
    let script = "trap 'sleep 0.3; echo undone; exit 5' TERM; sh -c 'echo broken; exec sleep 60'; exit 1";
    write_script(dir.path(), "upgrade", script);
    let args = ["observe", "--kubeconfig", "kubeconfig", "--", "./upgrade"];
    let mut command = recoup(dir.path(), &args);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap());
    read_until(&mut stderr, "NOT TESTABLE  lease/kube-scheduler: kube-system has no Lease of that name");
    read_until(&mut stderr, "output: broken");
    send("TERM", &child);
    let mut rest = String::new();
    stderr.read_to_string(&mut rest).unwrap();
    let (code, stdout, _) = read(&child.wait_with_output().unwrap());
    assert_eq!(code, 130, "{stdout}{rest}");
    assert!(rest.contains("output: undone"), "{rest}");
    assert!(stdout.contains("exit status: 5") && !stdout.contains("undone"), "{stdout}");
}

#[test]
fn a_command_is_not_cut_off_by_a_time_limit() {
    let dir = tempfile::tempdir().unwrap();
    let (code, stdout, stderr) = run_recoup(dir.path(), &["observe", "--for", "1s", "--", "true"]);
    assert!(code == 2 && stderr.contains("cannot be used with"), "{code}: {stdout}{stderr}");
}

#[test]
fn a_budget_that_matches_no_stream_exits_with_2_before_observing() {
    let dir = tempfile::tempdir().unwrap();
    let api = Api::start(dir.path());
    let budget = "url/shop.example=5s";
    let args = ["observe", "--kubeconfig", "kubeconfig", "--for", "1s", "--max-outage", budget];
    let (code, stdout, stderr) = run_recoup(dir.path(), &args);
    assert_eq!(code, 2, "{stdout}{stderr}");
    assert!(stderr.contains("url/shop.example") && stderr.contains("api/write/lb/new"), "{stderr}");
    assert!(api.cleaned.load(SeqCst) && !dir.path().join("recoup-runs").exists());
}

#[test]
fn a_zero_period_or_timeout_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    for option in ["--period", "--timeout"] {
        let (code, stdout, stderr) = run_recoup(dir.path(), &["observe", option, "0s"]);
        assert!(code == 2 && stderr.contains("must be at least 10 ms"), "{code}: {stdout}{stderr}");
    }
}
