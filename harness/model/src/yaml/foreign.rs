//! Reads and writes the YAML files of other tools, without a schema.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{SuiteError, documents};

/// A YAML document with arbitrary content.
#[derive(Clone, Debug, Default)]
pub struct Untyped {
    /// The parsed content.
    pub value: Value,
    /// The line number of each field, keyed by a path such as `steps[0].wait`.
    pub lines: BTreeMap<String, usize>,
}

/// Reads all documents of a file, within the limits of a suite file.
pub fn parse_untyped(file: &str, text: &str) -> Result<Vec<Untyped>, SuiteError> {
    let all = documents(file, text)?.into_iter();
    all.map(|document| Ok(Untyped { value: document.read()?, lines: document.lines() })).collect()
}

/// A value as a YAML document that ends with a line break.
pub fn write(value: &Value) -> String {
    // JSON is YAML too.
    serde_yaml::to_string(value).unwrap_or_else(|_| format!("{value}\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn texts_that_look_like_other_values_are_read_as_they_were_written() {
        let texts =
            ["on", "y", "0644", "1e3", "null", "", "a: b", "# c", " d\n\ne\n", "*", "0.0.0.0:9300", "09:00"];
        let value = json!({ "texts": texts, "on": 1 });
        assert_eq!(parse_untyped("f", &write(&value)).unwrap()[0].value, value);
    }

    #[test]
    fn lines_count_from_the_beginning_of_the_file() {
        let all = parse_untyped("f", "a: 1\n---\nb:\n  - c: 2\n").unwrap();
        assert_eq!(all[1].lines["b[0].c"], 4);
    }
}
