//! Replaces the names of nodes and of other people's objects in a record that is to be published.
//!
//! Names occur in sentences as well as in fields, so this works on the record's strings. A name that is also a part of
//! recoup's vocabulary, such as `worker` or `web`, is replaced only together with its namespace: elsewhere it may have
//! another meaning, and reveals nothing.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    mem,
};

use recoup_model::{plan::builtin::SUITES, record::event::Record};
use serde::Deserialize;
use serde_json::Value;

/// The namespaces whose objects belong to Kubernetes, or to the product under test.
const PUBLIC: [&str; 3] = ["kube-system", "kube-public", "kube-node-lease"];
/// The kinds of cluster-scoped objects whose names contain their owner's domain.
const DOMAIN_KINDS: [&str; 2] = ["Webhook", "APIService"];
/// The units of the durations in a record's sentences.
const UNITS: &str = "ms s min h";

/// Collects the private names of a record. Every line must be [read](NameCollector::read) first.
pub struct NameCollector {
    vocabulary: BTreeSet<String>,
    /// The IDs by which the acceptance file selects experiments.
    experiments: BTreeSet<String>,
    /// The hosts in the cluster's order, each with its role.
    hosts: Vec<(String, String)>,
    clusters: BTreeSet<String>,
    /// The names by namespace. Cluster-scoped objects have an empty namespace.
    objects: BTreeMap<String, BTreeSet<String>>,
}

/// The replacements for the names of one record. They follow the order of the names, so another run on the same
/// cluster has the same ones.
pub struct Pseudonyms {
    /// The names with their replacements, by the name's first word. Longer names come first.
    by_word: BTreeMap<String, Vec<(String, String)>>,
}

fn is_in_name(letter: char) -> bool {
    letter.is_ascii_lowercase() || letter.is_ascii_digit() || "-.".contains(letter)
}

fn is_name(text: &str) -> bool {
    text.chars().all(is_in_name) && text.contains(|letter: char| letter.is_ascii_lowercase())
}

fn first_word(text: &str) -> &str {
    text.split(|letter: char| !letter.is_ascii_alphanumeric()).next().unwrap_or_default()
}

impl NameCollector {
    /// `published` is a text of the bundle whose words must keep their meaning.
    pub fn new(published: &str) -> NameCollector {
        let mut collector = NameCollector {
            vocabulary: BTreeSet::new(),
            experiments: BTreeSet::new(),
            hosts: Vec::new(),
            clusters: BTreeSet::new(),
            objects: BTreeMap::new(),
        };
        let texts = SUITES.iter().map(|(_, text)| *text).chain([published, UNITS]);
        texts.for_each(|text| collector.add_words(text));
        collector
    }

    fn add_words(&mut self, text: &str) {
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
        self.vocabulary.extend(
            words.filter(|word| !word.contains(|letter: char| letter.is_ascii_digit())).map(str::to_owned),
        );
    }

