//! Builds an Application file from the paths on the command line.

use std::path::{Path, PathBuf};

use anyhow::Result;
use recoup_model::{
    suite::{API_VERSION, ApplicationFile, SetupStep},
    yaml::{self, slug},
};
use serde_json::{Value, json};

use super::project::{CRDS, DEPLOYMENT, KUSTOMIZATIONS, Project, entries, has_manifests, is_kustomization};
use crate::{
    args::check::Args,
    exit::{CliError, Exit},
    input::user_file,
};

/// Names of folders that say nothing about the application in them.
const GENERIC: [&str; 10] =
    ["deploy", "deployment", "manifests", "k8s", "kubernetes", "chart", "helm", "config", "base", "default"];

/// The type of input that the paths refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    ApplicationFile,
    Project,
    Manifests,
}

/// The application that the command line describes.
#[derive(Debug)]
pub(super) struct Input {
    pub file: ApplicationFile,
    pub source: Source,
    /// The last step of the setup applies the project's `config/samples`.
    pub has_own_samples: bool,
    /// The command line names a project, a chart, a kustomization or a command.
    pub names_programs: bool,
    /// Messages that tell the user which paths were selected or skipped.
    pub notes: Vec<String>,
}

pub(super) fn read(args: &Args) -> Result<Input> {
    args.paths.iter().chain(&args.prerequisite).try_for_each(|path| require(path))?;
    if let Some(path) = args.paths.iter().find(|path| is_application(path)) {
        return of_file(path, args);
    }
    let mut paths: Vec<PathBuf> = args.paths.iter().map(|path| root_path(path)).collect();
    let name = application_name(&paths[0]);
    let mut notes = Vec::new();
    let mut source = Source::Manifests;
    let mut has_own_samples = false;
    if let Some(project) = Project::find(&paths[0], if args.command.is_empty() { DEPLOYMENT } else { CRDS })?
    {
        source = Source::Project;
        paths[0] = project.installation;
        if paths.len() == 1 {
            has_own_samples = project.samples.is_some();
            paths.extend(project.samples);
        }
        notes.push(describe_project(&name, &paths));
    } else if paths.len() == 1 {
        super::project::reject_repository(&paths[0])?;
    }
    notes.extend(unread_subfolders(&paths));
    let mut setup: Vec<Value> = args.load_image.iter().map(|image| json!({ "loadImage": image })).collect();
    setup.extend(args.prerequisite.iter().map(|path| json!({ "prerequisite": apply(&root_path(path)) })));
    setup.extend(applies(&paths, args)?.iter().map(|apply| json!({ "apply": apply })));
    if !args.command.is_empty() {
        // controller-runtime's webhook server does not start without a certificate, so kubebuilder disables
        // webhooks for local runs: <https://book.kubebuilder.io/cronjob-tutorial/running>.
        let env = if source == Source::Project { json!({ "ENABLE_WEBHOOKS": "false" }) } else { json!({}) };
        let after_first = setup.len() + 1 - paths.len();
        setup.insert(after_first, json!({ "process": { "command": args.command, "env": env } }));
    }
    if args.simulate_operands {
        setup.insert(0, json!({ "simulateOperands": {} }));
    }
    let file = json!({ "apiVersion": API_VERSION, "kind": "Application", "metadata": { "name": name }, "spec": { "setup": setup } });
    let file = ApplicationFile::load("the command line", &yaml::write(&file))?;
    let mut applied = file.spec.setup.iter().filter_map(SetupStep::applied);
    let names_programs =
        !args.command.is_empty() || applied.any(|apply| apply.helm.is_some() || apply.kustomize.is_some());
    Ok(Input { file, source, has_own_samples, names_programs, notes })
}

fn of_file(path: &Path, args: &Args) -> Result<Input> {
    let has_more = args.paths.len() > 1 || args.namespace.is_some() || !args.prerequisite.is_empty();
    if has_more || has_values(args) || args.simulate_operands || !args.command.is_empty() {
        let message = format!("{} is an Application file, which has its own setup", path.display());
        return Err(usage(&message, "pass only this file, and add everything else to its `setup`").into());
    }
    let mut file = user_file::application(path)?;
    file.spec.setup.splice(..0, args.load_image.iter().cloned().map(SetupStep::LoadImage));
    let unknown = file.spec.accepted.iter().filter(|name| !name.contains("-after-"));
    let warning = |name| {
        format!("warning: `{name}` under `accepted` is not a finding name, such as outage-after-restart")
    };
    let notes = unknown.map(warning).collect();
    Ok(Input { file, source: Source::ApplicationFile, has_own_samples: false, names_programs: false, notes })
}

fn has_values(args: &Args) -> bool {
    !args.values.is_empty() || !args.set.is_empty()
}

pub(super) fn usage(message: &str, help: &str) -> CliError {
    CliError::new(Exit::Usage, message, help)
}

