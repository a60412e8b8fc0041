//! recoup does not modify unrelated clusters, and rejects invalid names with a one-line error.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::Path,
    sync::mpsc,
};

use crate::{api_server, engine, read, recoup, run_recoup};

/// Runs `recoup heal` against a fake Docker engine with one kind cluster. The cluster's node has these mounts
/// and no files, and every exec fails. Returns the exit code, stdout and the mutating requests.
fn heal(dir: &Path, mounts: &'static str) -> (i32, String, Vec<String>) {
    let (report, requests) = mpsc::channel();
    let host = engine(dir, move |mut stream| {
        let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let line = lines.next().unwrap_or_default();
        lines.find(String::is_empty);
        let labels = r#"{"io.x-k8s.kind.cluster":"theirs","io.x-k8s.kind.role":"control-plane"}"#;
        let (status, body) = match line.split([' ', '?']).nth(1).unwrap_or_default() {
            path if path.ends_with("/version") => ("200 OK", r#"{"ApiVersion":"1.44"}"#.to_owned()),
            path if path.ends_with("/containers/json") => (
                "200 OK",
                format!(r#"[{{"Names":["/n"],"State":"running","Labels":{labels},"Mounts":{mounts}}}]"#),
            ),
            path if path.ends_with("/archive") => ("404 Not Found", "{}".to_owned()),
            _ => ("500 Internal Server Error", r#"{"message":"no commands"}"#.to_owned()),
        };
        report.send(line).ok();
        let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}", body.len());
        write!(stream, "{head}\r\n\r\n{body}").ok();
    });
    let (code, out, _) = read(&recoup(dir, &["heal"]).env("DOCKER_HOST", host).output().unwrap());
    (code, out, requests.try_iter().filter(|line| !line.starts_with("GET ")).collect())
}

#[test]
fn heal_starts_nothing_in_a_cluster_without_a_trace_of_recoup() {
    let dir = tempfile::tempdir().unwrap();
    let (code, out, changes) = heal(dir.path(), "[]");
    assert_eq!((code, changes), (0, Vec::new()), "{out}");
}

#[test]
fn heal_leaves_a_cluster_that_it_cannot_lock_as_it_is_and_fails() {
    let dir = tempfile::tempdir().unwrap();
    let (code, out, changes) = heal(dir.path(), r#"[{"Destination":"/kind/recoup-made/t-1"}]"#);
    assert_eq!(code, 8, "{out}");
    assert!(out.contains("faults on cluster theirs: NOT UNDONE: docker: lock n"), "{out}");
    assert_eq!(changes.len(), 1, "only the attempt to lock it: {changes:?}");
}

#[test]
fn a_name_that_is_too_long_for_kind_is_rejected_before_docker_is_contacted() {
    let dir = tempfile::tempdir().unwrap();
    let (code, _, err) = run_recoup(dir.path(), &["run", "--name", &"a".repeat(45)]);
    assert_eq!((code, err.lines().count()), (2, 1), "{err}");
    assert!(err.contains("45 characters; use at most 40"), "{err}");
}

#[test]
fn a_mistyped_context_is_one_line() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("config"), api_server(|_| ("200 OK", "{}"))).unwrap();
    let (code, out, err) = run_recoup(dir.path(), &["run", "--kubeconfig", "config", "--disrupt", "thiers"]);
    let expected = "error: config: the command line refers to the context \"thiers\", which is not defined; available: theirs\n";
    assert_eq!((code, &*out, &*err), (4, "", expected));
}
