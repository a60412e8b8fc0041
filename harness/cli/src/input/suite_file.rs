//! Distinguishes suite files from the other YAML files in a directory: manifests, kind configurations, Helm
//! charts.
//!
//! The detection is line-based, because chart templates and mistyped suites may not be valid YAML. A suite
//! has three markers: its `apiVersion`, its `kind` and the fields of its `spec`. One marker is enough, so
//! that a typo cannot hide a suite.

use std::{fs::File, io::Read, path::Path};

use recoup_model::{limits, similar::similar, yaml::write};

/// The kinds of recoup files that are not suites.
const OTHER_KINDS: [&str; 4] = ["Acceptance", "Application", "Baseline", "Control"];

/// Whether a file is meant as a suite. True if it cannot be read, so that loading it reports why.
pub fn is_suite(path: &Path) -> bool {
    beginning(path).is_none_or(|text| has_suite(&text))
}

/// Whether a JSON file is meant as a suite. Schemas and results contain the same keys, but at other depths.
pub fn is_json_suite(path: &Path) -> bool {
    beginning(path).is_some_and(|text| has_json_suite(&text))
}

fn beginning(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    File::open(path).and_then(|file| file.take(limits::FILE_BYTES).read_to_end(&mut bytes)).ok()?;
    Some(encoding_rs::UTF_8.decode(&bytes).0.into_owned()).filter(|text| !text.contains('\0'))
}

fn has_json_suite(text: &str) -> bool {
    match serde_json::from_str::<serde_json::Value>(text) {
        Ok(value) => value.is_object() && has_suite(&write(&value)),
        Err(_) => inline(&Vec::from_iter(text.lines())).contains(&("kind", "Experiment")),
    }
}

fn has_suite(text: &str) -> bool {
    text.split("\n---").any(|document| {
        let lines = document.trim_start_matches("---").lines();
        let lines = lines.map(|line| line.split(" #").next().unwrap_or_default());
        has_marks(&Vec::from_iter(lines.filter(|line| !line.trim().is_empty() && !line.starts_with('#'))))
    })
}

/// Whether the lines of one document have a marker of a suite.
fn has_marks(lines: &[&str]) -> bool {
    let is_flow = lines
        .first()
        .map(|line| line.trim_start())
        .is_some_and(|line| line.starts_with('{') && !line.starts_with("{{"));
    let (top, spec) = if is_flow {
        (inline(lines), inline(lines))
    } else {
        let from = lines.iter().position(|line| line.starts_with("spec:"));
        let rest = &lines[from.unwrap_or(lines.len())..];
        let is_inline = rest.first().is_some_and(|line| line.contains('{'));
        (block(lines), if is_inline { inline(rest) } else { block(rest.get(1..).unwrap_or_default()) })
    };
    let value = |requested: &str| {
        top.iter().find(|(key, _)| key.eq_ignore_ascii_case(requested)).map_or("", |one| one.1)
    };
    let group = value("apiVersion").split('/').next().unwrap_or_default();
    let kind = value("kind");
    // Some CRDs also have the kind `Experiment`. Their group must contain a dot: see
    // `validateCustomResourceDefinitionSpec` in
    // <https://github.com/kubernetes/apiextensions-apiserver/blob/v0.36.0/pkg/apis/apiextensions/validation/validation.go>.
    let is_foreign = group.contains('.');
    let is_like =
        |given: &str, known: &str| given.len() + 2 >= known.len() && !similar(given, [known]).is_empty();
    let has_fields =
        ["hypothesis", "variants"].iter().all(|requested| spec.iter().any(|(key, _)| key == requested));
    has_fields
        || !is_foreign && is_like(kind, "Experiment")
        || !is_foreign && is_like(group, "recoup") && !OTHER_KINDS.contains(&kind)
}

/// The fields that are indented like the first line.
fn block<'a>(lines: &[&'a str]) -> Vec<(&'a str, &'a str)> {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let first = lines.first().map_or(0, |line| indent(line));
    lines.iter().filter(|line| indent(line) == first).filter_map(|line| field(line)).collect()
}

/// The fields between braces, at any depth.
fn inline<'a>(lines: &[&'a str]) -> Vec<(&'a str, &'a str)> {
    lines.iter().flat_map(|line| line.split(['{', '}', ','])).filter_map(field).collect()
}

fn field(text: &str) -> Option<(&str, &str)> {
    let (key, value) = text.split_once(':')?;
    Some((key.trim().trim_matches(['"', '\'']), value.trim().trim_matches(['"', '\''])))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPEC: &str = "spec:\n  hypothesis: h\n  variants: []\n";

    #[test]
    fn one_mark_of_a_suite_is_enough() {
        for text in [
            "apiVersion: recoup/v1\nkind: Test\n",
            "apiVersion: 'recuop/v2' # typo\n",
            "apiVersion: v1\nkind: Experimnet\n",
            "apiVerison: recoup/v1\nkind: experiment\n",
            "kind: Pod\n---\nkind: Experiment\n",
            "--- {\"apiVersion\": \"recoup/v1\"}",
            "kind: X\nspec: {hypothesis: h,\n  variants: []}\n",
            SPEC,
            &format!("apiVersion: recoup.io/v1\nkind: Experiment\n{SPEC}"),
            &format!("apiVersion recoup/v1\n\tkind Experiment\n{SPEC}"),
        ] {
            assert!(has_suite(text), "{text}");
        }
    }

    #[test]
    fn a_suite_in_json_is_told_from_its_schema() {
        assert!(has_json_suite(r#"{"apiVersion": "recoup/v1", "kind": "Experiment"}"#));
        assert!(has_json_suite(r#"{"kind": "Experiment", "spec": {,}"#), "its mistake is to be reported");
        assert!(!has_json_suite(include_str!("../../../../suites/schema.json")));
    }

    #[test]
    fn other_files_have_none() {
        let embedded = format!("apiVersion: recoup/v1\nkind: Experiment\n{SPEC}").replace('\n', "\n    ");
        for text in [
            "",
            "# kind: Experiment\nreplicas: 2\n",
            "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: recoup}\nspec:\n  replicas: 1\n",
            "apiVersion: kind.x-k8s.io/v1alpha4\nkind: Cluster\n",
            "apiVersion: rollouts.example/v1\nkind: Experiment\nspec:\n  variants: []\n",
            "apiVersion: recoup/v1\nkind: Acceptance\n",
            "{{- if .Values.on }}\napiVersion: v1\nkind: {{ .Values.kind }}\n{{- end }}\n",
            &format!("apiVersion: v1\nkind: ConfigMap\ndata:\n  a.yaml: |\n    {embedded}"),
        ] {
            assert!(!has_suite(text), "{text}");
        }
    }
}
