//! `results.json` and its schema.

use recoup_model::result::{ExperimentResult, RunResult};
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::ReportError;

#[derive(Serialize)]
struct Run {
    #[serde(flatten)]
    rest: Map<String, Value>,
    experiments: Vec<Experiment>,
}

/// An experiment with `id` and `verdict` first, for readability. The other keys are sorted.
#[derive(Serialize)]
struct Experiment {
    id: Value,
    verdict: Value,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

/// Returns `results.json`, for other tools. [`schema`] describes it.
///
/// Metrics that did not increase are only in the record.
pub fn json(run: &RunResult) -> Result<String, ReportError> {
    let experiments = run.experiments.iter().map(experiment).collect::<Result<_, _>>()?;
    let mut rest = object(serde_json::to_value(RunResult { experiments: Vec::new(), ..run.clone() })?);
    rest.remove("experiments");
    Ok(serde_json::to_string(&Run { rest, experiments })? + "\n")
}

fn experiment(result: &ExperimentResult) -> Result<Experiment, ReportError> {
    let mut result = result.clone();
    result.metrics.retain(|metric| metric.moved);
    let mut value = serde_json::to_value(&result)?;
    for stream in objects(&mut value, "streams") {
        stream.entry("outages").or_insert(json!([]));
    }
    for load in objects(&mut value, "loads") {
        load.entry("seconds").or_insert(json!([]));
    }
    let mut rest = object(value);
    let mut take = |key| rest.remove(key).unwrap_or_default();
    Ok(Experiment { id: take("id"), verdict: take("verdict"), rest })
}

fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(object) => object,
        _ => Map::new(),
    }
}

/// The objects in the list under a key.
fn objects<'a>(
    value: &'a mut Value,
    key: &str,
) -> impl Iterator<Item = &'a mut Map<String, Value>> + use<'a> {
    value.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten().filter_map(Value::as_object_mut)
}

/// The JSON schema of `results.json`, which is committed as `results.schema.json` in this crate.
pub fn schema() -> Result<String, ReportError> {
    Ok(serde_json::to_string_pretty(&schemars::schema_for!(RunResult))? + "\n")
}