    /// Finds the names in a line of the record.
    pub fn read(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.read_text(text),
            Value::Array(items) => items.iter().for_each(|item| self.read(item)),
            Value::Object(fields) => {
                let text = |key: &str| fields.get(key).and_then(Value::as_str);
                if let (Some(name), Some(role), Some(_)) = (text("name"), text("role"), text("address")) {
                    let role: &str = if role == "worker" { "worker" } else { "control-plane" };
                    let host: (String, String) = (name.to_owned(), role.to_owned());
                    self.hosts.extend((!self.hosts.contains(&host)).then_some(host));
                }
                // recoup's own clusters have a profile.
                self.clusters
                    .extend(text("cluster").filter(|_| text("profile") == Some("")).map(str::to_owned));
                if let Some(namespace) = text("namespace").filter(|namespace| !namespace.is_empty()) {
                    self.add(namespace, text("name").unwrap_or_default());
                }
                let listed = fields.get("experiments").and_then(Value::as_array).into_iter().flatten();
                self.experiments.extend(
                    listed.filter_map(Value::as_str).filter(|id| id.contains('/')).map(str::to_owned),
                );
                for (key, field) in fields {
                    self.vocabulary.extend(
                        (!key.contains(['-', '.', '/'])
                            && !key.contains(|letter: char| letter.is_ascii_digit()))
                        .then(|| key.clone()),
                    );
                    self.read_text(key);
                    self.read(field);
                }
                let reference = text("object").map(|object| object.split('/').collect::<Vec<&str>>());
                if let Some([namespace, _, name]) = reference.as_deref() {
                    self.add(namespace, name);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Finds objects that are written as `Kind namespace/name`, and the nodes that experiments skip.
    fn read_text(&mut self, text: &str) {
        let words: Vec<&str> = text
            .split(' ')
            .map(|word| word.trim_matches(|letter: char| !letter.is_ascii_alphanumeric()))
            .collect();
        for (index, pair) in words.windows(2).enumerate() {
            let is_kind: bool =
                pair[0].starts_with(char::is_uppercase) && pair[0].contains(char::is_lowercase);
            match pair[1].split_once('/') {
                Some((namespace, name)) if is_kind && is_name(name) => self.add(namespace, name),
                None if DOMAIN_KINDS.contains(&pair[0])
                    && pair[1].contains('.')
                    && !pair[1].ends_with(".k8s.io") =>
                {
                    self.add("", pair[1])
                }
                None if pair[0] == "node" && words[index + 2..].starts_with(&["is", "skipped"]) => {
                    self.add("", pair[1])
                }
                _ => {}
            }
        }
    }

    fn add(&mut self, namespace: &str, name: &str) {
        let is_own: bool = namespace == "recoup"
            || namespace.starts_with("recoup-")
            || (namespace, name) == ("default", "kubernetes");
        if (namespace.is_empty() || is_name(namespace)) && !PUBLIC.contains(&namespace) && !is_own {
            self.objects
                .entry(namespace.to_owned())
                .or_default()
                .extend(is_name(name).then(|| name.to_owned()));
        }
    }

    /// Assigns the pseudonyms.
    pub fn finish(self) -> Pseudonyms {
        let mut all: Vec<(String, String)> = Vec::new();
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (name, role) in &self.hosts {
            let number: &mut usize = counts.entry(role).or_default();
            *number += 1;
            // Leases and etcd members often have the host's name without its domain.
            let short: &str = name.split('.').next().unwrap_or(name);
            all.extend([name, short].map(|name| (name.to_owned(), format!("{role}-{number}"))));
        }
        all.extend(self.clusters.iter().map(|name| (name.clone(), "the-cluster".to_owned())));
        // A name has one pseudonym in all namespaces, because it also occurs without its namespace.
        let names: BTreeSet<&String> = self.objects.values().flatten().collect();
        let mut aliases: BTreeMap<&str, String> = BTreeMap::new();
        for (number, name) in (1..).zip(names) {
            // The name of a pod stays that of its workload with a suffix.
            let of_owner = name
                .match_indices('-')
                .find_map(|(at, _)| Some(aliases.get(&name[..at])?.clone() + &name[at..]));
            aliases.insert(
                name,
                of_owner
                    .filter(|_| name.contains(|letter: char| letter.is_ascii_digit()))
                    .unwrap_or_else(|| format!("object-{number}")),
            );
        }
        let namespaces = self.objects.iter().filter(|(namespace, _)| !namespace.is_empty());
        for (number, (namespace, names)) in (1..).zip(namespaces) {
            let alias: String = if self.vocabulary.contains(namespace) {
                namespace.clone()
            } else {
                format!("namespace-{number}")
            };
            all.extend(
                names
                    .iter()
                    .map(|name| (format!("{namespace}/{name}"), format!("{alias}/{}", aliases[&**name]))),
            );
            all.push((namespace.clone(), alias));
        }
        all.extend(aliases.into_iter().map(|(name, alias)| (name.to_owned(), alias)));
        all.retain(|(name, _)| !self.vocabulary.contains(name) && name.contains(char::is_alphabetic));
        all.extend(self.experiments.iter().map(|id| (id.clone(), id.clone())));
        all.sort_by_key(|(name, _)| Reverse(name.len()));
        let mut by_word: BTreeMap<String, Vec<(String, String)>> = BTreeMap::new();
        for (name, pseudonym) in all {
            by_word.entry(first_word(&name).to_owned()).or_default().push((name, pseudonym));
        }
        Pseudonyms { by_word }
    }
}

impl Pseudonyms {
    /// Replaces the names in a line of the record. A field keeps a name that is also one of its fixed values.
    pub fn apply(&self, line: &Value) -> Value {
        let is_valid = |line: &Value| Record::deserialize(line).is_ok();
        let mut changes: Vec<(String, Value)> = Vec::new();
        self.find_changes(line, &mut String::new(), &mut changes);
        let mut changed: Value = line.clone();
        changes.iter().for_each(|(pointer, value)| drop(exchange(&mut changed, pointer, value)));
        if !changes.is_empty() && !is_valid(&changed) && is_valid(line) {
            changed = line.clone();
            for (pointer, value) in &changes {
                let before: Value = exchange(&mut changed, pointer, value);
                if !is_valid(&changed) {
                    exchange(&mut changed, pointer, &before);
                }
            }
        }
        self.replace_keys(&mut changed);
        changed
    }

    /// Lists the strings that contain a name, by JSON pointer, with their replacements.
    fn find_changes(&self, value: &Value, pointer: &mut String, changes: &mut Vec<(String, Value)>) {
        let children: Vec<(String, &Value)> = match value {
            Value::String(text) => {
                let replaced: String = self.replace(text);
                return changes.extend((replaced != *text).then(|| (pointer.clone(), replaced.into())));
            }
            Value::Array(items) => {
                items.iter().enumerate().map(|(at, item)| (at.to_string(), item)).collect()
            }
            Value::Object(fields) => {
                fields.iter().map(|(key, field)| (key.replace('~', "~0").replace('/', "~1"), field)).collect()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => return,
        };
        let length: usize = pointer.len();
        for (key, child) in children {
            pointer.extend(["/", &key]);
            self.find_changes(child, pointer, changes);
            pointer.truncate(length);
        }
    }

    /// The names of fields belong to the vocabulary, so only the keys of maps change.
    fn replace_keys(&self, value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.replace_keys(item)),
            Value::Object(fields) => {
                fields.values_mut().for_each(|field| self.replace_keys(field));
                *fields =
                    mem::take(fields).into_iter().map(|(key, field)| (self.replace(&key), field)).collect();
            }
            Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn replace(&self, mut rest: &str) -> String {
        let mut text: String = String::new();
        while let Some(start) = rest.find(|letter: char| letter.is_ascii_alphanumeric()) {
            text += &rest[..start];
            rest = &rest[start..];
            let word: &str = first_word(rest);
            let mut candidates = self.by_word.get(word).into_iter().flatten();
            let found = candidates
                .find(|(name, _)| rest.strip_prefix(name).is_some_and(|after| first_word(after).is_empty()));
            let (name, replacement): (&str, &str) =
                found.map_or((word, word), |(name, pseudonym)| (name, pseudonym));
            text += replacement;
            rest = &rest[name.len()..];
        }
        text + rest
    }
}

/// Puts `value` at `pointer`, and returns what was there.
fn exchange(line: &mut Value, pointer: &str, value: &Value) -> Value {
    line.pointer_mut(pointer).map(|slot| mem::replace(slot, value.clone())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pseudonyms(lines: &[Value]) -> Pseudonyms {
        let mut names = NameCollector::new("");
        lines.iter().for_each(|line| names.read(line));
        names.finish()
    }

    #[test]
    fn names_are_replaced_in_sentences_and_keys_but_not_in_the_ids_of_experiments() {
        let lines = [
            json!({"experiments": ["mine/stop-zeus"], "nodes": [{"name": "zeus.acme.example", "role": "worker", "address": "10.0.0.1"}]}),
            json!({"health/zeus": "mine/stop-zeus/1: Pod acme/payroll-0 of StatefulSet acme/payroll on zeus, and Pod kube-system/coredns-1"}),
        ];
        let replaced = pseudonyms(&lines).apply(&lines[1]);
        let expected = "mine/stop-zeus/1: Pod namespace-1/object-1-0 of StatefulSet namespace-1/object-1 on worker-1, and Pod kube-system/coredns-1";
        assert_eq!(replaced, json!({"health/worker-1": expected}));
    }

    #[test]
    fn a_name_that_is_also_a_unit_is_replaced_only_with_its_namespace() {
        let line = json!("Deployment acme/min is down for 6 min");
        let replaced = pseudonyms(std::slice::from_ref(&line)).apply(&line);
        assert_eq!(replaced, "Deployment namespace-1/object-1 is down for 6 min");
    }

    #[test]
    fn a_name_that_is_also_a_value_of_the_format_leaves_the_record_readable() {
        let line = json!({"at": 0, "event": "phaseStarted", "phase": "cleanup"});
        let names =
            Pseudonyms { by_word: [("cleanup".into(), vec![("cleanup".into(), "object-1".into())])].into() };
        assert_eq!(names.apply(&line), line);
        assert_eq!(
            names.apply(&json!({"at": 0, "event": "note", "message": "cleanup"}))["message"],
            "object-1"
        );
    }
}
