//! `recoup observe` exits with 0 only if it measured everything that the user requested. It never writes
//! secrets.

use std::{fs, io::BufReader, path::Path, process::Stdio, thread};

use tempfile::TempDir;

use super::{
    api_server,
    observe::{Api, read_until},
    only_run, read, recoup, run_recoup, send, write_script,
};

const OBSERVE: [&str; 3] = ["observe", "--kubeconfig", "kubeconfig"];

/// A directory with the kubeconfig of a healthy API server.
fn workspace() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    Api::start(dir.path());
    dir
}

/// Runs `recoup observe`, and returns the exit code and all output.
fn observe(dir: &Path, args: &[&str]) -> (i32, String) {
    let (code, stdout, stderr) = run_recoup(dir, &[&OBSERVE, args].concat());
    (code, stdout + &stderr)
}

/// Starts a server that always responds with `status`, and returns its URL.
fn application(status: &'static str) -> String {
    let kubeconfig = api_server(move |_| (status, "{}"));
    kubeconfig.split('\'').nth(1).unwrap().to_owned()
}

/// The exit code of `recoup judge` for the only run.
fn judged(dir: &Path) -> i32 {
    run_recoup(dir, &["judge", only_run(dir).to_str().unwrap()]).0
}

#[test]
fn a_budget_without_a_stream_covers_the_urls() {
    let down = application("503 Service Unavailable");
    let up = application("200 OK");
    let (code, said) = observe(workspace().path(), &["--for", "2s", "--url", &down, "--max-outage", "300ms"]);
    assert!(code == 1 && said.contains("\nFAIL gap url/*: "), "{code}: {said}");
    let (code, said) = observe(workspace().path(), &["--for", "1s", "--url", &up, "--max-outage", "5s"]);
    assert!(code == 0 && said.contains("\nPASS gap url/*: "), "{code}: {said}");
}

#[test]
fn a_url_that_cannot_be_measured_is_rejected() {
    let dir = workspace();
    let missing = application("404 Not Found");
    let up = application("200 OK");
    let args = ["--for", "1s", "--url", &up, "--url", &missing, "--max-outage", "5s"];
    let (code, said) = observe(dir.path(), &args);
    assert!(code == 2 && said.contains("404") && said.contains("cannot be measured"), "{code}: {said}");
    let (code, said) = observe(dir.path(), &["--for", "1s", "--url", "localhost:1"]);
    assert!(code == 2 && said.contains("does not begin with http://"), "{code}: {said}");
    assert!(!dir.path().join("recoup-runs").exists());
}

#[test]
fn a_file_without_budgets_is_rejected() {
    let dir = workspace();
    for text in ["", "# - {of: api/read/lb/new, max: 5s}\n", "[]\n", "---\n", "null\n"] {
        fs::write(dir.path().join("budgets.yaml"), text).unwrap();
        let (code, said) = observe(dir.path(), &["--for", "1s", "--budgets", "budgets.yaml"]);
        assert!(code == 2 && said.contains("budgets.yaml"), "{text:?}: {code}: {said}");
    }
}

#[test]
fn an_observation_without_a_result_does_not_pass() {
    let (code, said) = observe(workspace().path(), &["--for", "0s"]);
    assert!(code == 2 && said.contains("at least one --period"), "{code}: {said}");
    // Requests with credentials that have expired say nothing about the cluster.
    let kubeconfig = api_server(|request| match request.contains("/version") {
        true => ("200 OK", r#"{"gitVersion": "v1.36.2"}"#),
        false => ("401 Unauthorized", "{}"),
    });
    for budget in [&[][..], &["--max-outage", "5s"]] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("kubeconfig"), &kubeconfig).unwrap();
        let (code, said) = observe(dir.path(), &[&["--for", "500ms"], budget].concat());
        assert!(code == 3 && said.contains("\nINCONCLUSIVE: "), "{code}: {said}");
    }
}

#[test]
fn an_observation_that_is_cut_short_does_not_pass() {
    for (length, expected, verdict) in
        [(&["--for", "1h"][..], 130, 3), (&["--", "true"], 130, 3), (&[], 0, 0)]
    {
        let dir = workspace();
        let mut command =
            recoup(dir.path(), &[&OBSERVE[..], &["--max-outage", "api/write/lb/reused=5s"], length].concat());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        read_until(&mut stderr, "api/write/lb/reused responded in");
        send("TERM", &child);
        let (code, stdout, _) = read(&child.wait_with_output().unwrap());
        assert_eq!((code, judged(dir.path())), (expected, verdict), "{length:?}: {stdout}");
    }
}

#[test]
fn a_command_that_cannot_be_started_is_rejected() {
    let dir = workspace();
    for (command, says) in [
        ("no-such-program", "`no-such-program` does not exist"),
        ("./kubeconfig", "is not executable"),
        ("login --password=hunter2", "`login…` does not exist"),
    ] {
        let (code, said) = observe(dir.path(), &["--", command]);
        assert!(code == 2 && said.contains(says) && !said.contains("hunter2"), "{code}: {said}");
    }
    assert!(!dir.path().join("recoup-runs").exists());
}

