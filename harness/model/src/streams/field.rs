//! The path of a field in an object.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ParseReferenceError;

/// A field path, for example `.spec.size`, `.spec.ports[0].port` or
/// `.metadata.annotations['example.com/size']`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Field {
    written: String,
    pointer: String,
}

impl Field {
    /// The field as a JSON pointer (RFC 6901).
    pub fn pointer(&self) -> &str {
        &self.pointer
    }
}

/// The first key of a path, and the rest.
fn first_key(path: &str) -> Option<(&str, &str)> {
    if let Some(quoted) = path.strip_prefix("['") {
        return quoted.split_once("']");
    }
    if let Some(index) = path.strip_prefix('[') {
        return index.split_once(']').filter(|(index, _)| index.bytes().all(|byte| byte.is_ascii_digit()));
    }
    let path = path.strip_prefix('.')?;
    Some(path.split_at(path.find(['.', '[']).unwrap_or(path.len())))
}

impl TryFrom<String> for Field {
    type Error = ParseReferenceError;

    fn try_from(written: String) -> Result<Field, ParseReferenceError> {
        let mut pointer = String::new();
        let mut rest = written.as_str();
        while pointer.is_empty() || !rest.is_empty() {
            let Some((key, after)) = first_key(rest).filter(|(key, _)| !key.is_empty()) else {
                return Err(ParseReferenceError::FieldPath { text: written });
            };
            pointer += &format!("/{}", key.replace('~', "~0").replace('/', "~1"));
            rest = after;
        }
        Ok(Field { written, pointer })
    }
}

impl From<Field> for String {
    fn from(field: Field) -> String {
        field.written
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_become_json_pointers() {
        let pointer = |path: &str| Field::try_from(path.to_owned()).map(|field| field.pointer).ok();
        assert_eq!(pointer(".spec.ports[0].port").unwrap(), "/spec/ports/0/port");
        assert_eq!(pointer(".metadata.labels['a.io/b~']").unwrap(), "/metadata/labels/a.io~1b~0");
        for wrong in ["", ".", "spec.size", ".spec..size", ".a[*]", ".a[", ".a[0]b"] {
            assert_eq!(pointer(wrong), None, "{wrong}");
        }
    }
}
