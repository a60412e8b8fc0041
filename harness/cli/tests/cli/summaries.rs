//! Summaries start with the verdict, and leave lists to `--verbose`.

use super::run_recoup;

#[test]
fn doctor_starts_with_its_verdict_and_the_next_step() {
    let dir = tempfile::tempdir().unwrap();
    let (_, stdout, _) = run_recoup(dir.path(), &["doctor"]);
    assert!(stdout.starts_with("This host cannot run kind clusters yet.\nNext: "), "{stdout}");
}

#[test]
fn the_summary_of_a_watch_starts_with_its_verdict() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["watch", "etcd/leader-loss/kill", "--cluster", "sim", "--seed", "1", "--rounds", "1"];
    let (_, stdout, stderr) = run_recoup(dir.path(), &args);
    assert!(stdout.starts_with("PASS (SIMULATED)\n"), "{stdout}{stderr}");
}

#[test]
fn only_verbose_lists_every_report_file() {
    let dir = tempfile::tempdir().unwrap();
    let (_, _, brief) = run_recoup(dir.path(), &["run", "etcd/leader-loss/kill", "--cluster", "sim"]);
    assert!(brief.contains("report.html") && !brief.contains("junit.xml"), "{brief}");
    let (_, _, verbose) = run_recoup(dir.path(), &["run", "etcd/leader-loss/kill", "--cluster", "sim", "-v"]);
    assert!(verbose.contains("report.html") && verbose.contains("junit.xml"), "{verbose}");
}
