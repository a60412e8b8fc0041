//! Finds the manifests that a cluster would reject, and replaces the invalid samples of a project.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use recoup_clusters::manifests::{is_manifest, read_file};
use recoup_model::{
    cluster::{json::text, objects::ObjectRef},
    faults::Apply,
    suite::SetupStep,
};
use serde_json::Value;

use super::{
    input::{usage, written},
    project::{KUSTOMIZATIONS, SAMPLES, entries},
    schema::{SchemaError, Schemas},
};
use crate::exit::CliError;

/// The folders in which projects keep their maintained examples.
const EXAMPLES: [&str; 6] =
    ["examples", "example", "samples", "docs/examples", "config/examples", "deploy/examples"];
const MAX_DEPTH: u32 = 4;

/// Why some manifests cannot be applied together.
#[derive(Debug, thiserror::Error)]
enum Rejection {
    #[error("{0} is invalid: {1}")]
    Invalid(ObjectRef, #[source] Box<SchemaError>),
    #[error("{0} has two different manifests")]
    Duplicate(ObjectRef),
}

/// A file and its manifests.
type SampleFile = (PathBuf, Vec<Value>);

fn schemas_of(setup: &[SetupStep]) -> Schemas {
    Schemas::of(&Vec::from_iter(setup.iter().filter_map(SetupStep::applied).flat_map(Apply::manifests)))
}

fn validate<'m>(
    schemas: &Schemas,
    manifests: impl IntoIterator<Item = &'m Value>,
    namespace: &str,
) -> Result<(), Rejection> {
    let mut seen: BTreeMap<ObjectRef, &Value> = BTreeMap::new();
    for manifest in manifests {
        let name = || ObjectRef::of_manifest(manifest, None);
        schemas.validate(manifest).map_err(|error| Rejection::Invalid(name(), Box::new(error)))?;
        if seen
            .insert(ObjectRef::of_manifest(manifest, Some(namespace)), manifest)
            .is_some_and(|other| other != manifest)
        {
            return Err(Rejection::Duplicate(name()));
        }
    }
    Ok(())
}

/// Fails if the API server would reject a manifest of the setup. Charts are not checked, because Helm tolerates more.
pub(super) fn require_valid(setup: &[SetupStep]) -> Result<(), CliError> {
    let schemas = schemas_of(setup);
    for apply in setup.iter().filter_map(SetupStep::applied).filter(|apply| apply.helm.is_none()) {
        let Err(rejection) = validate(&schemas, apply.manifests(), apply.namespace()) else { continue };
        let (Rejection::Invalid(object, _) | Rejection::Duplicate(object)) = &rejection;
        let files = apply.files.iter().flat_map(|path| read_files(Path::new(path), 1));
        let files =
            files.filter(|(_, all)| all.iter().any(|one| ObjectRef::of_manifest(one, None) == *object));
        let sources: Vec<String> =
            files.map(|(path, _)| path.display().to_string()).chain(apply.kustomize.clone()).collect();
        let location =
            if sources.is_empty() { "`objects` in the setup".to_owned() } else { sources.join(" and ") };
        return Err(usage(
            &format!("{location}: {rejection}"),
            "correct or remove the manifest; no cluster was created",
        ));
    }
    Ok(())
}

/// Reads the manifest files at `path`, up to `depth` directory levels deep. Unreadable files are skipped.
fn read_files(path: &Path, depth: u32) -> Vec<SampleFile> {
    if path.is_dir() && depth > 0 {
        return entries(path).iter().flat_map(|entry| read_files(entry, depth - 1)).collect();
    }
    let is_candidate = is_manifest(path) && !KUSTOMIZATIONS.iter().any(|name| path.ends_with(name));
    Vec::from_iter(is_candidate.then(|| Some((path.to_owned(), read_file(path).ok()?))).flatten())
}

