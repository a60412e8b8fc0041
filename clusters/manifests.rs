//! Reads the manifests that an experiment applies: from files, or from the user's own `helm` and `kubectl`.
//!
//! No cluster is involved yet. A chart is rendered only to detect errors early. Helm installs it later.

use std::{
    fs,
    io::Read,
    path::{Path, PathBuf},
    time::Duration,
};

use recoup_model::{
    faults::{Apply, Helm, check_manifest},
    humanize,
    limits::MANIFEST_BYTES,
    plan::Plan,
    secrets,
    suite::{API_VERSION, LocalProcess, SetupStep},
    yaml::{self, Problem, SuiteError},
};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::{
    ClusterError, driver,
    kubernetes::objects::helm::{chart_arguments, without_preamble},
    subprocess::{self, command_line},
};

/// Time limit for `helm` or `kubectl`, which may have to download a chart.
pub(crate) const RENDER_LIMIT: Duration = Duration::from_secs(120);
/// Fragments of Helm errors that may occur only because the chart is rendered without a cluster, and thus
/// without its Kubernetes version, kinds and objects.
const WITHOUT_CLUSTER: [&str; 3] = ["execution error", "executing \"", "kubeVersion"];

/// Whether the user allows suites to run `helm` and `kubectl`. A chart or kustomization can make them fetch and run more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "see the enum")]
pub enum Programs {
    #[default]
    Denied,
    Allowed,
}

/// Why an experiment's manifests cannot be read.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum ManifestError {
    #[error(transparent)]
    File(#[from] SuiteError),
    #[error(
        "{id} would run `{line}` on this host, which is not allowed: if you trust the command, add \
         --allow-programs or set RECOUP_ALLOW_PROGRAMS=1"
    )]
    NotAllowed { id: String, line: String },
    #[error("{id} needs {program}, which is not on the PATH: install it")]
    NoProgram { id: String, program: String },
    #[error(transparent)]
    Program(#[from] ClusterError),
}

impl ManifestError {
    /// Whether this is a failed command whose output contains `words`.
    fn output_contains(&self, words: &str) -> bool {
        matches!(self, ManifestError::Program(ClusterError::Command { output, .. }) if output.contains(words))
    }
}

/// Renders a chart whose errors [`load`] tolerated, for callers that need its manifests. `kubernetes`
/// replaces the version that Helm would assume without a cluster.
///
/// # Errors
/// Returns Helm's error, for example about a missing value.
pub async fn require_preview(
    id: &str,
    apply: &mut Apply,
    kubernetes: &str,
    programs: Programs,
) -> Result<(), ManifestError> {
    if let Some(helm) = &apply.helm
        && apply.previewed.is_empty()
    {
        let version = format!("--kube-version={kubernetes}");
        apply.previewed = preview(id, helm, apply.namespace(), programs, &[version]).await?;
    }
    Ok(())
}

/// Loads the manifests of every `apply` step in a plan, unless they are already loaded.
///
/// # Errors
/// Fails on the first file or command that does not yield valid manifests.
pub async fn load(plan: &mut Plan, programs: Programs) -> Result<(), ManifestError> {
    let id = plan.id.clone();
    for process in plan.setup.iter_mut().filter_map(SetupStep::process_mut) {
        allow(&id, process, programs)?;
    }
    let unread: Vec<&mut Apply> = plan.applies_mut().filter(|apply| apply.loaded.is_none()).collect();
    for apply in unread {
        check_paths(apply)?;
        let mut manifests = Vec::new();
        for path in &apply.files {
            for file in files(Path::new(path))? {
                let mut found = read_file(&file)?;
                // A directory of manifests may also contain recoup's Application file and the suite files of
                // findings.
                found.retain(|manifest| !is_of_recoup(manifest));
                manifests.extend(found);
            }
        }
        if let Some(folder) = &apply.kustomize {
            let words = ["kubectl", "kustomize", "--", folder].map(str::to_owned);
            let source = format!("the output of `{}`", command_line(&words));
            manifests.extend(parse(&source, &output(&id, &words, programs).await?)?);
        }
        if let Some(helm) = &apply.helm {
            // Helm's errors quote the values. It also reports a file that cannot be read.
            let files = helm.values.iter().filter_map(|file| std::fs::read_to_string(file).ok());
            let values = files.filter_map(|text| yaml::parse::<Value>("", &text).ok());
            secrets::register_in(values.chain([json!(helm.set)]).collect());
            apply.previewed = match preview(&id, helm, apply.namespace(), programs, &[]).await {
                Err(error) if WITHOUT_CLUSTER.iter().any(|words| error.output_contains(words)) => Vec::new(),
                previewed => previewed?,
            };
        } else if manifests.is_empty() && apply.objects.is_empty() {
            let sources = recoup_model::faults::Fault::describe(apply, "");
            return Err(problem(Path::new(&id), format!("{sources}: no manifests were found")).into());
        }
        apply.loaded = Some(manifests);
    }
    plan.register_secrets();
    Ok(())
}

