//! Summaries: the form in which the objects of two copies of a canary can be compared.
//!
//! Objects with generated names form a *group*, such as `Pod/web-*`. Addresses, hashes and node names count only as
//! `set`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Resource;
use crate::{
    cluster::{
        digest::flatten,
        json::{as_text, items, text},
    },
    state::FinalState,
};

/// The field that has the number of objects in a group.
pub const COUNT: &str = "count";
/// The annotation with which recoup creates a newer version of an object.
pub const TOUCHED: &str = "recoup.dev/touched";
/// The fields of a spec that Kubernetes itself writes.
const WRITTEN_SPEC: [&str; 4] = ["replicas", "nodeName", "volumeName", "claimRef"];
/// Parts of the paths whose values depend on the way to the final state.
const INCIDENTAL: [&str; 7] = [
    TOUCHED,
    ".namespace",
    ".collisionCount",
    ".lastState",
    ".resources",
    ".allocatedResources",
    "last-change-trigger-time",
];
/// A few fields are enough to recognize a wrong state.
const MOST_DIFFERENCES: usize = 3;

/// The fields of a group by path. A value lists the members' values in order, without zero values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupFields(pub BTreeMap<String, String>);

impl GroupFields {
    /// The value of a field, which is empty if the field is unset, 0 or false.
    pub fn get(&self, path: &str) -> &str {
        self.0.get(path).map_or("", String::as_str)
    }

    /// Why a summary can never have this value at this path, if that is so.
    pub fn mistake_in(path: &str, value: &Value) -> Option<String> {
        let keys: Vec<&str> = path.split(['.', '[']).collect();
        let is_collected = match keys[..] {
            [COUNT] => true,
            ["", "spec", key, ..] => WRITTEN_SPEC.contains(&key),
            ["", "metadata", key, ..] => {
                ["finalizers", "labels", "annotations", "ownerReferences", "deletionTimestamp"].contains(&key)
            }
            ["", key, ..] => ["status", "subsets", "secrets", "revision", "endpoints", "data"].contains(&key),
            _ => false,
        };
        let is_incidental = INCIDENTAL.iter().any(|part| path.contains(part))
            || [".reason", ".message", "Time"].iter().any(|end| path.ends_with(end));
        if !is_collected || is_incidental {
            return Some(format!(
                "recoup does not compare {path}: use `count`, or a path such as .status.phase"
            ));
        }
        let expected = as_text(Some(value));
        let possible = expected
            .split(", ")
            .map(|member| comparable(path, &json!(member)))
            .filter(|member| !member.is_empty());
        let possible = Vec::from_iter(possible).join(", ");
        if value.is_object() || value.is_array() {
            return Some(format!("{path} needs a single value"));
        }
        (possible != expected)
            .then(|| format!("recoup reads {expected:?} at {path} as {possible:?}: write that instead"))
    }

    /// A value as a message shows it.
    pub fn display<'v>(path: &str, value: &'v str) -> &'v str {
        match (path, value) {
            (COUNT, "") => "0",
            (_, "") => "unset",
            _ => value,
        }
    }
}

/// What one object adds to a summary.
#[derive(Clone, Debug)]
pub struct SummaryMember {
    group: String,
    fields: Vec<(String, String)>,
}

/// Replaces the generated parts of a name with `*`. Kubernetes generates them without vowels; see `alphanums` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/rand/rand.go>.
fn mask(name: &str) -> String {
    let is_generated = |part: &str| {
        part.len() >= 5
            && part.bytes().all(|byte| {
                byte.is_ascii_digit() || (byte.is_ascii_lowercase() && !b"aeiouy".contains(&byte))
            })
    };
    let mut parts: Vec<&str> =
        name.split('-').map(|part| if is_generated(part) { "*" } else { part }).collect();
    parts.dedup_by(|later, earlier| *later == "*" && *earlier == "*");
    parts.join("-")
}

/// Removes the positions from a path, because the order of a list is arbitrary.
fn without_positions(path: &str) -> String {
    Vec::from_iter(path.split('[').map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit())))
        .join("[")
}

fn comparable(path: &str, value: &Value) -> String {
    let masked = mask(&as_text(Some(value)));
    let is_number = masked.bytes().all(|byte| byte.is_ascii_digit() || b",-".contains(&byte));
    let is_words = !masked.contains(|c: char| c.is_ascii_digit())
        && !path.ends_with("odeName")
        && !path.starts_with(".data");
    // A hexadecimal hash looks generated only if it has no vowel.
    if is_number || (is_words && masked != "*") { masked } else { "set".to_owned() }
}

