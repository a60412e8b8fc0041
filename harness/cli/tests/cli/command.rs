//! Usage, reports, records, and rejected input.

use std::{
    fs,
    os::unix::fs::symlink,
    path::Path,
    sync::{Arc, Mutex},
};

use super::{api_server, engine, make_old, only_run, read, recoup, respond, run_recoup, write_script};

/// Expects an exit code, texts on stderr, and no change in the directory.
fn assert_rejected(dir: &Path, args: &[&str], code: i32, says: &[&str]) {
    let before = listing(dir);
    let (got, stdout, stderr) = run_recoup(dir, args);
    assert_eq!(got, code, "recoup {args:?}\n{stdout}{stderr}");
    for what in says {
        assert!(stderr.contains(what), "recoup {args:?} does not say {what:?}:\n{stderr}");
    }
    assert_eq!(listing(dir), before, "recoup {args:?} changed something");
}

fn listing(dir: &Path) -> Vec<(String, Vec<u8>)> {
    let mut all = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(listing(&path));
            all.push((path.display().to_string(), Vec::new()));
        } else {
            all.push((path.display().to_string(), fs::read(&path).unwrap()));
        }
    }
    all.sort();
    all
}

const SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: mine/first}
spec:
  hypothesis: A scheduler that dies is replaced.
  profile: ha
  milestones:
    - {name: new holder, when: {newHolder: kube-scheduler}, within: 40s}
  variants:
    - name: default
      steps:
        - signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: KILL}
";

#[test]
fn wrong_usage_exits_with_2() {
    let dir = tempfile::tempdir().unwrap();
    let here = dir.path();
    assert_rejected(here, &["run", "--frobnicate"], 2, &["--frobnicate"]);
    assert_rejected(here, &["run", "--repeat", "0"], 2, &["--repeat"]);
    assert_rejected(here, &["compare", "yesterday", "today"], 2, &["there is no run yesterday"]);
    assert_rejected(here, &["run", "--cluster", "cloud"], 2, &["expected one of `auto`, `kind`, `sim`"]);
    assert_rejected(
        here,
        &["run", "etcd/leader-lost"],
        2,
        &["neither an experiment nor a suite file", "help: similar experiments: etcd/"],
    );
    let says =
        "help: similar experiments: etcd/leader-loss/kill, etcd/leader-loss/term, etcd/leader-loss/stop\n";
    assert_rejected(here, &["run", "etcd/leader"], 2, &[says]);
    assert_rejected(here, &["run", "./nothing.yaml"], 2, &["no such file"]);
    assert_rejected(here, &["run", "--adopt", "a", "--name", "b"], 2, &["cannot be used with"]);
    assert_rejected(here, &["plan", "--smoke", "kube-proxy"], 2, &["quick set"]);
    assert_rejected(here, &["judge", "yesterday"], 2, &["there is no run yesterday", "help: "]);
    assert_rejected(here, &["cluster", "up", "huge"], 2, &["\"huge\"", "ha-short-lease"]);
}

#[test]
fn a_bad_suite_file_exits_with_2_and_every_problem_has_a_location() {
    let dir = tempfile::tempdir().unwrap();
    let bad = SUITE.replace("within: 40s", "within: 40").replace("signal: KILL", "sginal: KILL");
    fs::write(dir.path().join("bad.yaml"), bad).unwrap();
    let says = ["bad.yaml:8:", "100ms, 30s or 1m30s", "bad.yaml:12:", "did you mean `signal`", "help: "];
    assert_rejected(dir.path(), &["run", "bad.yaml", "--cluster", "sim"], 2, &says);
    assert_rejected(dir.path(), &["plan", "bad.yaml"], 2, &says);
}

#[test]
fn a_suite_with_an_insufficient_profile_exits_with_2() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("small.yaml"), SUITE.replace("profile: ha", "profile: single")).unwrap();
    let says = ["mine/first cannot run on profile \"single\"", "2 control plane nodes", "nothing was run"];
    assert_rejected(dir.path(), &["run", "small.yaml", "--cluster", "sim"], 2, &says);
}

