//! `recoup version`.

use recoup_model::record::event::FORMAT;
use serde_json::Value;

use super::run_recoup;

#[test]
fn text_and_json_show_the_same_versions_without_docker() {
    let dir = tempfile::tempdir().unwrap();
    let (code, text, stderr) = run_recoup(dir.path(), &["version"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(text.starts_with(&run_recoup(dir.path(), &["--version"]).1), "{text}");
    assert!(text.contains(&format!("Record format: {FORMAT} ")), "{text}");

    let json: Value =
        serde_json::from_str(&run_recoup(dir.path(), &["version", "--output", "json"]).1).unwrap();
    assert_eq!(json["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(json["recordFormat"], FORMAT);
    let kubernetes: Vec<String> = serde_json::from_value(json["kubernetes"].clone()).unwrap();
    assert!(!kubernetes.is_empty() && text.contains(&kubernetes.join(", ")), "{text}");
}
