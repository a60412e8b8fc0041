//! Checks the durations, counts, rates and lists of a suite against their [limits](crate::limits).
//!
//! Values are recognized by their format, so the fields of a new step type are covered automatically.

use std::time::Duration;

use serde_json::Value;

use crate::{
    humanize, limits,
    quantity::{Bytes, Frequency},
    suite::ExperimentFile,
    time::Span,
    yaml::ProblemCollector,
};

/// Free-text fields, whose values may look like a duration or a rate.
const NAMES: [&str; 9] =
    ["name", "hypothesis", "flags", "labels", "annotations", "namespace", "node", "between", "cpu"];
/// Fields with manifests and patches.
const CONTENTS: [&str; 4] = ["objects", "with", "create", "fields"];
/// Fields that count objects or repetitions.
const COUNTS: [&str; 6] = ["count", "times", "parts", "endpoints", "connections", "steps"];

/// Reports every value that exceeds a limit. Run this first, because other checks do arithmetic on these
/// values.
pub(super) fn check(read: &ExperimentFile, found: &mut ProblemCollector<'_>) {
    value(&serde_json::to_value(&read.spec).unwrap_or_default(), "spec", "spec", found);
    for (probe, given) in read.spec.probes.all() {
        let short = given.period.is_some_and(|period| !period.0.is_zero() && period < limits::PERIOD);
        let message = format!("is below the minimum of {}", limits::PERIOD);
        found.reject_if(short, format!("spec.probes.{}.period", probe.key), message);
    }
    for (v, variant) in read.spec.variants.iter().enumerate() {
        let pauses = variant.steps.iter().map(|step| step.fault().delays_next().0);
        let long = pauses.fold(Duration::ZERO, Duration::saturating_add) > limits::DURATION.0;
        let message = format!(
            "the pauses in these steps add up to more than the limit of {}",
            limits::days(limits::DURATION)
        );
        found.reject_if(long, format!("spec.variants[{v}].steps"), message);
    }
}

/// Checks the value of the field `key`, which is at the path `at`.
pub(super) fn value(given: &Value, key: &str, at: &str, found: &mut ProblemCollector<'_>) {
    let exceeded = match given {
        // The API server validates the content of objects.
        _ if CONTENTS.contains(&key) => None,
        Value::Object(fields) => {
            for (name, field) in fields {
                value(field, if NAMES.contains(&key) { key } else { name }, &format!("{at}.{name}"), found);
            }
            None
        }
        Value::Array(entries) => {
            for (n, entry) in entries.iter().enumerate() {
                value(entry, key, &format!("{at}[{n}]"), found);
            }
            let most = match key {
                "variants" => limits::EXPERIMENTS,
                "steps" => limits::STEPS,
                _ => limits::ENTRIES,
            };
            (entries.len() > most).then(|| format!("{most} entries"))
        }
        Value::Number(number) => {
            let most = if key == "replicas" {
                Some(limits::REPLICAS)
            } else {
                COUNTS.contains(&key).then_some(limits::COUNT)
            };
            most.filter(|most| number.as_u64().is_some_and(|number| number > *most))
                .map(|most| most.to_string())
        }
        Value::String(text) => quantity(text, key),
        Value::Null | Value::Bool(_) => None,
    };
    if let Some(limit) = exceeded {
        found.add(at, format!("is above the limit of {limit}"));
    }
}

/// The limit that the string value of the field `key` exceeds, if any.
fn quantity(text: &str, key: &str) -> Option<String> {
    if text.len() as u64 > limits::TEXT_BYTES {
        Some(humanize::bytes(limits::TEXT_BYTES))
    } else if NAMES.contains(&key) || !text.starts_with(|c: char| c.is_ascii_digit()) {
        None
    } else if text.parse::<Span>().is_ok_and(|span| span > limits::DURATION) {
        Some(limits::days(limits::DURATION))
    } else if text.parse::<Frequency>().is_ok_and(|rate| rate > limits::RATE) {
        Some(limits::RATE.to_string())
    } else {
        let large = key == "size" && text.parse::<Bytes>().is_ok_and(|size| size > limits::OBJECT);
        large.then(|| limits::OBJECT.to_string())
    }
}
