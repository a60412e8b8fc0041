//! Finds the secrets that the logs, events and statuses of some pods may contain.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Pod, Secret};
use recoup_model::credentials::{SHORT, Secrets, is_secret_name};
use serde_json::json;

use super::owners::{Reader, config_sources_of};

/// The values of a pod's environment variables whose names suggest a secret.
fn in_variables(pod: &Pod) -> impl Iterator<Item = String> {
    let containers =
        pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten().chain(&spec.containers));
    let variables = containers.flat_map(|container| container.env.iter().flatten());
    variables.filter(|variable| is_secret_name(&variable.name)).filter_map(|variable| variable.value.clone())
}

/// Returns the secret values that `pods` use, and the names of the Secrets that could not be read.
pub async fn secrets_of(reader: &mut Reader<'_>, pods: &[Pod]) -> (Secrets, Vec<String>) {
    let mut values = Vec::from_iter(pods.iter().flat_map(in_variables));
    let mut unread = Vec::new();
    for secret in
        BTreeSet::from_iter(pods.iter().flat_map(config_sources_of).filter(|object| object.kind == "Secret"))
    {
        let Ok(found) = reader.get(&secret).await else {
            unread.push(secret.to_string());
            continue;
        };
        let data = found.and_then(|found| serde_json::from_value::<Secret>(found).ok()?.data);
        for value in data.unwrap_or_default().into_values() {
            values.extend(json!(value).as_str().map(str::to_owned));
            values.extend(String::from_utf8_lossy(&value.0).lines().map(|line| line.trim().to_owned()));
        }
    }
    // Secrets also hold port numbers and booleans, which must not be redacted everywhere.
    values.retain(|value| value.len() > SHORT);
    (Secrets::new(values), unread)
}
