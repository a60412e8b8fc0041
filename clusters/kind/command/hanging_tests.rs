//! Tests with a fake `kind` that hangs, as does its child process.

use std::{fs, path::Path, time::Instant};

use futures::future::join_all;
use tempfile::TempDir;
use tokio::time::sleep;

use super::*;
use crate::{
    kind::{cleanup_partial, example::engine},
    subprocess::{is_alive, write_program},
};

const SOON: Duration = Duration::from_millis(700);

/// Prints something, starts a child, records both PIDs, and waits forever.
const HANGS: &str = r#"#!/bin/sh
echo " • Deleting nodes" >&2
sleep 600 &
echo "$$ $!" > "${0%/*}/processes.new"
mv "${0%/*}/processes.new" "${0%/*}/processes"
wait
"#;

struct Hanging(TempDir);

impl Hanging {
    fn new() -> Hanging {
        let dir = tempfile::tempdir().unwrap();
        write_program(&dir.path().join("kind"), HANGS);
        Hanging(dir)
    }

    fn kind(&self, limit: Duration) -> KindCli {
        KindCli { program: self.0.path().join("kind"), limit }
    }

    /// The PIDs of kind and its child.
    async fn processes(&self) -> Vec<u32> {
        let note = self.0.path().join("processes");
        let began = Instant::now();
        while !note.exists() {
            assert!(began.elapsed() < Duration::from_secs(20), "it did not start");
            sleep(Duration::from_millis(5)).await;
        }
        let text = fs::read_to_string(note).unwrap();
        text.split_whitespace().map(|word| word.parse().unwrap()).collect()
    }

    async fn assert_gone(&self) {
        let processes = self.processes().await;
        assert_eq!(processes.len(), 2);
        let began = Instant::now();
        while processes.iter().any(|pid| is_alive(*pid)) {
            assert!(began.elapsed() < Duration::from_secs(5), "{processes:?} still run");
            sleep(Duration::from_millis(5)).await;
        }
    }
}

#[tokio::test]
async fn every_call_of_a_kind_that_hangs_ends_and_leaves_no_process() {
    let check = |call: &'static str| async move {
        let hanging = Hanging::new();
        let kind = hanging.kind(SOON);
        let path = Path::new("/nonexistent");
        let error = match call {
            "create" => kind.create("c", path, &|_| (), oneshot::channel().0).await.unwrap_err().to_string(),
            "delete" => kind.delete("c").await.unwrap_err().to_string(),
            "export" => kind.export_logs("c", path).await,
            _ => kind.kubeconfig("c", false).await.unwrap_err().to_string(),
        };
        assert!(error.contains(&format!("`kind {call} ")) && error.contains("(sleep 600)"), "{error}");
        assert!(error.ends_with(" • Deleting nodes"), "{error}");
        hanging.assert_gone().await;
    };
    join_all(["create", "delete", "export", "get"].map(check)).await;
}

#[tokio::test]
async fn a_cancelled_call_kills_kind_and_its_children() {
    let hanging = Hanging::new();
    let kind = hanging.kind(Duration::MAX);
    tokio::select! {
        ended = kind.delete("c") => panic!("{ended:?}"),
        // Checked before the deletion is dropped.
        alive = async { hanging.processes().await.into_iter().all(is_alive) } => assert!(alive),
    }
    hanging.assert_gone().await;
}

#[tokio::test]
async fn deleting_a_partial_cluster_keeps_its_limit_if_kind_hangs() {
    let (_engine, docker) = engine().await;
    let hanging = Hanging::new();
    let limit = 2 * SOON;
    let began = Instant::now();
    let kind = |left: Duration| {
        assert!(left <= limit);
        hanging.kind(left)
    };
    let discarded = cleanup_partial::discard(&docker, "c", "t-1", true, &|_| (), limit, kind).await;
    assert!(began.elapsed() < limit + Duration::from_secs(5), "{:?}", began.elapsed());
    let text = discarded.unwrap_err().to_string();
    assert!(text.contains("1 of its containers are still there") && text.contains("sleep 600"), "{text}");
    hanging.assert_gone().await;
}
