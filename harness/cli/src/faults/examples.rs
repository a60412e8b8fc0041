//! Macros that expand to the doc tests of the re-exported types.

/// An example that deserializes `$json` into `value`, and then runs `$code`.
macro_rules! example {
    ($name:ident, $json:tt $(, $code:expr)*) => {
        concat!(
            "```\nuse recoup::faults::*;\n\n",
            "let value: ", stringify!($name), " = serde_json::from_value(serde_json::json!(", stringify!($json), "))?;\n",
            $($code,)*
            "\n# Ok::<(), serde_json::Error>(())\n```",
        )
    };
}

/// An example that makes an experiment from the settings of a step.
macro_rules! step_example {
    ($variant:ident($name:ident), $json:tt) => {
        $crate::faults::examples::example!(
            $name,
            $json,
            "let experiment = recoup::Experiment::from(Step::",
            stringify!($variant),
            "(value));"
        )
    };
}

/// An example that shows how one field of a step's settings is written.
macro_rules! field_example {
    ($name:ident, $json:tt, $field:literal, $pattern:pat) => {
        $crate::faults::examples::example!(
            $name,
            $json,
            "assert!(matches!(value.",
            $field,
            ", ",
            stringify!($pattern),
            "));"
        )
    };
}

/// An example that consists of one function.
macro_rules! function_example {
    ($signature:literal, $body:literal) => {
        concat!("```\nuse recoup::faults::*;\n\nfn ", $signature, " {\n    ", $body, "\n}\n```")
    };
}

pub(super) use {example, field_example, function_example, step_example};
