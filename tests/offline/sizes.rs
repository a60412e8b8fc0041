//! A run's output files stay small.

use recoup_report::{json, summary};

use crate::experiments::{first_run, results};

/// Regression: each experiment took 2.4 MB in the record, 280 kB in `results.json` and 7 kB in `summary.md`.
#[test]
fn a_run_writes_little_for_each_experiment() {
    let areas = ["etcd/", "controller-manager/", "scheduler/"];
    let run = results(&areas);
    let record = areas.iter().map(|area| first_run(area).1).sum::<u64>();
    let number = run.experiments.len();
    let files = [
        ("record", usize::try_from(record).unwrap(), 300_000),
        ("results.json", json(&run).unwrap().len(), 150_000),
        ("summary.md", summary(&run).len(), 1_000),
    ];
    for (name, size, limit) in files {
        let each = size / number;
        assert!(each <= limit, "{name} takes {each} bytes for each of {number} experiments");
    }
}
