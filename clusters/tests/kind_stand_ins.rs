//! Tests the provider's calls, and their order, against a mock Docker engine and a mock `kind`.

use std::{env, fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use recoup_clusters::{ClusterCreation, ClusterRequest, Provider, kind::KindProvider};
use serde_json::json;
use wiremock::{
    Mock, MockServer, ResponseTemplate,
    matchers::{any, path_regex},
};

/// A mock `kind` that logs its calls to `$MOCK_DIR/calls`. `export` writes one log file; `create` fails.
const KIND: &str = r#"#!/bin/sh
echo "$*" >> "$MOCK_DIR/calls"
case $1 in
    version) echo "kind v0.33.0 go1.26 linux/amd64" ;;
    export) [ ! -e "$MOCK_DIR/no-logs" ] && mkdir -p "$3" && echo log > "$3/node.log" ;;
    create) echo "ERROR: failed to create cluster: no" >&2; exit 1 ;;
esac
"#;

/// A mock Docker engine with one stopped control plane node of cluster `c`, which recoup created.
async fn engine() -> MockServer {
    let mock = MockServer::start().await;
    let response = |json: serde_json::Value| ResponseTemplate::new(200).set_body_json(json);
    let at = |pattern: &str| Mock::given(path_regex(pattern.to_owned()));
    at("/version$")
        .respond_with(response(json!({ "ApiVersion": "1.41", "Version": "20" })))
        .mount(&mock)
        .await;
    let labels = json!({ "io.x-k8s.kind.cluster": "c", "io.x-k8s.kind.role": "control-plane" });
    let mounts = json!([{ "Destination": "/kind/recoup-made/t-1" }]);
    let listed =
        json!([{ "Names": ["/c-control-plane"], "State": "exited", "Labels": labels, "Mounts": mounts }]);
    at("/containers/json$").respond_with(response(listed)).mount(&mock).await;
    let mark = json!({ "profile": "single", "recoup": "0.1.0", "complete": true }).to_string();
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(mark.len() as u64);
    header.set_mode(0o644);
    archive.append_data(&mut header, "recoup.json", mark.as_bytes()).expect("packed");
    let archive = archive.into_inner().expect("packed");
    at("/archive$").respond_with(ResponseTemplate::new(200).set_body_bytes(archive)).mount(&mock).await;
    Mock::given(any()).respond_with(response(json!({}))).mount(&mock).await;
    mock
}

/// Runs `test` in a child process that uses the mock `kind` and the mock Docker engine. `prepare` can add
/// files to the mocks' directory first. Returns the `kind` subcommands called, and the child's stdout.
async fn run_inside(test: &str, prepare: fn(&Path)) -> (Vec<String>, String) {
    let mock_dir = tempfile::tempdir().expect("a folder");
    let text = mock_dir.path().join("text");
    let bin = mock_dir.path().join("bin");
    fs::create_dir(&bin).expect("created");
    fs::write(&text, KIND).expect("written");
    fs::set_permissions(&text, fs::Permissions::from_mode(0o755)).expect("set");
    // Copied by another process: a child that another test starts could inherit the file while it is open here.
    assert!(Command::new("cp").arg(&text).arg(bin.join("kind")).status().expect("cp runs").success());
    prepare(mock_dir.path());
    let engine = engine().await;
    let mut command = Command::new(env::current_exe().expect("the test binary"));
    command
        .args(["--exact", &format!("kind_stand_ins::{test}"), "--nocapture"])
        .env("MOCK_DIR", mock_dir.path())
        .env("TMPDIR", mock_dir.path())
        .env("PATH", format!("{}:{}", bin.display(), env::var("PATH").unwrap_or_default()))
        .env("DOCKER_HOST", format!("tcp://{}", engine.address()));
    let output = tokio::task::spawn_blocking(move || command.output()).await;
    let output = output.expect("not cancelled").expect("it runs");
    let calls = fs::read_to_string(mock_dir.path().join("calls")).expect("kind was called");
    let calls = calls.lines().map(|line| line.split(' ').next().unwrap_or_default().to_owned()).collect();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if let Some(kept) = printed.lines().find_map(|line| line.strip_prefix("kind cluster c: node logs: ")) {
        assert_eq!(fs::read_to_string(Path::new(kept).join("node.log")).expect("they are kept"), "log\n");
    }
    (calls, printed)
}

fn requested() -> ClusterRequest {
    ClusterRequest {
        image: Some("kindest/node:v1.33.1".into()),
        creation: ClusterCreation::new("t-1", |_| async { Ok(()) }),
        ..ClusterRequest::new("single", Some("c".into())).expect("it exists")
    }
}

/// Obtains the cluster, and prints the progress.
async fn obtain() {
    let obtained = KindProvider::default().obtain(&requested(), &|message| println!("{message}")).await;
    println!("{}", obtained.map(drop).expect_err("nothing can be created"));
}

#[tokio::test]
async fn an_unhealthy_cluster_is_deleted_only_after_its_logs_are_saved_if_they_can_be_read() {
    if env::var_os("MOCK_DIR").is_some() {
        return obtain().await;
    }
    let test = "an_unhealthy_cluster_is_deleted_only_after_its_logs_are_saved_if_they_can_be_read";
    let (calls, printed) = run_inside(test, |_| ()).await;
    // The replacement cluster fails to start, so its logs are exported and it is deleted too.
    assert_eq!(calls, ["version", "export", "delete", "create", "export", "delete"], "{printed}");
    assert!(printed.contains("\nkind cluster c: node logs: "), "{printed}");
    let (calls, printed) =
        run_inside(test, |mock_dir| fs::write(mock_dir.join("no-logs"), "").expect("written")).await;
    assert_eq!(calls[..4], ["version", "export", "delete", "create"], "{printed}");
    assert!(
        printed.contains("\nkind cluster c: could not save the node logs: `kind export logs"),
        "{printed}"
    );
}

/// kind can report success on a host that lacks resources, for example if low inotify limits crash kubelets.
#[tokio::test]
async fn insufficient_host_resources_are_reported_before_a_cluster_is_created() {
    if env::var_os("MOCK_DIR").is_some() {
        return obtain().await;
    }
    let test = "insufficient_host_resources_are_reported_before_a_cluster_is_created";
    let (_, printed) = run_inside(test, |_| ()).await;
    // The engine reports no memory.
    let warning = "\nWARNING: memory: 0.0 GiB in total; profile single needs about 1.0 GiB";
    assert!(printed.contains(warning), "{printed}");
}

/// Regression: a run told the user to unpause a node that another run, live or dead, had paused.
#[tokio::test]
async fn an_adopted_cluster_is_usable_although_a_node_is_down() {
    if env::var_os("MOCK_DIR").is_some() {
        let usable = KindProvider::default().usable(&ClusterRequest { adopt: true, ..requested() }).await;
        return println!("usable: {usable:?}");
    }
    let test = "an_adopted_cluster_is_usable_although_a_node_is_down";
    let (_, printed) = run_inside(test, |_| ()).await;
    assert!(printed.contains("usable: Ok(())"), "{printed}");
}