#[test]
fn an_unresponsive_docker_socket_exits_with_4() {
    let dir = tempfile::tempdir().unwrap();
    let says = ["cannot connect to Docker", "help: "];
    assert_rejected(dir.path(), &["run", "scheduler", "--cluster", "kind"], 4, &says);
    assert_rejected(dir.path(), &["run", "scheduler", "--adopt", "theirs"], 4, &says);
    assert_rejected(dir.path(), &["cluster", "list"], 4, &says);
    assert_rejected(dir.path(), &["cluster", "up", "single"], 4, &says);
    let (code, stdout, _) = run_recoup(dir.path(), &["doctor"]);
    assert_eq!(code, 4, "{stdout}");
    assert!(stdout.contains("MISSING  docker") && stdout.contains("to fix it: "), "{stdout}");
    let (code, stdout, _) = run_recoup(dir.path(), &["doctor", "-o", "json"]);
    let checks: Vec<serde_json::Value> = serde_json::from_str(&stdout).unwrap();
    let docker = checks.iter().find(|check| check["name"] == "docker").map(|check| check["ok"].clone());
    assert_eq!((code, docker), (4, Some(false.into())), "{stdout}");
    // The certificates of a cluster can be read without Docker.
    let (code, stdout, _) = run_recoup(dir.path(), &["doctor", "--kubeconfig", "none.yaml"]);
    assert!(code == 4 && stdout.starts_with("MISSING  certificates: none.yaml"), "{stdout}");
    assert!(!stdout.to_lowercase().contains("docker"), "{stdout}");
}

#[test]
fn suggested_commands_use_cargo_if_cargo_started_recoup() {
    let dir = tempfile::tempdir().unwrap();
    let help = |variables: &[(&str, &str)]| {
        let mut run = recoup(dir.path(), &["run", "scheduler", "--cluster", "kind"]);
        read(&run.envs(variables.iter().copied()).output().unwrap()).2
    };
    assert!(help(&[]).contains("help: `recoup doctor`"), "{}", help(&[]));
    let by_cargo = help(&[("CARGO_PKG_NAME", "recoup")]);
    assert!(by_cargo.contains("help: `cargo recoup doctor`"), "{by_cargo}");
}

#[test]
fn in_container_builds_the_image_in_a_checkout_and_runs_the_same_command_in_it() {
    let dir = tempfile::tempdir().unwrap();
    let bin = tempfile::tempdir().unwrap();
    // A fake `docker` that logs its calls. It lists an image once the file `docker-image` exists.
    let docker = r#"echo "$*" >>"$0-calls"
        case "$1 $2" in
            "image ls") if [ -e "$0-image" ]; then echo 4f2a; fi ;;
            "build --tag") : >"$0-image" ;;
            "context inspect") echo unix:///run/user/1000/docker.sock ;;
        esac"#;
    write_script(bin.path(), "docker", docker);
    let run = |runs: &str| {
        let arguments = ["run", "--in-container", "--runs", runs, "--cluster", "sim", "etcd"];
        let mut recoup = recoup(dir.path(), &arguments);
        read(&recoup.env("PATH", bin.path()).env_remove("DOCKER_HOST").output().unwrap())
    };
    let (code, _, stderr) = run(".");
    assert_eq!(code, 4, "{stderr}");
    let build = "docker build --tag recoup --file scripts/container/Dockerfile .";
    assert!(stderr.contains("there is no image recoup") && stderr.contains(build), "{stderr}");
    fs::create_dir_all(dir.path().join("scripts/container")).unwrap();
    fs::write(dir.path().join("scripts/container/Dockerfile"), "").unwrap();
    let here = dir.path().canonicalize().unwrap().display().to_string();
    let elsewhere = tempfile::tempdir().unwrap();
    let link = dir.path().join("link");
    symlink(elsewhere.path(), link).unwrap();
    let elsewhere = elsewhere.path().canonicalize().unwrap().display().to_string();
    let up = format!("../{}", elsewhere.rsplit('/').next().unwrap());
    let more = format!(" --volume {elsewhere}:{elsewhere}");
    for (runs, more) in [(".", ""), (&*up, &*more), ("link", &*more)] {
        assert_eq!(run(runs).0, 0);
        let calls = fs::read_to_string(bin.path().join("docker-calls")).unwrap();
        let requested = format!(
            "run --rm --init --interactive --volume /run/user/1000/docker.sock:/var/run/docker.sock \
             --volume {here}:{here}{more} --workdir {here} --env NO_COLOR \
             --env RECOUP_CONTAINER_IMAGE=recoup recoup run --runs {runs} --cluster sim etcd"
        );
        assert_eq!(calls.lines().last(), Some(&*requested), "{calls}");
        assert_eq!(calls.matches("build --tag recoup --file scripts/container/Dockerfile .\n").count(), 1);
    }
}