impl SummaryMember {
    /// Extracts the comparable fields of an object that goes by `name`.
    pub fn of(resource: Resource, name: &str, object: &Value) -> SummaryMember {
        let metadata = &object["metadata"];
        let mut all: Vec<(String, Value)> = Vec::new();
        flatten(&object["endpoints"], ".endpoints", &mut all);
        // The controller may distribute endpoints over any number of slices.
        if resource != Resource::EndpointSlice {
            all.push((
                ".metadata.deletionTimestamp".to_owned(),
                json!(metadata["deletionTimestamp"].as_str().map(|_| "set")),
            ));
            all.extend(
                items(&metadata["ownerReferences"])
                    .map(|owner| (".metadata.ownerReferences[].kind".to_owned(), owner["kind"].clone())),
            );
            for key in ["finalizers", "labels", "annotations"] {
                flatten(&metadata[key], &format!(".metadata.{key}"), &mut all);
            }
            for key in WRITTEN_SPEC {
                flatten(&object["spec"][key], &format!(".spec.{key}"), &mut all);
            }
            for key in ["status", "subsets", "secrets", "revision"] {
                flatten(&object[key], &format!(".{key}"), &mut all);
            }
        }
        if matches!(resource, Resource::ConfigMap | Resource::Secret) {
            flatten(&object["data"], ".data", &mut all);
        }
        if let Some(observed) = object["status"].get("observedGeneration")
            && resource != Resource::Pod
        {
            let state = if metadata["generation"] == *observed { "current" } else { "outdated" };
            all.push((".status.observedGeneration".to_owned(), json!(state)));
        }
        all.retain(|(path, _)| !INCIDENTAL.iter().any(|part| path.contains(part)));
        // A pod may finish before the kubelet has reported its address.
        if ["Succeeded", "Failed"].contains(&text(&object["status"]["phase"])) {
            all.retain(|(path, _)| !path.starts_with(".status.podIP"));
        }
        // A list item may be keyed by a generated name, as in `.status.active[job-1234567]`.
        let masked_path = |path: &str| Vec::from_iter(without_positions(path).split(']').map(mask)).join("]");
        let fields = all.iter().map(|(path, value)| (masked_path(path), comparable(path, value)));
        // The name of a mirror pod ends with its node.
        let name = name.trim_end_matches(&format!("-{}", text(&object["spec"]["nodeName"])));
        SummaryMember {
            group: format!("{resource:?}/{}", mask(name)),
            fields: fields.filter(|(_, value)| !value.is_empty()).collect(),
        }
    }
}

/// The objects of one copy of a canary, by group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary(pub BTreeMap<String, GroupFields>);

impl Summary {
    /// Combines the objects into groups.
    pub fn of<'m>(members: impl Iterator<Item = &'m SummaryMember>) -> Summary {
        let mut groups: BTreeMap<&str, Vec<&SummaryMember>> = BTreeMap::new();
        members.for_each(|member| groups.entry(&member.group).or_default().push(member));
        let combined = groups.into_iter().map(|(group, members)| {
            let count =
                if Resource::of_name(group) == Some(Resource::EndpointSlice) { 1 } else { members.len() };
            let mut values = Vec::from_iter(members.iter().flat_map(|member| &member.fields));
            values.sort();
            let mut fields = BTreeMap::from([(COUNT.to_owned(), count.to_string())]);
            for (path, value) in values {
                fields
                    .entry(path.clone())
                    .and_modify(|list| list.extend([", ", value]))
                    .or_insert_with(|| value.clone());
            }
            (group.to_owned(), GroupFields(fields))
        });
        Summary(combined.collect())
    }

    /// The value of a field of a group. See [`GroupFields::get`].
    pub fn get(&self, group: &str, path: &str) -> &str {
        self.0.get(group).map_or("", |fields| fields.get(path))
    }

    /// The expected values of some fields that differ from the `references`. Fields on which the references disagree
    /// are ignored.
    pub fn differences(&self, references: &[Summary]) -> FinalState {
        let agreed = |group: &str, path: &str| {
            let value = references.first()?.get(group, path);
            references.iter().all(|other| other.get(group, path) == value).then_some(value)
        };
        let both = || references.iter().take(1).chain([self]);
        let mut expected = FinalState::new();
        for group in BTreeSet::from_iter(both().flat_map(|summary| summary.0.keys())) {
            let Some(count) = agreed(group, COUNT) else { continue };
            if count != self.get(group, COUNT) {
                expected
                    .entry(group.clone())
                    .or_default()
                    .insert(COUNT.to_owned(), json!(count.parse::<u32>().unwrap_or_default()));
                continue;
            }
            let paths = BTreeSet::from_iter(
                both().filter_map(|summary| summary.0.get(group)).flat_map(|fields| fields.0.keys()),
            );
            let values = paths.into_iter().filter_map(|path| Some((path, agreed(group, path)?)));
            for (path, value) in
                values.filter(|(path, value)| self.get(group, path) != *value).take(MOST_DIFFERENCES)
            {
                expected.entry(group.clone()).or_default().insert(path.clone(), json!(value));
            }
        }
        expected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pods(all: &[(&str, &str, &str)]) -> Summary {
        let members = all.iter().map(|(name, node, phase)| {
            let pod = json!({"spec": {"nodeName": node}, "status": {"phase": phase, "podIP": format!("10.0.0.{}", node.len())}});
            SummaryMember::of(Resource::Pod, name, &pod)
        });
        Summary::of(Vec::from_iter(members).iter())
    }

    #[test]
    fn every_hash_counts_as_set() {
        assert_eq!(["0a1e2f", "0b1c2f"].map(|hash| comparable(".a", &json!(hash))), ["set"; 2]);
    }

    #[test]
    fn generated_names_nodes_and_addresses_are_no_difference() {
        assert_eq!(
            pods(&[("web-5d8f7c-x2kq9", "worker", "Running"), ("static-worker", "worker", "Failed")]),
            pods(&[("web-77b4c9-bbbbb", "worker2", "Running"), ("static-worker2", "worker2", "Failed")])
        );
    }

    #[test]
    fn only_fields_on_which_the_references_agree_can_differ() {
        let [running, failed, pending] =
            ["Running", "Failed", "Pending"].map(|phase| pods(&[("db-0", "n", phase)]));
        let same = [running.clone(), running.clone()];
        assert_eq!(json!(pending.differences(&same)), json!({"Pod/db-0": {".status.phase": "Running"}}));
        assert_eq!(json!(pending.differences(&[running, failed])), json!({}));
        assert_eq!(
            json!(pods(&[("db-1", "n", "Running")]).differences(&same)),
            json!({"Pod/db-0": {"count": 1}, "Pod/db-1": {"count": 0}})
        );
    }
}