/// Marks a local process as allowed, if the user permits commands and its binary exists.
fn allow(id: &str, process: &mut LocalProcess, programs: Programs) -> Result<(), ManifestError> {
    if process.is_allowed {
        return Ok(());
    }
    let id = id.to_owned();
    if programs == Programs::Denied {
        return Err(ManifestError::NotAllowed { id, line: process.line() });
    }
    let program = process.command.first().cloned().unwrap_or_default();
    if program.contains('/') {
        let path: PathBuf = Path::new(&process.dir).join(program).components().collect();
        if !path.is_file() {
            return Err(problem(&path, "this binary does not exist: build it first").into());
        }
    } else if driver::in_path(Path::new(&program)).is_none() {
        return Err(ManifestError::NoProgram { id, program });
    }
    process.is_allowed = true;
    Ok(())
}

/// Checks that the local chart, its values files and the kustomization exist. Runs no command.
///
/// # Errors
/// Fails on the first missing path.
pub fn check_paths(apply: &Apply) -> Result<(), SuiteError> {
    let chart = apply.helm.iter().map(|helm| (&helm.chart, "chart"));
    let values = apply.helm.iter().flat_map(|helm| &helm.values).map(|file| (file, "values file"));
    let all = chart.chain(values).chain(apply.kustomize.iter().map(|folder| (folder, "kustomization")));
    for (path, what) in all.filter(|(path, _)| path.starts_with(['.', '/'])) {
        let path = Path::new(path);
        if !path.exists() {
            return Err(problem(
                path,
                format!("there is no such {what}; paths in a suite are relative to the suite file"),
            ));
        }
        if what == "chart" && path.is_dir() && !path.join("Chart.yaml").exists() {
            return Err(problem(
                path,
                "the directory has no Chart.yaml: specify a chart directory or archive",
            ));
        }
    }
    Ok(())
}

fn problem(path: &Path, message: impl ToString) -> SuiteError {
    Problem::of_file(&path.display().to_string(), message.to_string()).into()
}

/// Whether a file in a directory of manifests is read. Hidden files are skipped, because they hold tool
/// settings or macOS metadata.
pub fn is_manifest(file: &Path) -> bool {
    let is_hidden = file.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
    !is_hidden && file.extension().is_some_and(|end| end == "yaml" || end == "yml" || end == "json")
}

/// Returns `path` if it is a file, or the manifests in that directory, sorted by name.
fn files(path: &Path) -> Result<Vec<PathBuf>, SuiteError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = fs::read_dir(path)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .map_err(|error| problem(path, error))?;
    let mut files: Vec<PathBuf> =
        entries.iter().map(fs::DirEntry::path).filter(|file| is_manifest(file)).collect();
    files.sort();
    if files
        .iter()
        .any(|file| file.file_stem().is_some_and(|stem| stem == "kustomization" || stem == "Chart"))
    {
        return Err(problem(
            path,
            "this is a kustomization or a chart: specify it under `kustomize` or `helm`",
        ));
    }
    if files.is_empty() {
        return Err(problem(
            path,
            "the directory has no .yaml, .yml or .json file; subdirectories are not read",
        ));
    }
    Ok(files)
}