fn require(path: &Path) -> Result<(), CliError> {
    let Err(error) = path.metadata() else { return Ok(()) };
    let name = path.display().to_string();
    let not_local =
        format!("{name} is not a local file; recoup needs local manifests to reproduce a finding");
    Err(match name.split_once("://") {
        Some(("oci", _)) => usage(&not_local, &format!("run `helm pull {name}`, and pass the archive")),
        Some(_) => usage(&not_local, "download the manifests, and pass the file"),
        None if name == "-" => usage(&not_local, "write the manifests to a file, and pass that file"),
        None => usage(
            &format!("{name}: {error}"),
            "pass a project, manifests, a kustomization, a chart directory or archive, or an Application file",
        ),
    })
}

/// Maps the main file of a chart, a kustomization or a project to its directory. Other paths are unchanged.
pub(super) fn root_path(path: &Path) -> PathBuf {
    let is_main = KUSTOMIZATIONS.iter().chain(&["Chart.yaml", "PROJECT"]).any(|name| path.ends_with(name));
    if is_main && path.is_file() { path.with_file_name(".").components().collect() } else { path.to_owned() }
}

/// Whether `path` is a recoup file. A wrong version or `kind` still matches, so that loading the file reports
/// the mistake.
fn is_application(path: &Path) -> bool {
    let is_ours = |rest: &str| {
        let version = rest.trim_start_matches(['"', '\'', ':', ' ']);
        version.starts_with("recoup/") || version.starts_with("recoup.")
    };
    path.is_file() && user_file::read(path).is_ok_and(|text| text.split("apiVersion").skip(1).any(is_ours))
}

fn describe_project(name: &str, paths: &[PathBuf]) -> String {
    let shown: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
    let samples = match &shown[1..] {
        [] => "it has no config/samples".to_owned(),
        samples => format!("its samples are in {}", samples.join(" and ")),
    };
    format!("{name} is an operator project: recoup installs it from {}, and {samples}", shown[0])
}

fn unread_subfolders(paths: &[PathBuf]) -> Vec<String> {
    let plain = paths.iter().filter(|path| !is_chart(path) && !is_kustomization(path));
    let subfolders = plain.flat_map(|folder| entries(folder)).filter(|folder| has_manifests(folder));
    subfolders
        .filter(|folder| !paths.iter().any(|path| path.starts_with(folder)))
        .map(|folder| {
            format!(
                "warning: the subfolder {} is not read; pass it as another PATH if it is part of the \
                 application",
                folder.display()
            )
        })
        .collect()
}

fn is_chart(path: &Path) -> bool {
    path.join("Chart.yaml").is_file() || path.extension().is_some_and(|end| end == "tgz")
}

/// Formats a path for a suite file: relative paths start with `./`.
pub(super) fn written(path: &Path) -> String {
    let relative: PathBuf = Path::new(".").join(path).components().collect();
    relative.display().to_string()
}

fn apply(path: &Path) -> Value {
    if is_chart(path) {
        json!({ "helm": { "chart": written(path), "release": release_name(path) } })
    } else if is_kustomization(path) {
        json!({ "kustomize": written(path) })
    } else {
        json!({ "files": [written(path)] })
    }
}

/// The `apply` steps that install `paths`, with the namespace and Helm values from the command line.
fn applies(paths: &[PathBuf], args: &Args) -> Result<Vec<Value>, CliError> {
    if has_values(args) && !paths.iter().any(|path| is_chart(path)) {
        let option = if args.values.is_empty() { "--set" } else { "--values" };
        return Err(usage(
            &format!("{option} is for a chart, but no PATH is a chart"),
            "pass a directory that contains a Chart.yaml",
        ));
    }
    let mut all = Vec::new();
    // A Helm release creates its namespace, but plain manifests might not.
    if let Some(name) = &args.namespace
        && name != "default"
        && !is_chart(&paths[0])
    {
        all.push(
            json!({ "objects": [{ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } }] }),
        );
    }
    for path in paths {
        let mut apply = apply(path);
        if let Some(helm) = apply.get_mut("helm") {
            helm["values"] = args.values.iter().map(|file| written(file)).collect();
            helm["set"] = args.set.iter().cloned().collect();
        }
        if let Some(name) = &args.namespace {
            apply["namespace"] = json!(name);
        }
        all.push(apply);
    }
    Ok(all)
}

/// Drops the bare Namespace that `--namespace` has added, if the next manifests have their own.
pub(super) fn drop_duplicate_namespace(setup: &mut Vec<SetupStep>) {
    let is_duplicate = |pair: &[SetupStep]| {
        let (Some(added), Some(next)) = (pair[0].applied(), pair[1].applied()) else { return false };
        let [bare] = &added.objects[..] else { return false };
        next.manifests()
            .iter()
            .any(|own| own["kind"] == "Namespace" && own["metadata"]["name"] == bare["metadata"]["name"])
    };
    if let Some(index) = setup.windows(2).position(is_duplicate) {
        setup.remove(index);
    }
}