/// A warning about the error with which `config/samples` failed to load.
pub(super) fn describe_unloadable(error: &str) -> String {
    let listed =
        error.split_once("accumulating resources from '").and_then(|(_, rest)| rest.split('\'').next());
    let cause = match listed {
        Some(file) if error.contains("no such file") => {
            format!("its kustomization lists {file}, which is missing")
        }
        _ => error.lines().next().unwrap_or_default().to_owned(),
    };
    format!("warning: {SAMPLES} does not load, so recoup uses its valid files: {cause}")
}

/// Replaces the project's samples if it has none, or if some are invalid. `own` is the step that applies `config/samples`.
/// Returns the step to use, and messages for the user.
pub(super) fn select(
    project: &Path,
    installation: &[SetupStep],
    own: Option<SetupStep>,
    namespace: Option<&String>,
) -> (Option<SetupStep>, Vec<String>) {
    let schemas = schemas_of(installation);
    let default_namespace = namespace.map_or("default", String::as_str);
    let listed: Vec<&Value> = own.iter().filter_map(SetupStep::applied).flat_map(Apply::manifests).collect();
    if own.is_some() && validate(&schemas, listed.iter().copied(), default_namespace).is_ok() {
        return (own, Vec::new());
    }
    let is_listed = |manifest: &Value| listed.iter().any(|other| other["kind"] == manifest["kind"]);
    // The storage version needs no conversion webhook, so it wins if two versions of a sample have the same name.
    let needs_conversion = |(_, all): &SampleFile| {
        all.iter().filter_map(|one| schemas.version(one)).any(|version| version["storage"] != true)
    };
    let mut samples = read_files(&project.join(SAMPLES), 1);
    samples.retain(|(_, manifests)| own.is_none() || manifests.iter().any(is_listed));
    samples.sort_by_key(needs_conversion);
    let mut messages: Vec<String> = Vec::new();
    let mut chosen: Vec<SampleFile> = Vec::new();
    let fits = |chosen: &[SampleFile], manifests: &[Value]| {
        validate(&schemas, chosen.iter().flat_map(|(_, all)| all).chain(manifests), default_namespace)
    };
    for (path, manifests) in samples {
        match fits(&chosen, &manifests) {
            Ok(()) => chosen.push((path, manifests)),
            Err(rejection) => messages.push(format!("warning: skipping {}: {rejection}", path.display())),
        }
    }
    // The basic example of a kind is usually near the top of the folder, and short.
    let mut examples: Vec<SampleFile> =
        EXAMPLES.iter().flat_map(|folder| read_files(&project.join(folder), MAX_DEPTH)).collect();
    examples.sort_by_cached_key(|file| {
        (needs_conversion(file), file.0.components().count(), Value::from(&file.1[..]).to_string().len())
    });
    for (path, manifests) in examples {
        let [example] = &manifests[..] else { continue };
        let is_needed = (listed.is_empty() || is_listed(example))
            && chosen.iter().flat_map(|(_, all)| all).all(|other| other["kind"] != example["kind"]);
        let has_namespace = ["", default_namespace].contains(&text(&example["metadata"]["namespace"]));
        if is_needed
            && has_namespace
            && schemas.definition(example).is_some()
            && fits(&chosen, &manifests).is_ok()
        {
            messages.push(format!("using {} as the sample of {}", path.display(), text(&example["kind"])));
            chosen.push((path, manifests));
        }
    }
    if chosen.is_empty() {
        messages.push(
            "warning: the project has no valid sample; pass a sample manifest after the project's path"
                .to_owned(),
        );
        return (own, messages);
    }
    let apply = Apply::of_files(chosen.iter().map(|(path, _)| written(path)).collect());
    let loaded = Some(chosen.into_iter().flat_map(|(_, manifests)| manifests).collect());
    (Some(SetupStep::Apply(Box::new(Apply { loaded, namespace: namespace.cloned(), ..apply }))), messages)
}
