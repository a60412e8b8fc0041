//! Keeps secrets out of logs, events and statuses.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Pod, Secret};
use recoup_model::record::credentials::{HIDDEN, hide_in_urls};
use serde_json::json;

use super::owners::{Reader, settings_of};

/// A shorter value is part of ordinary words and numbers.
const SHORTEST: usize = 5;
/// The ends of names whose values are secret.
const NAMES: [&str; 8] =
    ["password", "passwd", "secret", "token", "apikey", "api_key", "access_key", "secret_key"];

/// The values to hide, the longest first.
#[derive(Default)]
pub struct Secrets(Vec<String>);

/// The values of a pod's variables that are named like a password.
fn in_variables(pod: &Pod) -> impl Iterator<Item = String> {
    let containers =
        pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten().chain(&spec.containers));
    let variables = containers.flat_map(|container| container.env.iter().flatten());
    variables
        .filter(|one| NAMES.iter().any(|end| one.name.to_ascii_lowercase().ends_with(end)))
        .filter_map(|one| one.value.clone())
}

impl Secrets {
    /// The values of the Secrets that these pods use. Also returns those that could not be read.
    pub async fn of(reader: &mut Reader<'_>, pods: &[Pod]) -> (Secrets, Vec<String>) {
        let (mut values, mut unread) = (Vec::from_iter(pods.iter().flat_map(in_variables)), Vec::new());
        let used = BTreeSet::from_iter(pods.iter().flat_map(settings_of).filter(|one| one.kind == "Secret"));
        for secret in used {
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
        let escaped: Vec<String> = values.iter().map(|value| value.escape_debug().to_string()).collect();
        let mut values: Vec<String> =
            BTreeSet::from_iter(values.into_iter().chain(escaped)).into_iter().collect();
        values.retain(|value| value.len() >= SHORTEST);
        values.sort_by_key(|value| std::cmp::Reverse(value.len()));
        (Secrets(values), unread)
    }

    /// The text without these values, without credentials in URLs, JSON web tokens, and whatever follows `password=`,
    /// `Bearer` and the like.
    pub fn hide(&self, text: &str) -> String {
        let mut text = hide_in_urls(text).into_owned();
        for value in &self.0 {
            if text.contains(value) {
                text = text.replace(value, HIDDEN);
            }
        }
        let lower = text.to_ascii_lowercase();
        let after = |name: &'static str| lower.match_indices(name).map(move |(at, _)| at + name.len());
        let assigned = NAMES.into_iter().flat_map(after).filter_map(|at| {
            let rest = lower[at..].trim_start_matches(['\\', '"', '\'', ' ']).strip_prefix(['=', ':'])?;
            Some(lower.len() - rest.trim_start_matches(['\\', '"', '\'', ' ']).len())
        });
        let tokens = text.match_indices("eyJ").map(|(at, _)| at);
        let starts: BTreeSet<usize> =
            assigned.chain(after("bearer ")).chain(after("authorization: basic ")).chain(tokens).collect();
        let (mut hidden, mut done) = (String::new(), 0);
        for start in starts {
            let length = text[start..]
                .find(|c: char| c.is_whitespace() || "\\\"'{[".contains(c))
                .unwrap_or(text.len() - start);
            if start >= done && length > 0 {
                hidden.extend([&text[done..start], HIDDEN]);
                done = start + length;
            }
        }
        hidden + &text[done..]
    }
}
