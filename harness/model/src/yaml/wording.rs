//! Translates errors of the YAML library into messages for the author of the file.

use serde_yaml::Error;

use super::node::{Node, Shape};
use crate::{limits, similar::choices};

/// The message for a list or mapping that is used as a key, which is how YAML parses `{{ .Values.x }}`.
pub(super) const KEY: &str =
    "expected a field name; if this is a template, render it before passing the file to recoup";

const INDENT: &str = "check the indentation of this line";
const QUOTES: &str = "put the text in quotes";

/// The message for exceeding the nesting limit.
pub(super) fn too_deep() -> String {
    format!("lists and maps are nested deeper than the limit of {}", limits::NESTING)
}

/// The message for a syntax error.
pub(super) fn syntax(error: &str) -> String {
    const WORDS: [(&[&str], &str, &str); 13] = [
        (
            &["mapping values are not", "illegal placement of ':'"],
            "a colon is not expected here",
            "check the indentation, and quote text that contains `: `",
        ),
        (
            &[
                "did not find expected key",
                "expected '-'",
                "invalid indentation",
                "sequence entries",
                "wrongly ind",
            ],
            "this line does not continue the map or list above it",
            INDENT,
        ),
        (
            &["simple key", "':' m"],
            "this is not a field",
            "write `field: value`, with a space after the colon",
        ),
        (&["plain scalar, found a tab"], "a line below begins with a tab", "indent with spaces"),
        (
            &["tabs disallowed", "tab cannot", "with a tab"],
            "YAML does not allow a tab here",
            "indent with spaces",
        ),
        (&["unexpected character", "anchor or alias"], "a value cannot begin with this character", QUOTES),
        (&["unknown anchor"], "this `*` starts an alias to an undefined anchor", QUOTES),
        (&["flow mapping", "bracket '{'"], "a `{` is not closed, or a comma is missing", "add `}` or `,`"),
        (&["flow sequence", "bracket '['"], "a `[` is not closed, or a comma is missing", "add `]` or `,`"),
        (
            &["unknown escape", "hexadecimal"],
            "`\\` is an escape character in double quotes",
            "use single quotes",
        ),
        (
            &["unclosed quote", "quoted scalar"],
            "the quotes do not enclose the entire string",
            "check the opening and closing quotes",
        ),
        (&["node content", "misplaced bracket"], "a value is missing here", "check commas and brackets"),
        (&["comments must"], "a comment begins right after a value", "put a space before `#`"),
    ];
    if error.contains("recursion limit") {
        return too_deep();
    }
    match WORDS.iter().find(|(parts, ..)| parts.iter().any(|part| error.contains(part))) {
        Some((_, what, suggested_fix)) => format!("{what}; {suggested_fix}"),
        None => {
            "this is not valid YAML; check the indentation, and quote text with special characters".into()
        }
    }
}

/// The message for a value that is invalid for its field. `node` is the value at the error's location.
pub(super) fn value(error: &Error, node: Option<&Node>) -> String {
    let name = node.and_then(|node| node.path.rsplit('.').next()).filter(|name| !name.is_empty());
    let name = name.map_or_else(|| "the file".to_owned(), |name| format!("`{name}`"));
    let shape = node.map(|node| &node.shape);
    let expected = match error {
        Error::AliasError { error, .. } => return value(error, node),
        Error::SerdeUnknownField { field, expected, .. } => {
            return if field.eq_ignore_ascii_case("true") && expected.contains(&"on") {
                format!(
                    "a YAML 1.1 tool such as PyYAML converted the key `on` to `{field}`: write `\"on\"`, in quotes"
                )
            } else {
                format!("unknown field `{field}`; {}", choices(field, expected))
            };
        }
        Error::DuplicateMappingKey { key, .. } => {
            return format!("duplicate field `{}`", key.as_deref().unwrap_or_default());
        }
        Error::SerdeMissingField { field, .. } => return format!("the field `{field}` is missing"),
        Error::SerdeUnknownVariant { variant, expected, .. } if !matches!(&**variant, "" | "~" | "null") => {
            return format!("unknown value `{variant}`; {}", choices(variant, expected));
        }
        Error::ExpectedMappingEndAfterEnumVariantValue { .. } => {
            return format!(
                "unexpected second field {name}: indent it under the previous field, or begin it with `- `"
            );
        }
        Error::Budget { .. } | Error::AliasReplayStackDepthExceeded { .. } => {
            return "aliases are nested too deeply: replace some of them with their values".to_owned();
        }
        _ if shape == Some(&Shape::Empty) => return format!("{name} has no value"),
        Error::NullIntoString { .. } | Error::SerdeUnknownVariant { .. } => {
            return format!("{name} has no value");
        }
        // recoup's own types produce these messages.
        Error::Message { msg, .. } => return msg.clone(),
        Error::MergeValueNotMapOrSeqOfMaps { .. } => "a map to merge".to_owned(),
        Error::UnexpectedValueForUnitEnumVariant { .. } => "no value: write only the keyword".to_owned(),
        Error::SerdeInvalidLength { expected, .. } => expected.replace("an array of length", "a list of"),
        Error::Unexpected { expected: "mapping start", .. } => {
            "a map, for example `{name: value}`".to_owned()
        }
        Error::Unexpected { expected: "sequence start", .. } => "a list, for example `[a, b]`".to_owned(),
        Error::Unexpected { expected: "string scalar" | "scalar", .. } => "a single value".to_owned(),
        Error::InvalidScalar { ty: "boolean", .. } => "true or false".to_owned(),
        Error::InvalidScalar { ty: "u16", .. } => format!("an integer from 0 to {}", u16::MAX),
        Error::InvalidScalar { ty: "u32", .. } => format!("an integer from 0 to {}", u32::MAX),
        Error::InvalidScalar { .. } | Error::NonFiniteFloat { .. } => {
            "a number, for example 1 or 0.5".to_owned()
        }
        Error::ExternallyTaggedEnumExpectedScalarOrMapping { .. }
        | Error::ExpectedStringKeyForExternallyTaggedEnum { .. } => {
            "a keyword, or a map with one key".to_owned()
        }
        _ => return format!("{name} cannot have this value"),
    };
    match shape {
        Some(Shape::Single(text)) => format!("{name} is {text:?}; expected {expected}"),
        Some(Shape::List) => format!("{name} is a list; expected {expected}"),
        Some(Shape::Fields) => format!("{name} is a map; expected {expected}"),
        _ => format!("expected {expected}"),
    }
}
