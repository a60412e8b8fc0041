//! Says in the terms of the file what the YAML library says in its own.

use serde_yaml::Error;

use super::node::{Node, Shape};
use crate::{limits, similar::choices};

/// For a list or a mapping in place of a field's name, which is how YAML reads `{{ .Values.x }}`.
pub(super) const KEY: &str =
    "the name of a field is expected here; if this is a template, fill it in before recoup reads the file";

const INDENT: &str = "check the indentation of this line";
const QUOTES: &str = "put the text in quotes";

/// The message for the limit of nesting.
pub(super) fn too_deep() -> String {
    format!("lists and fields are nested deeper than the limit of {}", limits::NESTING)
}

/// The message for an error in the syntax.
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
            "this does not continue what is above it",
            INDENT,
        ),
        (&["simple key", "':' m"], "this is no field", "write `field: value`, with a space after the colon"),
        (&["plain scalar, found a tab"], "a line below begins with a tab", "indent with spaces"),
        (&["tabs disallowed", "tab cannot", "with a tab"], "YAML allows no tab here", "indent with spaces"),
        (&["unexpected character", "anchor or alias"], "a value cannot begin with this character", QUOTES),
        (&["unknown anchor"], "no `&` above has the name after this `*`", QUOTES),
        (&["flow mapping", "bracket '{'"], "a `{` is not closed, or a comma is missing", "add `}` or `,`"),
        (&["flow sequence", "bracket '['"], "a `[` is not closed, or a comma is missing", "add `]` or `,`"),
        (&["unknown escape", "hexadecimal"], "`\\` has a meaning in double quotes", "use single quotes"),
        (&["unclosed quote", "quoted scalar"], "the quotes do not enclose the whole text", "check both ends"),
        (&["node content", "misplaced bracket"], "a value is missing here", "check commas and brackets"),
        (&["comments must"], "a comment begins right after a value", "put a space before `#`"),
    ];
    if error.contains("recursion limit") {
        return too_deep();
    }
    match WORDS.iter().find(|(parts, ..)| parts.iter().any(|part| error.contains(part))) {
        Some((_, what, cure)) => format!("{what}; {cure}"),
        None => {
            "this is not YAML; check the indentation, and put text with special characters in quotes".into()
        }
    }
}

/// The message for a value that does not fit its field. `node` is the value at the error's place.
pub(super) fn value(error: &Error, node: Option<&Node>) -> String {
    let name = node.and_then(|node| node.path.rsplit('.').next()).filter(|name| !name.is_empty());
    let name = name.map_or_else(|| "the file".to_owned(), |name| format!("`{name}`"));
    let shape = node.map(|node| &node.shape);
    let expected = match error {
        Error::AliasError { error, .. } => return value(error, node),
        Error::SerdeUnknownField { field, expected, .. } => {
            return if field.eq_ignore_ascii_case("true") && expected.contains(&"on") {
                format!(
                    "a tool for YAML 1.1, such as PyYAML, has made `{field}` of `on`: write `\"on\"`, in quotes"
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
                "{name} is one field too many: indent it below the one before, or begin it with `- `"
            );
        }
        Error::Budget { .. } | Error::AliasReplayStackDepthExceeded { .. } => {
            return "aliases are nested too deeply: write some of them out".to_owned();
        }
        _ if shape == Some(&Shape::Empty) => return format!("{name} has no value"),
        Error::NullIntoString { .. } | Error::SerdeUnknownVariant { .. } => {
            return format!("{name} has no value");
        }
        // From recoup's own types.
        Error::Message { msg, .. } => return msg.clone(),
        Error::MergeValueNotMapOrSeqOfMaps { .. } => "fields to merge".to_owned(),
        Error::UnexpectedValueForUnitEnumVariant { .. } => "no value: write the word by itself".to_owned(),
        Error::SerdeInvalidLength { expected, .. } => expected.replace("an array of length", "a list of"),
        Error::Unexpected { expected: "mapping start", .. } => "fields, as in `{name: value}`".to_owned(),
        Error::Unexpected { expected: "sequence start", .. } => "a list, as in `[a, b]`".to_owned(),
        Error::Unexpected { expected: "string scalar" | "scalar", .. } => "a single value".to_owned(),
        Error::InvalidScalar { ty: "boolean", .. } => "true or false".to_owned(),
        Error::InvalidScalar { ty: "u16", .. } => format!("a whole number from 0 to {}", u16::MAX),
        Error::InvalidScalar { ty: "u32", .. } => format!("a whole number from 0 to {}", u32::MAX),
        Error::InvalidScalar { .. } | Error::NonFiniteFloat { .. } => "a number, as in 1 or 0.5".to_owned(),
        Error::ExternallyTaggedEnumExpectedScalarOrMapping { .. }
        | Error::ExpectedStringKeyForExternallyTaggedEnum { .. } => "a word or one field".to_owned(),
        _ => return format!("{name} cannot have this value"),
    };
    match shape {
        Some(Shape::Single(text)) => format!("{name} is {text:?}; expected {expected}"),
        Some(Shape::List) => format!("{name} is a list; expected {expected}"),
        Some(Shape::Fields) => format!("{name} has fields; expected {expected}"),
        _ => format!("expected {expected}"),
    }
}
