//! Reads the manifests that an experiment applies: from files, or from the user's own `helm` and `kubectl`.
//!
//! The programs only render. recoup applies what they print, so its undo needs no program.

use std::{
    fs,
    io::Read,
    path::{Path, PathBuf},
    time::Duration,
};

use recoup_model::{
    faults::{Apply, Helm, validate_manifest},
    figure,
    limits::MANIFEST_BYTES,
    plan::Plan,
    suite::yaml::{self, Problem, SuiteError},
};
use serde_json::Value;
use tokio::process::Command;

use crate::{
    ClusterError, driver,
    subprocess::{self, command_line},
};

/// Time limit of a program, which may download a chart.
const RENDER_LIMIT: Duration = Duration::from_secs(120);

/// Whether the user allows suites to run `helm` and `kubectl`. A chart or kustomization can make them fetch and run more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "see the enum")]
pub enum Programs {
    #[default]
    Refused,
    Allowed,
}

/// Why an experiment's manifests cannot be read.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum ManifestError {
    #[error(transparent)]
    File(#[from] SuiteError),
    #[error(
        "{id} would run `{line}` on this machine, which is not allowed: if you trust it, add --allow-programs or set \
         RECOUP_ALLOW_PROGRAMS=1"
    )]
    NotAllowed { id: String, line: String },
    #[error("{id} needs {program}, which is not on the PATH: install it")]
    NoProgram { id: String, program: String },
    #[error(transparent)]
    Program(#[from] ClusterError),
}

/// Reads the manifests of every `apply` of a plan that has not got them yet.
///
/// # Errors
/// The first file or program that gives no valid manifests.
pub async fn load(plan: &mut Plan, programs: Programs) -> Result<(), ManifestError> {
    let id = plan.id.clone();
    let unread: Vec<&mut Apply> = plan.applies_mut().filter(|apply| apply.loaded.is_none()).collect();
    for apply in unread {
        let mut manifests = Vec::new();
        for path in &apply.files {
            for file in files(Path::new(path))? {
                manifests.extend(read(&file)?);
            }
        }
        for words in commands(apply) {
            manifests.extend(render(&id, &words, programs).await?);
        }
        if manifests.is_empty() && apply.objects.is_empty() {
            let sources = recoup_model::faults::Fault::describe(apply, "");
            return Err(problem(Path::new(&id), format!("{sources}: that has no manifest")).into());
        }
        apply.loaded = Some(manifests);
    }
    Ok(())
}

fn problem(path: &Path, message: impl ToString) -> SuiteError {
    Problem::of_file(&path.display().to_string(), message.to_string()).into()
}

/// The file itself, or the manifests in a folder, by name.
fn files(path: &Path) -> Result<Vec<PathBuf>, SuiteError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = fs::read_dir(path)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .map_err(|error| problem(path, error))?;
    let is_manifest =
        |file: &PathBuf| file.extension().is_some_and(|end| end == "yaml" || end == "yml" || end == "json");
    let mut files: Vec<PathBuf> = entries.iter().map(fs::DirEntry::path).filter(is_manifest).collect();
    files.sort();
    if files
        .iter()
        .any(|file| file.file_stem().is_some_and(|stem| stem == "kustomization" || stem == "Chart"))
    {
        return Err(problem(path, "this is a kustomization or a chart: name it under `kustomize` or `helm`"));
    }
    if files.is_empty() {
        return Err(problem(path, "the folder has no .yaml, .yml or .json file; subfolders are not read"));
    }
    Ok(files)
}

fn read(file: &Path) -> Result<Vec<Value>, SuiteError> {
    let unreadable = |error| problem(file, format!("{error}; paths in a suite are relative to its file"));
    // A pipe or a device might never end.
    if !fs::metadata(file).map_err(unreadable)?.is_file() {
        return Err(problem(file, "this is no regular file"));
    }
    let mut bytes = Vec::new();
    fs::File::open(file)
        .and_then(|open| open.take(MANIFEST_BYTES + 1).read_to_end(&mut bytes))
        .map_err(unreadable)?;
    parse(&file.display().to_string(), &bytes)
}

