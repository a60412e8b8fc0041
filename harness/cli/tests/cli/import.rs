//! `recoup import`.

use std::fs;

use super::run_recoup;

#[test]
fn an_import_says_by_its_exit_code_how_much_is_translated_and_overwrites_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let pods = "- {id: kill-pods, config: {namespace_pattern: ^shop$, label_selector: app=web}}\n";
    let import = |text: &str, out: &str| {
        fs::write(dir.path().join("theirs.yml"), text).unwrap();
        run_recoup(dir.path(), &["import", "theirs.yml", "--out", out]).0
    };
    assert_eq!(
        [
            import(pods, "a.yaml"),
            import(&format!("{pods}- id: other"), "b.yaml"),
            import("- id: other", "c.yaml")
        ],
        [0, 3, 2]
    );
    assert_eq!((import(pods, "b.yaml"), dir.path().join("c.yaml").exists()), (2, false));
    assert_eq!(run_recoup(dir.path(), &["plan", "b.yaml"]).0, 0);
}