/// Returns the name of the file, or of the first folder above it, that is not generic and passes `is_selected`.
fn first_name(path: &Path, is_selected: fn(&str) -> bool) -> String {
    let root_path = path.canonicalize().unwrap_or_default();
    let mut names = root_path.ancestors().filter_map(|folder| Some(slug(folder.file_stem()?.to_str()?)));
    names
        .find(|name| !name.is_empty() && !GENERIC.contains(&name.as_str()) && is_selected(name))
        .unwrap_or_else(|| "application".to_owned())
}

/// Object names and finding names depend on the release name, so this rule must not change.
fn release_name(chart: &Path) -> String {
    first_name(chart, |_| true)
}

fn application_name(path: &Path) -> String {
    const LAYOUTS: [&str; 9] =
        ["bases", "standalone", "yaml", "yamls", "install", "dist", "overlays", "kustomize", "charts"];
    first_name(path, |name| {
        !LAYOUTS.contains(&name) && !matches!(name.split('-').next(), Some("crd" | "crds"))
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command};

    fn of(words: &[&str]) -> Result<Input> {
        let Command::Check(args) = Cli::parse_from([&["recoup", "check"], words].concat()).command else {
            panic!()
        };
        read(&args)
    }

    /// A folder `shop` with these empty files, and its path.
    fn shop(files: &[&str]) -> (tempfile::TempDir, String) {
        let root = tempfile::tempdir().unwrap();
        let shop = root.path().join("shop");
        for file in files.iter().map(|file| shop.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        (root, shop.display().to_string())
    }

    #[test]
    fn a_project_is_installed_with_its_samples_unless_others_are_named() {
        let (_root, shop) = shop(&[
            "PROJECT",
            ".golangci.yml",
            "config/default/kustomization.yaml",
            "config/samples/a.yaml",
            "b.yaml",
        ]);
        let input = of(&[&shop]).unwrap();
        let setup = json!(input.file.spec.setup);
        assert_eq!(input.file.metadata.name, "shop");
        assert_eq!(setup[0]["apply"]["kustomize"], format!("{shop}/config/default"));
        assert_eq!(setup[1]["apply"]["files"][0], format!("{shop}/config/samples"));
        let other = format!("{shop}/b.yaml");
        assert!(!json!(of(&[&shop, &other]).unwrap().file).to_string().contains("samples"));
        let by_file = of(&[&format!("{shop}/config/default/kustomization.yaml")]).unwrap().file;
        assert_eq!(by_file.metadata.name, "shop");
        assert_eq!(json!(by_file.spec.setup[0]), setup[0]);
    }

    #[test]
    fn a_helm_release_keeps_its_released_name() {
        for folder in ["dist", "crds"] {
            let (_root, shop) = shop(&[&format!("{folder}/chart/Chart.yaml")]);
            let file = of(&[&format!("{shop}/{folder}/chart")]).unwrap().file;
            assert_eq!(json!(file.spec.setup[0])["apply"]["helm"]["release"], folder);
        }
    }

    #[test]
    fn a_subfolder_that_is_skipped_is_named() {
        let (_root, shop) = shop(&["web.yaml", "db/db.yaml"]);
        assert!(of(&[&shop]).unwrap().notes[0].contains("shop/db is not read"));
        assert!(of(&[&shop, &format!("{shop}/db")]).unwrap().notes.is_empty());
    }

    #[test]
    fn only_its_api_version_makes_a_file_an_application() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, r#"{"apiVersion": "apps/v1", "image": "recoup/shop"}"#).unwrap();
        assert!(!is_application(file.path()));
        fs::write(&file, "apiVersion: recoup.io/v1").unwrap();
        assert!(is_application(file.path()));
    }

    #[test]
    fn a_folder_is_taken_for_what_it_contains() {
        let root = tempfile::tempdir().unwrap();
        let folder = |name: &str, file: &str| {
            let dir = root.path().join("My_Shop").join(name);
            fs::create_dir_all(&dir).unwrap();
            fs::write(dir.join(file), "").unwrap();
            dir.display().to_string()
        };
        let plain = folder("deploy", "a.yaml");
        let chart = folder("chart", "Chart.yaml");
        let overlay = folder("test", "kustomization.yaml");
        let Input { file, names_programs: runs_programs, .. } =
            of(&[&plain, "--load-image", "shop:dev"]).unwrap();
        assert_eq!((&*file.metadata.name, runs_programs), ("my-shop", false));
        assert_eq!(json!(file.spec.setup[0]), json!({"loadImage": "shop:dev"}));
        assert_eq!(json!(file.spec.setup[1])["apply"]["files"], json!([plain]));
        let Input { file, names_programs: runs_programs, .. } =
            of(&[&chart, &overlay, "-n", "shop"]).unwrap();
        let [first, second] = [0, 1].map(|n| json!(file.spec.setup[n])["apply"].clone());
        assert_eq!((&first["helm"]["release"], &second["kustomize"]), (&json!("my-shop"), &json!(overlay)));
        assert!(runs_programs && second["namespace"] == "shop");
        assert!(of(&[&plain, "--values", "a.yaml"]).unwrap_err().to_string().contains("is for a chart"));
    }
}
