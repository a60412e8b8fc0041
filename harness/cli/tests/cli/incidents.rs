//! Tests the selection of experiments that restore etcd or upgrade the cluster.

use crate::run_recoup;

fn listed(name: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let (_, out, _) = run_recoup(dir.path(), &["list", name, "--output", "json"]);
    let rows: Vec<serde_json::Value> = serde_json::from_str(&out).unwrap();
    rows.iter().map(|row| row["id"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn an_unsafe_variant_is_selected_only_by_its_full_id() {
    assert_eq!(listed("etcd/restore"), ["etcd/restore/safe"]);
    assert_eq!(listed("etcd/restore/unsafe"), ["etcd/restore/unsafe"]);
    assert!(listed("etcd").iter().all(|id| !id.ends_with("/unsafe")));
}

#[test]
fn an_upgrade_without_a_target_is_skipped_and_names_the_option() {
    let dir = tempfile::tempdir().unwrap();
    let (code, out, _) = run_recoup(dir.path(), &["run", "upgrade", "--cluster", "sim"]);
    assert!(code == 3 && out.contains("SKIPPED") && out.contains("--upgrade-to"), "{code} {out}");
}
