//! `recoup watch` on the simulation.

use std::{
    fs,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use super::{api_server, run_recoup};

/// Writes a suite that kills a pod and expects a replacement `within` this time. `1ms` always fails.
fn write_suite(dir: &Path, within: &str) {
    let suite = format!(
        "{{apiVersion: recoup/v1, kind: Experiment, metadata: {{name: own/heal}}, spec: {{hypothesis: h, profile: single, \
         variants: [{{name: default, steps: [killPods: {{count: 1}}], milestones: [{{name: back, when: replaced, within: {within}}}]}}]}}}}"
    );
    fs::write(dir.join("heal.yaml"), suite).unwrap();
}

fn watch(dir: &Path, more: &[&str]) -> (i32, String, String) {
    run_recoup(dir, &[&["watch", "heal.yaml", "--cluster", "sim", "--interval", "5s..20s"], more].concat())
}

/// Starts a fake HTTP server, and returns its URL.
fn server(response: impl Fn(&str) -> (&'static str, &'static str) + Send + Sync + 'static) -> String {
    api_server(response).split('\'').nth(1).unwrap().to_owned()
}

fn rounds(dir: &Path) -> Vec<String> {
    let mut dirs: Vec<_> =
        fs::read_dir(dir.join("recoup-runs")).unwrap().map(|entry| entry.unwrap().path()).collect();
    dirs.sort();
    dirs.iter().filter_map(|dir| fs::read_to_string(dir.join("round")).ok()).collect()
}

#[test]
fn the_window_survives_a_restart_and_the_webhook_receives_only_changes() {
    let dir = tempfile::tempdir().unwrap();
    let posts = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&posts);
    let url = server(move |request| {
        heard.lock().unwrap().push(request.to_owned());
        ("200 OK", "")
    });
    let run = |within, rounds| {
        write_suite(dir.path(), within);
        let (code, out, _) = watch(
            dir.path(),
            &["--rounds", rounds, "--objective", "60% over 24h", "--webhook", &url, "--max-size", "1Ki"],
        );
        (code, posts.lock().unwrap().len(), out)
    };
    assert!(matches!(run("1m", "2"), (0, 0, out) if out.contains("met, 2 of 2 rounds good, 100 %")));
    assert!(
        matches!(run("1ms", "2"), (1, 1, out) if out.contains("heal: 2 fail") && out.contains("MISSED, 2 of 4"))
    );
    assert!(matches!(run("1m", "1"), (0, 2, out) if out.contains("met, 3 of 5 rounds good, 0 %")));
    assert_eq!(rounds(dir.path()), ["pass"], "only the latest round is kept above the size");
}

#[test]
fn a_query_that_fires_or_fails_keeps_a_round_from_beginning_until_it_is_quiet() {
    const FIRES: &str = r#"{"data":{"resultType":"vector","result":[{}]}}"#;
    const QUIET: &str = r#"{"data":{"resultType":"vector","result":[]}}"#;
    let dir = tempfile::tempdir().unwrap();
    let requests = AtomicUsize::new(0);
    write_suite(dir.path(), "1m");
    let url = server(move |_| match requests.fetch_add(1, Relaxed) {
        0 => ("503 Unavailable", ""),
        1 => ("200 OK", FIRES),
        _ => ("200 OK", QUIET),
    });
    let (code, out, log) =
        watch(dir.path(), &["--rounds", "1", "--prometheus", &url, "--stop-if", "up == 0"]);
    let order =
        ["failed: the response (503", "returned a result", "RESUMED", "PASS"].map(|part| log.find(part));
    assert!(code == 0 && order[0].is_some() && order.is_sorted(), "{out}{log}");
    assert_eq!(rounds(dir.path()), ["pass"]);
}

#[test]
fn a_watch_that_never_may_run_injects_nothing_and_does_not_pass() {
    let dir = tempfile::tempdir().unwrap();
    write_suite(dir.path(), "1m");
    let url = server(|_| ("200 OK", r#"{"data":{"resultType":"scalar","result":[1,"1"]}}"#));
    let (code, out, log) = watch(dir.path(), &["--for", "1m", "--prometheus", &url, "--stop-if", "1"]);
    assert_eq!((code, log.matches("SUSPENDED").count(), rounds(dir.path()).len()), (3, 1, 0), "{out}{log}");
}

#[test]
fn invalid_options_are_rejected_before_any_round() {
    let dir = tempfile::tempdir().unwrap();
    write_suite(dir.path(), "1m");
    for (more, suggested_fix) in [
        (&["--objective", "own/heal:bak=99% within 5s over 1h"][..], "use one of these milestones: back"),
        (&["--hours", "9-17", "--time-zone", "Europe/Berln"], "Europe/Berlin"),
        (&["--webhook", "hooks.example.com/s3cret"], "http://"),
        (&["--repeat", "2"], "remove --repeat"),
    ] {
        let (code, _, log) = watch(dir.path(), more);
        assert!(code == 2 && log.contains(suggested_fix) && !log.contains("s3cret"), "{log}");
    }
    assert!(!dir.path().join("recoup-runs").exists());
}

#[test]
fn rounds_count_only_for_their_own_cluster() {
    let dir = tempfile::tempdir().unwrap();
    for (profile, within, standing) in
        [("single", "1m", "met, 1 of 1"), ("ha", "1ms", "MISSED, 0 of 1"), ("single", "1m", "met, 2 of 2")]
    {
        write_suite(dir.path(), within);
        let (_, out, log) =
            watch(dir.path(), &["--rounds", "1", "--objective", "50% over 24h", "--profile", profile]);
        assert!(out.contains(standing), "{out}{log}");
    }
}

#[test]
fn a_bad_round_is_offset_only_within_its_window() {
    for (objective, requested) in [("100% over 1m", 1), ("50% over 1h", 0)] {
        let dir = tempfile::tempdir().unwrap();
        write_suite(dir.path(), "1ms");
        let bad = fs::read_to_string(dir.path().join("heal.yaml")).unwrap().replace("own/heal", "own/bad");
        fs::write(dir.path().join("bad.yaml"), bad).unwrap();
        write_suite(dir.path(), "1m");
        let both = [
            "watch",
            "bad.yaml",
            "heal.yaml",
            "--cluster=sim",
            "--interval=2m",
            "--rounds=2",
            "--objective",
            objective,
        ];
        let (code, out, log) = run_recoup(dir.path(), &both);
        assert_eq!(
            (code, out.contains("earlier window: MISSED, 0 of 1")),
            (requested, requested == 1),
            "{out}{log}"
        );
    }
}
