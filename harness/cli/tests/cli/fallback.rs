//! `auto` falls back to the simulation only outside CI, and always with a clear warning.

use std::{fs, os::unix::net::UnixListener, path::Path};

use super::{engine, read, recoup, respond, run_recoup, write_script};

const QUICK: &str = "controller-manager/lease-expiry/kill";

/// Runs one experiment with these environment variables, and returns the exit code, stdout and stderr.
fn run(dir: &Path, variables: &[(&str, &str)], args: &[&str]) -> (i32, String, String) {
    let mut command = recoup(dir, &["run", QUICK]);
    read(&command.envs(variables.iter().copied()).args(args).output().unwrap())
}

#[track_caller]
fn assert_rejected(variables: &[(&str, &str)], says: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let (code, stdout, stderr) = run(dir.path(), variables, &[]);
    assert_eq!((code, stdout.as_str()), (4, ""), "{variables:?}: {stderr}");
    for what in says {
        assert!(stderr.contains(what), "{variables:?} does not say {what:?}:\n{stderr}");
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "something was run");
}

#[test]
fn in_ci_missing_docker_exits_with_4_instead_of_simulating() {
    for variable in [
        ("CI", "true"),
        ("GITHUB_ACTION", "run"),
        ("GITLAB_CI", "true"),
        ("JENKINS_URL", "https://ci.example"),
    ] {
        let says = [
            "`auto` does not fall back to a simulated cluster",
            "cannot connect to Docker",
            "help: ",
            "recoup run --cluster sim",
        ];
        assert_rejected(&[variable], &says);
    }
    // The simulation is still used if it is requested explicitly.
    for (variables, args) in [
        (vec![("CI", "true"), ("RECOUP_CLUSTER", "sim")], vec![]),
        (vec![("CI", "true")], vec!["--cluster", "sim"]),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (code, stdout, stderr) = run(dir.path(), &variables, &args);
        assert_eq!(code, 0, "{stdout}{stderr}");
    }
}

/// Podman must not be reported as an unresponsive Docker engine.
#[test]
fn podman_is_rejected_by_name() {
    let says = ["KIND_EXPERIMENTAL_PROVIDER is \"podman\"", "supports only Docker"];
    assert_rejected(&[("KIND_EXPERIMENTAL_PROVIDER", "podman"), ("RECOUP_CLUSTER", "kind")], &says);
    let podman = "unix:///run/user/1000/podman/podman.sock";
    let says =
        "the engine is podman (unix:///run/user/1000/podman/podman.sock), and recoup supports only Docker";
    assert_rejected(&[("DOCKER_HOST", podman), ("RECOUP_CLUSTER", "kind")], &[says]);
    let dir = tempfile::tempdir().unwrap();
    let (_, stdout, _) = read(&recoup(dir.path(), &["doctor"]).env("DOCKER_HOST", podman).output().unwrap());
    assert!(stdout.contains(says), "{stdout}");
}

#[test]
fn in_ci_missing_kind_exits_with_4() {
    let dir = tempfile::tempdir().unwrap();
    let docker = engine(dir.path(), |stream| drop(respond(stream)));
    assert_rejected(
        &[("DOCKER_HOST", &docker), ("PATH", ""), ("CI", "true")],
        &["there is no `kind` in the PATH"],
    );
}

/// Without the agent, recoup could not lock the cluster.
#[test]
fn a_node_agent_that_is_not_a_binary_creates_no_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let docker = engine(dir.path(), |stream| drop(respond(stream)));
    write_script(dir.path(), "kind", "echo kind v0.33.0 go1.26 linux/amd64");
    let path = dir.path().display().to_string();
    let variables =
        [("DOCKER_HOST", &*docker), ("PATH", &*path), ("RECOUP_NODE_BIN", "/dev/null"), ("CI", "true")];
    assert_rejected(&variables, &["RECOUP_NODE_BIN points to a file"]);
    let output = recoup(dir.path(), &["doctor"]).envs(variables).output().unwrap();
    let (code, stdout, _) = read(&output);
    assert!(
        code == 4 && stdout.contains("MISSING  node agent: RECOUP_NODE_BIN points to a file"),
        "{stdout}"
    );
}

/// The reason is the last cause in the chain of the client's error.
#[test]
fn a_refused_docker_connection_is_reported_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("docker.sock");
    // The socket file remains, without a listener.
    drop(UnixListener::bind(&socket).unwrap());
    let docker = format!("unix://{}", socket.display());
    assert_rejected(
        &[("DOCKER_HOST", &docker), ("CI", "true")],
        &["cannot connect to Docker (Connection refused"],
    );
}

#[test]
fn a_fallback_prints_simulated_first_and_last() {
    let dir = tempfile::tempdir().unwrap();
    let (code, stdout, stderr) = run_recoup(dir.path(), &["run", "--seed", "7"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(stderr.contains(": 3 experiments, seed 7") && stderr.contains("; --all runs all "), "{stderr}");
    let notice = "SIMULATED, because kind is not usable here (cannot connect to Docker";
    assert!(stderr.starts_with(notice), "{stderr}");
    assert!(stdout.lines().last().unwrap().starts_with("SIMULATED PASS: 3 passed"), "{stdout}");
    assert_eq!(format!("{stderr}{stdout}").matches("SIMULATED").count(), 2, "{stderr}{stdout}");
}
