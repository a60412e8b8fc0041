//! Tests `--shard` and the merging of shards, on the simulation.

use std::fs;

use super::{baseline::run, run_recoup};

#[test]
fn shards_run_everything_once_and_a_missing_one_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let [first, second, third] = [1, 2, 3].map(|number| {
        let (code, text, record) = run(dir, &number.to_string(), &["--shard", &format!("{number}/3")]);
        assert!(code == 0 && text.contains("has 1 of 3 experiments"), "{text}");
        record
    });
    let (code, stdout, _) = run_recoup(dir, &["merge", &first, &second, &third, "--out", "all"]);
    assert!(code == 0 && stdout.contains("3 passed") && !stdout.contains("repetitions"), "{stdout}");

    let (code, stdout, _) =
        run_recoup(dir, &["merge", &first, &third, "--out", "part", "--kubernetes", "1.99"]);
    assert_eq!(code, 3, "{stdout}");
    let files =
        ["versions.md", "versions.html"].map(|name| fs::read_to_string(dir.join("part").join(name)).unwrap());
    for text in files.iter().chain([&stdout]) {
        assert!(
            text.contains("has no results for shard 2/3") && text.contains("Kubernetes 1.99 has no run"),
            "{text}"
        );
    }
    let (code, text, _) = run(dir, "none", &["--shard", "1/4"]);
    assert!(code == 2 && text.contains("3 experiments cannot be split into 4 shards"), "{text}");
}
