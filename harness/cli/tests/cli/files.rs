//! Tests how commands find suite files, and the size limits of suites and records.

use std::{fs, io::Write, os::unix::fs::symlink, path::Path, process::Stdio};

use crate::{read, recoup, run_recoup};

const SUITE: &str = "\
apiVersion: recoup/v1
kind: Experiment
metadata: {name: etcd/member-loss}
spec:
  hypothesis: My own words.
  profile: ha
  milestones: [{name: back, when: caughtUp, within: 60s}]
  variants: [{name: default, steps: [{signal: {process: etcd, on: raftFollower, signal: KILL}}]}]
";

fn write(dir: &Path, name: &str) {
    fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
    fs::write(dir.join(name), SUITE).unwrap();
}

#[test]
fn a_mounted_config_map_has_each_experiment_once_and_a_clash_names_both_files() {
    let dir = tempfile::tempdir().unwrap();
    let here = dir.path();
    write(here, "map/..2026_01_01/mine.yaml");
    symlink("..2026_01_01", here.join("map/..data")).unwrap();
    symlink("..data/mine.yaml", here.join("map/mine.YAML")).unwrap();
    symlink(".", here.join("map/loop")).unwrap();
    fs::write(here.join("map/._mine.yaml"), [0, 5, 22, 7]).unwrap();
    for args in [&["list", "map"][..], &["list", "map", "./map/..data/mine.yaml"]] {
        let (code, out, err) = run_recoup(here, args);
        assert_eq!((code, out.matches("etcd/member-loss").count()), (0, 1), "{out}{err}");
    }
    write(here, "map/other.yaml");
    let (code, _, err) = run_recoup(here, &["list", "map"]);
    assert!(code == 2 && err.contains("map/mine.YAML and map/other.yaml both contain"), "{err}");
}

#[test]
fn other_yaml_in_a_directory_is_ignored_unless_it_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let here = dir.path();
    write(here, "mine/suite.yaml");
    fs::write(here.join("mine/app.yaml"), "apiVersion: v1\nkind: Service\n").unwrap();
    let (code, out, err) = run_recoup(here, &["list", "mine"]);
    assert!(code == 0 && out.contains("My own words"), "{out}{err}");
    let (code, _, err) = run_recoup(here, &["list", "mine/app.yaml"]);
    assert!(code == 2 && err.contains("this is a Service"), "{err}");
}

#[test]
fn a_suite_file_replaces_a_built_in_experiment_with_a_note() {
    let dir = tempfile::tempdir().unwrap();
    let here = dir.path();
    write(here, "etcd/mine.yaml");
    let (_, out, err) = run_recoup(here, &["list", "etcd/"]);
    assert!(out.contains("My own words") && !out.contains("leader-loss"), "{out}");
    assert!(err.contains("etcd/ selects your directory"), "{err}");
    let (_, out, err) = run_recoup(here, &["list", "etcd"]);
    assert!(
        !out.contains("My own words") && err.contains("to select your directory, pass etcd/"),
        "{out}{err}"
    );
    for args in [["list", "etcd", "etcd/mine.yaml"], ["list", "etcd/mine.yaml", "etcd"]] {
        let (_, out, err) = run_recoup(here, &args);
        assert!(out.contains("My own words") && out.contains("leader-loss"), "{out}");
        assert_eq!(out.matches("etcd/member-loss").count(), 1, "{out}");
        assert!(err.contains("etcd/mine.yaml replaces the built-in etcd/member-loss"), "{err}");
    }
}

#[test]
fn a_pipe_is_read_in_any_encoding_and_a_device_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = recoup(dir.path(), &["list", "/dev/stdin"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let bytes: Vec<u8> = format!("\u{feff}{SUITE}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    child.stdin.take().unwrap().write_all(&bytes).unwrap();
    let (code, out, _) = read(&child.wait_with_output().unwrap());
    assert!(code == 0 && out.contains("My own words"), "{code} {out}");
    let (code, _, err) = run_recoup(dir.path(), &["list", "/dev/zero"]);
    assert!(code == 2 && err.contains("this is a device, not a file"), "{err}");
    fs::File::create(dir.path().join("huge.yaml")).unwrap().set_len(1 << 32).unwrap();
    let (code, _, err) = run_recoup(dir.path(), &["list", "huge.yaml"]);
    assert!(code == 2 && err.contains("larger than the limit of 1 MiB"), "{err}");
}

#[test]
fn at_most_three_experiments_are_suggested() {
    let dir = tempfile::tempdir().unwrap();
    let suggested = |requested| {
        let (_, _, err) = run_recoup(dir.path(), &["list", requested]);
        let names = err.split_once("similar experiments: ").unwrap_or_else(|| panic!("{err}")).1;
        names.trim().split(", ").map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(suggested("etcd/leader-lost"), ["etcd/leader-loss"]);
    assert_eq!(suggested("ectd"), ["etcd"]);
    assert_eq!([suggested("loss").len(), suggested("etcd/whatever").len()], [3, 3]);
}

#[test]
fn a_record_with_an_endless_line_exits_with_6_and_names_the_limit() {
    let dir = tempfile::tempdir().unwrap();
    let frame = zstd::encode_all(vec![b'a'; 8 << 20].as_slice(), 1).unwrap();
    fs::create_dir(dir.path().join("big")).unwrap();
    fs::write(dir.path().join("big/events.jsonl.zst"), frame.repeat(32)).unwrap();
    let (code, _, err) = run_recoup(dir.path(), &["judge", "big"]);
    assert!(code == 6 && err.contains(":1: the line is longer than the limit of 64 MiB"), "{code} {err}");
}