fn parse(source: &str, bytes: &[u8]) -> Result<Vec<Value>, SuiteError> {
    if bytes.len() as u64 > MANIFEST_BYTES {
        let limit = figure::bytes(MANIFEST_BYTES);
        return Err(problem(
            Path::new(source),
            format!("this is larger than the limit of {limit}: split it"),
        ));
    }
    let text = str::from_utf8(bytes).map(str::to_owned).or_else(|_| yaml::decode(source, bytes))?;
    yaml::parse_manifests(source, &text, validate_manifest)
}

/// The command lines that render the rest. No value of a suite can be taken for an option.
fn commands(apply: &Apply) -> Vec<Vec<String>> {
    let words = |fixed: &[&str]| fixed.iter().map(ToString::to_string).collect::<Vec<_>>();
    let kustomize = apply.kustomize.iter().map(|folder| words(&["kubectl", "kustomize", "--", folder]));
    let helm = apply.helm.iter().map(|Helm { chart, release, version, values, set }| {
        let mut line = words(&["helm", "template", "--include-crds", "--skip-tests"]);
        line.push(format!("--namespace={}", apply.namespace()));
        line.extend(version.iter().map(|version| format!("--version={version}")));
        line.extend(values.iter().map(|file| format!("--values={file}")));
        line.extend(set.iter().map(|(key, value)| format!("--set={key}={value}")));
        line.extend(words(&["--", release, chart]));
        line
    });
    kustomize.chain(helm).collect()
}

async fn render(id: &str, words: &[String], programs: Programs) -> Result<Vec<Value>, ManifestError> {
    let (id, line) = (id.to_owned(), command_line(words));
    let [program, arguments @ ..] = words else { return Ok(Vec::new()) };
    if programs == Programs::Refused {
        return Err(ManifestError::NotAllowed { id, line });
    }
    let path = driver::in_path(Path::new(program));
    let mut command =
        Command::new(path.ok_or_else(|| ManifestError::NoProgram { id, program: program.clone() })?);
    command.args(arguments);
    let ended = subprocess::run(command, &line, RENDER_LIMIT, &mut |_| ()).await?;
    if !ended.status.success() {
        let (status, output) = (ended.status.to_string(), ended.lines.join("\n"));
        return Err(ClusterError::Command { command: line, status, output }.into());
    }
    Ok(parse(&format!("the output of `{line}`"), &ended.stdout)?)
}

#[cfg(test)]
mod tests {
    use recoup_model::suite::SetupStep;

    use super::*;

    async fn loaded(apply: Apply) -> Result<Vec<Value>, String> {
        let mut plan =
            Plan { id: "a/b".into(), setup: vec![SetupStep::Apply(Box::new(apply))], ..Plan::default() };
        load(&mut plan, Programs::Refused).await.map_err(|error| error.to_string())?;
        Ok(plan.applies_mut().next().unwrap().loaded.take().unwrap())
    }

    async fn of_folder(files: &[(&str, &str)]) -> Result<Vec<Value>, String> {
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
    async fn a_bad_manifest_is_refused_with_its_place() {
        let nameless =
            of_folder(&[("a.yaml", &format!("{MAP}---\napiVersion: v1\nkind: Pod\n"))]).await.unwrap_err();
        assert!(nameless.contains("a.yaml:5") && nameless.contains("no `metadata.name`"), "{nameless}");
        assert!(of_folder(&[]).await.unwrap_err().contains("has no .yaml"));
        assert!(of_folder(&[("a.yaml", "# empty\n")]).await.unwrap_err().contains("has no manifest"));
        assert!(of_folder(&[("kustomization.yaml", "")]).await.unwrap_err().contains("`kustomize`"));
    }

    #[tokio::test]
    async fn no_program_runs_unless_it_is_allowed() {
        let refused =
            loaded(Apply { kustomize: Some("--enable-exec".into()), ..Apply::default() }).await.unwrap_err();
        assert!(
            refused.contains("kubectl kustomize -- --enable-exec") && refused.contains("--allow-programs"),
            "{refused}"
        );
    }
}
