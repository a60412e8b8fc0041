//! Keys of `results.json` that have two spellings. The file has both, so that the scripts of every release can read it.

use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

use super::ExperimentResult;

/// The renamed keys of one type of object, as pairs of the current and the former spelling.
pub type FormerKeys = &'static [(&'static str, &'static str)];

/// The renamed keys of an experiment.
pub const OF_EXPERIMENT: FormerKeys =
    &[("faults", "bands"), ("milestones", "intervals"), ("invariants", "oracles"), ("windows", "parts")];
/// The renamed keys of an experiment's `machine`.
pub const OF_HOST: FormerKeys = &[("contended", "crowded"), ("contentionPermille", "crowdPermille")];
/// The renamed keys of each of an experiment's `streams`.
pub const OF_STREAM: FormerKeys = &[("windows", "parts")];

/// Calls `visit` for every object of an experiment that has renamed keys.
fn each_object(experiment: &mut Value, visit: fn(&mut serde_json::Map<String, Value>, &str, &str)) {
    let apply = |object: &mut Value, keys: FormerKeys| {
        if let Some(object) = object.as_object_mut() {
            keys.iter().for_each(|(current, former)| visit(object, current, former));
        }
    };
    apply(experiment, OF_EXPERIMENT);
    experiment.get_mut("machine").into_iter().for_each(|machine| apply(machine, OF_HOST));
    let streams = experiment.get_mut("streams").and_then(Value::as_array_mut);
    streams.into_iter().flatten().for_each(|stream| apply(stream, OF_STREAM));
}

/// Duplicates the values of an experiment under their former keys.
pub fn add(experiment: &mut Value) {
    each_object(experiment, |object, current, former| {
        if let Some(value) = object.get(current).cloned() {
            object.insert(former.to_owned(), value);
        }
    });
}

/// Reads experiments with either spelling, or with both if they have the same value.
pub(super) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<ExperimentResult>, D::Error> {
    let read = |mut experiment: Value| {
        each_object(&mut experiment, |object, current, former| {
            if object.get(former) == object.get(current) {
                object.remove(former);
            }
        });
        serde_json::from_value(experiment).map_err(D::Error::custom)
    };
    Vec::<Value>::deserialize(from)?.into_iter().map(read).collect()
}
