//! The input that `recoup explore` rejects before it touches a cluster.

use crate::run_recoup;

#[test]
fn a_search_needs_its_own_real_cluster_and_valid_options() {
    let dir = tempfile::tempdir().unwrap();
    for (option, value, exit_code, message) in [
        ("--adopt", "theirs", 2, "only on clusters that recoup creates"),
        ("--disrupt", "theirs", 2, "only on clusters that recoup creates"),
        ("--focus", "kublet", 2, "kubelet"),
        ("--only", "all", 2, "trials and scenarios"),
        ("--only=trials", "--scenarios=1", 2, "remove --only trials"),
        ("--for", "0s", 2, "--for 1h"),
        ("--profile", "single", 2, "needs two worker nodes"),
        ("--cluster", "sim", 4, "needs a real cluster"),
        ("--focus", "scheduler,etcd", 4, "needs a real cluster"),
    ] {
        let (code, _, err) = run_recoup(dir.path(), &["explore", option, value]);
        assert!(code == exit_code && err.contains(message), "{option} {value}: {code} {err}");
    }
    assert!(!dir.path().join("recoup-runs").exists());
}
