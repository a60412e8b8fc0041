//! suites/schema.json is generated from the types that read suites, and must not differ from them.

use recoup_model::suite::ExperimentFile;
use serde_json::Value;

/// `UPDATE_SCHEMA=1 cargo test schema` regenerates the file.
#[test]
fn the_schema_of_suites_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../suites/schema.json");
    let mut expected = schemars::schema_for!(ExperimentFile).to_value();
    // Whether a map keeps its order depends on the features that other crates in the build enable.
    expected.sort_all_objects();
    if std::env::var_os("UPDATE_SCHEMA").is_some() {
        let text = serde_json::to_string_pretty(&expected).expect("a schema is JSON") + "\n";
        std::fs::write(path, text).expect("suites/schema.json can be written");
    }
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let found: Value = serde_json::from_str(&text).unwrap_or_default();
    assert!(
        found == expected,
        "suites/schema.json differs from the types: run with UPDATE_SCHEMA=1 to regenerate it"
    );
}