#[test]
fn doctor_only_warns_of_a_load_balancer_image_that_kind_will_download() {
    let dir = tempfile::tempdir().unwrap();
    let docker = engine(dir.path(), |stream| drop(respond(stream)));
    // The kind binary contains the image's name.
    write_script(dir.path(), "kind", "# envoyproxy/envoy:v1.36.2\necho kind v0.33.0 go1.26 linux/amd64");
    let mut doctor = recoup(dir.path(), &["doctor"]);
    let output = doctor.env("DOCKER_HOST", docker).env("PATH", dir.path()).output().unwrap();
    let (_, stdout, stderr) = read(&output);
    let says = "warning  load balancer image: envoyproxy/envoy:v1.36.2 is not available locally";
    assert!(stdout.contains(says), "{stdout}{stderr}");
}

/// Otherwise, recoup would not find the clusters that kind creates.
#[test]
fn recoup_and_kind_use_the_engine_of_the_selected_docker_context() {
    let dir = tempfile::tempdir().unwrap();
    let docker = engine(dir.path(), |stream| drop(respond(stream)));
    write_script(dir.path(), "docker", &format!(r#"[ "$1 $2" = "context inspect" ] && echo {docker}"#));
    write_script(dir.path(), "kind", r#"echo "kind v0.33.0+$DOCKER_HOST""#);
    let mut doctor = recoup(dir.path(), &["doctor"]);
    let output = doctor.env_remove("DOCKER_HOST").env("PATH", dir.path()).output().unwrap();
    let (_, stdout, stderr) = read(&output);
    for says in ["ok       docker: engine", &format!("ok       kind: v0.33.0+{docker}\n")] {
        assert!(stdout.contains(says), "{says:?} is missing:\n{stdout}{stderr}");
    }
}

#[test]
fn plan_and_list_touch_nothing_and_need_no_docker() {
    let dir = tempfile::tempdir().unwrap();
    let before = listing(dir.path());
    let (code, stdout, stderr) = run_recoup(dir.path(), &["plan"]);
    assert_eq!(code, 0, "{stderr}");
    for says in ["etcd/leader-loss/kill", "SIGKILL to etcd on the raft leader", "No cluster was used"] {
        assert!(stdout.contains(says), "{says:?} is missing:\n{stdout}");
    }
    let (code, stdout, _) = run_recoup(dir.path(), &["list", "--output", "json"]);
    assert_eq!(code, 0);
    let rows: Vec<serde_json::Value> = serde_json::from_str(&stdout).unwrap();
    let smoke = |id: &str| rows.iter().find(|row| row["id"] == id).map(|row| row["smoke"].clone());
    assert_eq!(smoke("etcd/leader-loss/kill"), Some(true.into()));
    assert_eq!(smoke("etcd/leader-loss/term"), Some(false.into()));
    let (_, stdout, _) = run_recoup(dir.path(), &["list", "etcd/leader-loss"]);
    assert_eq!(
        stdout.matches("When the raft leader is killed").count(),
        1,
        "once for all variants: {stdout}"
    );
    // Predictions make an experiment longer than its file says. `list` and `plan` must agree on the duration.
    let id = "controller-manager/lease-tuning/long";
    let most = rows.iter().find(|row| row["id"] == id).and_then(|row| row["mostSeconds"].as_u64()).unwrap();
    let (_, alone, _) = run_recoup(dir.path(), &["plan", id]);
    let range = format!(" to {} min without", (most + 30) / 60);
    assert!(alone.contains(&range), "{range:?} is missing:\n{alone}");
    let (_, stdout, _) = run_recoup(dir.path(), &["plan", id, "--output", "json"]);
    let plans: Vec<serde_json::Value> = serde_json::from_str(&stdout).unwrap();
    assert!(plans[0]["id"] == id && plans[0]["predictions"]["new holder"].is_object(), "{stdout}");
    assert_eq!(listing(dir.path()), before);
}

#[test]
fn a_plan_names_the_source_of_the_settings_behind_its_predictions() {
    let dir = tempfile::tempdir().unwrap();
    let here = dir.path();
    let before = listing(here);
    let plan = |args: &[&str]| {
        let (code, stdout, stderr) = run_recoup(here, &[&["plan", "--verbose"], args].concat());
        assert_eq!(code, 0, "{stdout}{stderr}");
        stdout
    };
    let documented = plan(&["etcd/leader-loss/kill"]);
    assert!(
        documented.starts_with("settings for profile ha: documented defaults of Kubernetes 1."),
        "{documented}"
    );
    assert!(documented.contains("(default of etcd)"), "{documented}");
    let simulated = plan(&["etcd/leader-loss/kill", "--cluster", "sim", "--name", "mine"]);
    let heading = "settings for profile ha: read from SIMULATED cluster mine, Kubernetes v1.33.0\n";
    assert!(simulated.starts_with(heading), "{simulated}");
    assert!(simulated.contains("(the simulation's model)"), "{simulated}");
    assert!(!simulated.contains("documented") && !simulated.contains("(default of etcd)"), "{simulated}");
    assert!(simulated.contains("mine, profile ha: 3 control plane nodes, 2 workers"), "{simulated}");
    // A run reads the settings with these flags in place.
    let longer = plan(&["controller-manager/lease-tuning/long", "--cluster", "sim"]);
    let says = [
        "--leader-elect-lease-duration=60s",
        "(--leader-elect-lease-duration of kube-controller-manager, by",
    ];
    assert!(says.iter().all(|what| longer.contains(what)), "{longer}");
    let other = plan(&["kube-proxy/many-services/nftables", "--cluster", "sim"]);
    let says = [
        "kube-proxy in nftables mode during the experiment",
        "skipped: the experiment needs a kube-proxy whose mode can be changed, which the simulation does not have",
    ];
    assert!(says.iter().all(|what| other.contains(what)), "{other}");
    assert_eq!(listing(here), before);
    assert_rejected(here, &["plan", "--cluster", "sim", "--adopt", "theirs"], 2, &["need a real cluster"]);
    for named in [["--cluster", "kind"], ["--name", "mine"], ["--adopt", "theirs"]] {
        assert_rejected(here, &["plan", named[0], named[1]], 4, &["cannot connect to Docker", "help: "]);
    }
}

#[test]
fn a_plan_for_a_missing_cluster_exits_with_4_and_does_not_create_it() {
    let dir = tempfile::tempdir().unwrap();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&requests);
    let docker = engine(dir.path(), move |stream| noted.lock().unwrap().push(respond(stream)));
    for (args, name, makes) in [
        (["--cluster", "kind"], "recoup-ha", "`recoup cluster up ha` creates it"),
        (["--name", "mine"], "mine", "`recoup cluster up ha --name mine` creates it"),
        (["--adopt", "theirs"], "theirs", "`recoup cluster up ha --name theirs` creates it"),
    ] {
        let mut plan = recoup(dir.path(), &["plan", "etcd"]);
        let (code, stdout, stderr) = read(&plan.args(args).env("DOCKER_HOST", &docker).output().unwrap());
        assert_eq!(code, 4, "{stderr}");
        assert!(
            stderr.contains(&format!("no kind cluster \"{name}\"")) && stderr.contains(makes),
            "{stderr}"
        );
        assert_eq!(stdout, "");
    }
    let requests = requests.lock().unwrap();
    assert!(requests.iter().any(|line| line.contains("/containers/json")), "{requests:?}");
    assert!(requests.iter().all(|line| line.starts_with("GET ")), "{requests:?}");
}

#[test]
fn a_plan_for_a_kubeconfig_context_lists_skipped_experiments_and_changes_nothing() {
    const NODES: &str = r#"{"items": [{"metadata": {"name": "w1"},
        "status": {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]}}]}"#;
    let dir = tempfile::tempdir().unwrap();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&requests);
    // This user may see only the nodes.
    let kubeconfig = api_server(move |request| {
        noted.lock().unwrap().push(request.to_owned());
        match request.split([' ', '?']).nth(1).unwrap_or_default() {
            "/version" => ("200 OK", r#"{"gitVersion": "v1.36.2"}"#),
            "/api/v1/nodes" => ("200 OK", NODES),
            _ => ("403 Forbidden", r#"{"message": "only nodes"}"#),
        }
    });
    fs::write(dir.path().join("kubeconfig"), kubeconfig).unwrap();
    let before = listing(dir.path());
    let plan = |more: &[&str]| {
        let args = ["plan", "workload/kill/one", "--disrupt", "theirs", "--kubeconfig", "kubeconfig"];
        let (code, stdout, stderr) = run_recoup(dir.path(), &[&args[..], more].concat());
        assert_eq!(code, 0, "{stdout}{stderr}");
        assert!(stderr.contains("WARNING: recoup could not list the pods on theirs"), "{stderr}");
        stdout
    };
    let without = plan(&[]);
    for says in [
        "settings: read from context theirs, Kubernetes v1.36.2\n",
        "  note: not testable: control plane nodes: the API server lists none\n",
        "it would be skipped: the experiment needs recoup's own pods",
        "nothing was changed",
    ] {
        assert!(without.contains(says), "{says:?} is missing:\n{without}");
    }
    let with = plan(&["--workload-image", "registry.example/recoup"]);
    assert!(!with.contains("would be skipped"), "{with}");
    assert_eq!(listing(dir.path()), before);
    let requests = requests.lock().unwrap();
    assert!(!requests.is_empty() && requests.iter().all(|line| line.starts_with("GET ")), "{requests:?}");
}

#[test]
fn an_exceeded_budget_exits_with_1_and_fail_fast_skips_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("strict.yaml"), SUITE.replace("within: 40s", "within: 1s")).unwrap();
    let args = ["run", "--cluster", "sim", "--seed", "7", "--runs", "others", "strict.yaml"];
    fs::copy(dir.path().join("strict.yaml"), dir.path().join("copy.yaml")).unwrap();
    let (code, stdout, stderr) = run_recoup(dir.path(), &[&args[..], &["copy.yaml", "--fail-fast"]].concat());
    assert_eq!(code, 2, "the same experiment twice: {stdout}{stderr}");
    fs::write(dir.path().join("second.yaml"), SUITE.replace("mine/first", "mine/second")).unwrap();
    let (code, stdout, stderr) =
        run_recoup(dir.path(), &[&args[..], &["second.yaml", "--fail-fast"]].concat());
    assert_eq!(code, 1, "{stdout}{stderr}");
    assert!(
        stdout.contains("FAIL          mine/first") && stderr.contains("mine/first: FAIL"),
        "{stdout}{stderr}"
    );
    assert!(
        stderr.contains("mine/second: SKIPPED: stopped by --fail-fast: the result of mine/first was FAIL"),
        "{stderr}"
    );
    assert!(dir.path().join("others").is_dir() && !dir.path().join("recoup-runs").exists());
}