/// The cases mostly wait, so they run in parallel.
#[test]
fn a_failed_command_gives_its_exit_code_unless_a_budget_is_exceeded() {
    let down = application("503 Service Unavailable");
    let exceeded = ["--url", &down, "--max-outage", "1s"];
    thread::scope(|scope| {
        for (script, budgets, expected, verdict) in [
            ("exit 0", &[][..], 0, 0),
            ("exit 1", &[], 1, 3),
            ("exit 42", &["--max-outage", "5s"], 42, 3),
            ("kill -KILL $$", &[], 137, 3),
            ("exit 42", &exceeded, 1, 1),
            // A directory at a report's path prevents recoup from writing the report.
            ("mkdir \"$(echo recoup-runs/*)/junit.xml\"", &[], 7, 0),
        ] {
            scope.spawn(move || {
                let dir = workspace();
                write_script(dir.path(), "upgrade", script);
                let (code, said) = observe(dir.path(), &[budgets, &["--", "./upgrade"]].concat());
                assert_eq!((code, judged(dir.path())), (expected, verdict), "{script}: {said}");
                assert_eq!(said.contains("\nINCONCLUSIVE: `./upgrade` failed: "), verdict != 0, "{said}");
            });
        }
    });
}

#[test]
fn secrets_in_arguments_and_urls_reach_no_file() {
    let dir = workspace();
    write_script(
        dir.path(),
        "login",
        r#"echo "at https://me:s3cret-5@db/?t=s3cret-6"; echo "got ${1#*=} $*"; exit 1"#,
    );
    // This server never responds in time, and the timeout error contains the URL.
    let slow = api_server(|_| {
        thread::sleep(std::time::Duration::from_secs(1));
        ("200 OK", "{}")
    });
    let url = slow.split('\'').nth(1).unwrap().replace("://", "://me:s3cret-3@") + "/?token=s3cret-4";
    let options = ["--log", "observe.log", "--timeout", "500ms", "--url", &url];
    let command = ["--", "./login", "--frob=s3cret-1", "s3cret-2"];
    let (code, said) = observe(dir.path(), &[&options[..], &command].concat());
    assert!(code == 1 && said.contains("output: got *** *** ***"), "{code}: {said}");
    assert!(!said.contains("s3cret"), "{said}");
    let files = fs::read_dir(only_run(dir.path())).unwrap().map(|file| file.unwrap().path());
    let files: Vec<_> = files.chain([dir.path().join("observe.log")]).collect();
    assert_eq!(files.len(), 6, "{files:?}");
    for file in files {
        let bytes = fs::read(&file).unwrap();
        let text = String::from_utf8(zstd::decode_all(&*bytes).unwrap_or(bytes)).unwrap();
        assert_eq!(text.lines().find(|line| line.contains("s3cret")), None, "{}", file.display());
    }
}

#[test]
fn a_budget_without_a_stream_covers_declared_streams_and_their_secrets_reach_no_file() {
    // This server accepts three requests, and then returns errors that contain the secret.
    let count = std::sync::atomic::AtomicU32::new(0);
    let kubeconfig = api_server(move |_| match count.fetch_add(1, std::sync::atomic::Ordering::SeqCst) {
        0..3 => ("200 OK", "{}"),
        _ => ("500 Internal Server Error", r#"{"message": "bad token s3cret"}"#),
    });
    let dir = workspace();
    let url = kubeconfig.split('\'').nth(1).unwrap();
    let stream = format!("shop: {{http: {{url: '{url}', headers: {{Authorization: {{env: SHOP_TOKEN}}}}}}}}");
    fs::write(dir.path().join("streams.yaml"), stream).unwrap();
    let args = ["--for", "3s", "--streams", "streams.yaml", "--max-outage", "1s", "--log", "observe.log"];
    let (code, said) = observe(dir.path(), &args);
    assert!(code == 2 && said.contains("SHOP_TOKEN, which is not set"), "{code}: {said}");
    let mut command = recoup(dir.path(), &[&OBSERVE[..], &args].concat());
    let (code, stdout, stderr) = read(&command.env("SHOP_TOKEN", "s3cret").output().unwrap());
    assert!(
        code == 1 && stdout.contains("FAIL gap shop: stream shop: requests failed"),
        "{code}: {stdout}{stderr}"
    );
    let files = fs::read_dir(only_run(dir.path())).unwrap().map(|file| file.unwrap().path());
    let files = files.chain([dir.path().join("observe.log")]).map(|file| fs::read(file).unwrap());
    let record = recoup_engine::reader::Records::open(&only_run(dir.path())).unwrap();
    let record = format!("{:?}", record.map(Result::unwrap).collect::<Vec<_>>());
    assert!(record.contains("500 Internal Server Error"));
    for text in
        files.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).chain([record, stdout, stderr])
    {
        assert!(!text.contains("s3cret"), "{text}");
    }
}

#[test]
fn a_declared_stream_that_cannot_be_measured_is_rejected() {
    let dir = workspace();
    for (stream, why) in [
        (format!("{{http: {{url: '{}'}}}}", application("404 Not Found")), "from this host: 404"),
        ("{dns: web.shop.svc.cluster.local}".to_owned(), "add --workload-image"),
    ] {
        fs::write(dir.path().join("streams.yaml"), format!("shop: {stream}")).unwrap();
        let (code, said) = observe(dir.path(), &["--for", "1s", "--streams", "streams.yaml"]);
        assert!(
            code == 2 && said.contains("the stream shop does not work") && said.contains(why),
            "{code}: {said}"
        );
    }
}