/// Reads the manifests of one file.
///
/// # Errors
/// Fails if the file cannot be read, or contains a document that is not a manifest.
pub fn read_file(file: &Path) -> Result<Vec<Value>, SuiteError> {
    let unreadable =
        |error| problem(file, format!("{error}; paths in a suite are relative to the suite file"));
    // Reading a pipe or a device could block forever.
    if !fs::metadata(file).map_err(unreadable)?.is_file() {
        return Err(problem(file, "this is not a regular file"));
    }
    let mut bytes = Vec::new();
    fs::File::open(file)
        .and_then(|open| open.take(MANIFEST_BYTES + 1).read_to_end(&mut bytes))
        .map_err(unreadable)?;
    parse(&file.display().to_string(), &bytes)
}

fn parse(source: &str, bytes: &[u8]) -> Result<Vec<Value>, SuiteError> {
    if bytes.len() as u64 > MANIFEST_BYTES {
        let limit = humanize::bytes(MANIFEST_BYTES);
        return Err(problem(
            Path::new(source),
            format!("the manifests are larger than the limit of {limit}: split them into several files"),
        ));
    }
    let text = str::from_utf8(bytes).map(str::to_owned).or_else(|_| yaml::decode(source, bytes))?;
    let mut manifests = yaml::parse_manifests(source, &text, |manifest| {
        if is_of_recoup(manifest) { Ok(()) } else { check_manifest(manifest) }
    })?;
    // A scaffolded sample has only a comment in `spec`, which parses as null, but its CRD requires a `spec`.
    for spec in manifests.iter_mut().filter_map(|manifest| manifest.get_mut("spec")) {
        if spec.is_null() {
            *spec = serde_json::json!({});
        }
    }
    Ok(manifests)
}

fn is_of_recoup(manifest: &Value) -> bool {
    manifest["apiVersion"] == API_VERSION
}

/// Renders a chart with `helm template` and these additional options, without a cluster.
async fn preview(
    id: &str,
    helm: &Helm,
    namespace: &str,
    programs: Programs,
    options: &[String],
) -> Result<Vec<Value>, ManifestError> {
    let namespace = format!("--namespace={namespace}");
    let words = ["helm", "template", "--include-crds", "--skip-tests", &namespace].map(str::to_owned);
    let output = output(id, &[&words[..], options, &chart_arguments(helm)].concat(), programs).await?;
    let text = String::from_utf8_lossy(without_preamble(&output));
    let mut all =
        yaml::parse_manifests(&format!("the chart {}", helm.chart), &text, |_| Ok::<(), String>(()))?;
    // Drop invalid manifests instead of failing, because a Helm hook need not have a name.
    all.retain(|manifest| check_manifest(manifest).is_ok());
    Ok(all)
}

async fn output(id: &str, words: &[String], programs: Programs) -> Result<Vec<u8>, ManifestError> {
    let id = id.to_owned();
    let line = command_line(words);
    let [program, arguments @ ..] = words else { return Ok(Vec::new()) };
    if programs == Programs::Denied {
        return Err(ManifestError::NotAllowed { id, line });
    }
    let path = driver::in_path(Path::new(program));
    let mut command =
        Command::new(path.ok_or_else(|| ManifestError::NoProgram { id, program: program.clone() })?);
    command.args(arguments);
    let ended = subprocess::run(command, &line, RENDER_LIMIT, &mut |_| ()).await?;
    if !ended.status.success() {
        let status = ended.status.to_string();
        let output = ended.lines.join("\n");
        return Err(ClusterError::Command { command: line, status, output }.into());
    }
    Ok(ended.stdout)
}

#[cfg(test)]
mod tests {
    use recoup_model::suite::SetupStep;

    use super::*;

    async fn loaded(apply: Apply) -> Result<Vec<Value>, ManifestError> {
        let mut plan =
            Plan { id: "a/b".into(), setup: vec![SetupStep::Apply(Box::new(apply))], ..Plan::default() };
        load(&mut plan, Programs::Denied).await?;
        Ok(plan.applies_mut().next().unwrap().loaded.take().unwrap())
    }

    async fn of_folder(files: &[(&str, &str)]) -> Result<Vec<Value>, ManifestError> {
        let dir = tempfile::tempdir().unwrap();
        files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
        loaded(Apply::of_files(vec![dir.path().display().to_string()])).await
    }