/// Runs one short experiment on the simulation, and returns the run directory.
fn run_short_experiment(dir: &Path) -> std::path::PathBuf {
    fs::write(dir.join("mine.yaml"), SUITE).unwrap();
    let (code, stdout, stderr) = run_recoup(dir, &["run", "mine.yaml", "--seed", "7", "--verbose"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    // Without Docker, `auto` falls back to the simulation and says why.
    assert!(
        stderr.starts_with("SIMULATED, because kind is not usable here (cannot connect to Docker"),
        "{stderr}"
    );
    assert!(stdout.starts_with("SIMULATED") && stdout.contains("mine/first"), "{stdout}");
    let lines = ["phase: baseline", "step 1: SIGKILL", "evidence: ", "a new process (", "mine/first: PASS"];
    let mut rest = stderr.as_str();
    for line in lines {
        let found =
            rest.find(line).unwrap_or_else(|| panic!("no {line:?} after what came before:\n{stderr}"));
        rest = &rest[found..];
    }
    only_run(dir)
}

#[test]
fn a_run_writes_its_reports_and_judging_it_again_gives_the_same_result() {
    let dir = tempfile::tempdir().unwrap();
    let run = run_short_experiment(dir.path());
    for file in ["events.jsonl.zst", "results.json", "junit.xml", "summary.md", "report.html"] {
        assert!(run.join(file).metadata().unwrap().len() > 100, "{file}");
    }
    let name = run.file_name().unwrap().to_str().unwrap();
    let before = listing(&run);
    let (code, stdout, stderr) = run_recoup(dir.path(), &["judge", name]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(stdout.contains("No experiment's verdict differs from the recorded one."), "{stdout}");
    assert_eq!(stderr, "", "a complete record must not cause a warning");
    assert_eq!(listing(&run), before, "judge wrote something");
    let (code, stdout, _) = run_recoup(dir.path(), &["report", name, "--output", "json"]);
    assert_eq!(code, 0);
    assert_eq!(stdout, fs::read_to_string(run.join("results.json")).unwrap());
    let (code, _, _) = run_recoup(dir.path(), &["report", name, "--output", "html", "--out", "page.html"]);
    assert_eq!(code, 0);
    assert_eq!(fs::read(dir.path().join("page.html")).unwrap(), fs::read(run.join("report.html")).unwrap());
    crate::assert_no_undo_is_pending(dir.path());
    records_that_cannot_be_read(dir.path(), &run);
}

/// Creates uncompressed records (as older versions wrote them) from a good one: killed, truncated, damaged, from
/// another version, and empty.
fn records_that_cannot_be_read(dir: &Path, good: &Path) {
    let events = zstd::decode_all(fs::File::open(good.join("events.jsonl.zst")).unwrap()).unwrap();
    let events = String::from_utf8(events).unwrap();
    let lines: Vec<&str> = events.lines().collect();
    let write = |name: &str, text: &str| {
        fs::create_dir_all(dir.join("recoup-runs").join(name)).unwrap();
        fs::write(dir.join("recoup-runs").join(name).join("events.jsonl"), text).unwrap();
    };
    let fault = lines.iter().position(|line| line.contains("\"injected\"")).unwrap();
    write("killed", &format!("{}\n{}", lines[..fault + 200].join("\n"), &lines[fault + 200][..9]));
    for command in ["judge", "report"] {
        let (code, stdout, stderr) = run_recoup(dir, &[command, "killed"]);
        assert_eq!(code, if command == "judge" { 3 } else { 0 }, "{stdout}{stderr}");
        assert!(stderr.contains(&format!("events.jsonl:{}: ignored the last line", fault + 201)), "{stderr}");
        assert!(stdout.contains("INCONCLUSIVE") && stdout.contains("record is truncated"), "{stdout}");
    }
    let mut damaged = lines.clone();
    damaged[3] = "{\"at\": 5, \"event\": \"nonsense\"}";
    write("damaged", &damaged.join("\n"));
    assert_rejected(
        dir,
        &["judge", "damaged"],
        6,
        &["damaged/events.jsonl:4:", "invalid record line", "help: "],
    );
    let format = recoup_model::record::event::FORMAT;
    let known = format!("reads formats 1 to {format}");
    write("future", &events.replacen(&format!("\"format\":{format}"), "\"format\":99", 1));
    assert_rejected(dir, &["report", "future"], 6, &["the record's format is 99", &known, "help: "]);
    write("empty", "");
    assert_rejected(dir, &["judge", "empty"], 6, &["no complete line"]);
    fs::create_dir_all(dir.join("recoup-runs/bare")).unwrap();
    assert_rejected(dir, &["judge", "bare"], 7, &["bare/events.jsonl"]);
}

#[test]
fn heal_reports_pending_undos_and_unreadable_undo_logs() {
    let dir = tempfile::tempdir().unwrap();
    let run = dir.path().join("recoup-runs/dead");
    fs::create_dir_all(&run).unwrap();
    let entry = |provider: &str| {
        format!(
            "{{\"armed\":{{\"id\":1,\"provider\":\"{provider}\",\"cluster\":\"c\",\"node\":\"n\",\"step\":1,\"undo\":{{\"do\":\"unpause\"}}}}}}\n"
        )
    };
    fs::write(run.join("ledger.jsonl"), entry("kind")).unwrap();
    assert_rejected(dir.path(), &["heal"], 8, &["could not be undone", "help: "]);
    // A simulated cluster disappears with its process.
    fs::write(run.join("ledger.jsonl"), entry("sim")).unwrap();
    make_old(&run.join("ledger.jsonl"));
    let (code, stdout, stderr) = run_recoup(dir.path(), &["heal"]);
    assert!(code == 3 && stdout.contains("not checked: kind clusters"), "{code}: {stdout}{stderr}");
    assert!(stdout.contains("dead: unpausing the node on n of c: nothing was left to undo"), "{stdout}");
    // An unreadable undo log is reported, but is not an error if it lists no undos.
    fs::write(run.join("ledger.jsonl"), "hello\n").unwrap();
    let (code, stdout, stderr) = run_recoup(dir.path(), &["heal"]);
    assert_eq!(code, 3, "{stdout}{stderr}");
    assert!(stdout.contains("undo log that lists nothing to undo: "), "{stdout}");
    assert!(
        stdout.contains("ledger.jsonl:1: this version of recoup cannot read this undo log line"),
        "{stdout}"
    );
    let later = format!("{{\"format\":{{\"version\":9,\"recoup\":\"9.1.0\"}}}}\n{}", entry("kind"));
    fs::write(run.join("ledger.jsonl"), later).unwrap();
    let (code, stdout, stderr) = run_recoup(dir.path(), &["heal"]);
    assert_eq!(code, 8, "{stdout}{stderr}");
    assert!(stdout.contains("an unreadable undo log may list faults on c: "), "{stdout}");
}

#[test]
fn an_unwritable_runs_directory_exits_with_7() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("file"), "").unwrap();
    assert_rejected(
        dir.path(),
        &["run", "scheduler/lease-expiry/kill", "--cluster", "sim", "--runs", "file"],
        7,
        &["file"],
    );
}

#[test]
fn log_lines_name_their_step_and_any_experiment_can_use_the_mesh_probe() {
    let dir = tempfile::tempdir().unwrap();
    let run = ["run", "scheduler/lease-expiry/kill", "--cluster", "sim", "--seed", "7"];
    let (code, stdout, stderr) =
        run_recoup(dir.path(), &[&run[..], &["--mesh", "--log", "run.log"]].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    let log = fs::read_to_string(dir.path().join("run.log")).unwrap();
    let step = r#"experiment{id="scheduler/lease-expiry/kill" trial=1}:step{number=1 key="signal"}"#;
    let acted = log.lines().any(|line| line.contains(step) && line.contains("SIGKILL to kube-scheduler"));
    assert!(acted, "{log}");
    let report = fs::read_to_string(only_run(dir.path()).join("report.html")).unwrap();
    assert!(report.contains("Network between nodes"), "{report}");
    assert_rejected(dir.path(), &["list", "--log", "none/run.log"], 7, &["the log file none/run.log"]);
}

#[test]
fn init_writes_an_experiment_that_runs_and_replaces_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (code, said, _) = run_recoup(dir.path(), &["init", "mine"]);
    assert_eq!(code, 0);
    assert!(said.ends_with("to run the experiment: recoup run mine/frozen.yaml\n"), "{said}");
    let (code, said, _) = run_recoup(dir.path(), &["run", "mine/frozen.yaml", "--cluster", "sim"]);
    assert_eq!(code, 0, "{said}");
    let (code, _, error) = run_recoup(dir.path(), &["init", "mine"]);
    assert_eq!(code, 2);
    assert!(error.contains("mine/frozen.yaml already exists"), "{error}");
}

#[test]
fn completions_and_man_pages_include_the_commands() {
    let dir = tempfile::tempdir().unwrap();
    for shell in ["bash", "fish", "zsh"] {
        let (code, script, _) = run_recoup(dir.path(), &["completions", shell]);
        assert!(code == 0 && script.contains("fail-on-slower"), "{shell}: {script}");
        assert_eq!(script.contains("etcd/slow-member/leader"), shell == "bash", "{shell}: {script}");
    }
    assert_eq!(run_recoup(dir.path(), &["man", "man1"]).0, 0);
    let page = std::fs::read_to_string(dir.path().join("man1/recoup-observe.1")).unwrap();
    assert!(page.contains("max\\-outage"), "{page}");
}