    const MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n";

    #[tokio::test]
    async fn a_folder_has_documents_and_lists_with_octal_modes() {
        let list = r#"{"kind": "List", "items": [{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "b"}}]}"#;
        let documents = format!("# nothing\n---\n{MAP}mode: 0644\ntext: '0644'\n---\n");
        let all =
            of_folder(&[("b.json", list), ("a.yml", &documents), ("README.md", "no: [")]).await.unwrap();
        assert_eq!(
            all.iter().map(|one| one["kind"].as_str().unwrap()).collect::<Vec<_>>(),
            ["ConfigMap", "Secret"]
        );
        assert_eq!((&all[0]["mode"], &all[0]["text"]), (&420.into(), &"0644".into()));
    }

    #[tokio::test]
    async fn hidden_files_are_skipped_and_an_empty_spec_stays() {
        let sample = "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: a}\nspec:\n  # fields\n";
        let all = of_folder(&[(".golangci.yml", "linters: {}"), ("._a.yaml", "\0"), ("a.yaml", sample)])
            .await
            .unwrap();
        assert_eq!(all.len(), 1);
        assert!(all[0]["spec"].is_object());
    }

    #[tokio::test]
    async fn a_bad_manifest_is_rejected_with_its_place() {
        let nameless = of_folder(&[("a.yaml", &format!("{MAP}---\napiVersion: v1\nkind: Pod\n"))])
            .await
            .unwrap_err()
            .to_string();
        assert!(nameless.contains("a.yaml:5") && nameless.contains("no `metadata.name`"), "{nameless}");
        assert!(of_folder(&[]).await.unwrap_err().to_string().contains("has no .yaml"));
        assert!(
            of_folder(&[("a.yaml", "# empty\n")])
                .await
                .unwrap_err()
                .to_string()
                .contains("no manifests were found")
        );
        assert!(
            of_folder(&[("kustomization.yaml", "")]).await.unwrap_err().to_string().contains("`kustomize`")
        );
    }

    #[tokio::test]
    async fn a_missing_chart_is_found_without_helm() {
        let apply = yaml::parse("f", "helm: {chart: ./nope, release: a}").unwrap();
        assert!(loaded(apply).await.unwrap_err().to_string().contains("./nope: there is no such chart"));
    }

    #[tokio::test]
    async fn no_program_runs_unless_it_is_allowed() {
        let rejected = loaded(Apply { kustomize: Some("--enable-exec".into()), ..Apply::default() })
            .await
            .unwrap_err()
            .to_string();
        assert!(
            rejected.contains("kubectl kustomize -- --enable-exec") && rejected.contains("--allow-programs"),
            "{rejected}"
        );
    }

    #[test]
    fn a_commit_hash_that_overflows_a_float_is_a_string() {
        let text = format!("{MAP}commit: 12e4567\nlist: [-1e999, 1.5e3]\n");
        let all = parse("a.yaml", text.as_bytes()).unwrap();
        assert_eq!(all[0]["commit"], "12e4567");
        assert_eq!(all[0]["list"], serde_json::json!(["-1e999", 1500.0]));
    }

    #[test]
    fn digits_that_are_no_valid_integer_are_a_float() {
        let text = format!("{MAP}list: [09, -018, 99999999999999999999, 010, '09', !!str 09]\n");
        let all = parse("a.yaml", text.as_bytes()).unwrap();
        assert_eq!(all[0]["list"], serde_json::json!([9.0, -18.0, 1e20, 8, "09", "09"]));
    }

    #[test]
    fn a_quoted_string_may_continue_on_an_unindented_line() {
        let text = format!("{MAP}data:\n  text: 'one\ntwo'\n");
        assert_eq!(parse("a.yaml", text.as_bytes()).unwrap()[0]["data"]["text"], "one two");
    }

    #[test]
    fn the_limits_on_documents_and_values_do_not_apply_to_a_whole_file_of_manifests() {
        let text = format!("---\n{MAP}").repeat(20_000);
        assert_eq!(parse("a.yaml", text.as_bytes()).unwrap().len(), 20_000);
    }
}
