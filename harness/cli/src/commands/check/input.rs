//! From the paths on the command line to an Application file.

use std::path::Path;

use anyhow::{Context as _, Result};
use recoup_check::slug;
use recoup_model::suite::{API_VERSION, ApplicationFile, SetupStep, yaml};
use serde_json::{Value, json};

use crate::{
    args::check::Args,
    exit::{CliError, Exit},
    input::user_file,
};

/// Names of folders that say nothing about the application in them.
const GENERIC: [&str; 9] =
    ["deploy", "deployment", "manifests", "k8s", "kubernetes", "chart", "helm", "config", "base"];

/// The application, and whether the command line names a chart or a kustomization.
pub(super) fn application(args: &Args) -> Result<(ApplicationFile, bool)> {
    let images = args.load_image.iter().map(|image| json!({ "loadImage": image }));
    for path in &args.paths {
        path.metadata().with_context(|| path.display().to_string()).map_err(|error| {
            usage(
                &format!("{error:#}"),
                "name manifests, a kustomization, a chart's folder or archive, or an Application file",
            )
        })?;
    }
    if let Some(path) = args.paths.iter().find(|path| is_application(path)) {
        if args.paths.len() > 1 || args.namespace.is_some() || !args.values.is_empty() {
            let message = format!("{} is an Application file, which has its own set-up", path.display());
            return Err(usage(&message, "name it alone, and add the rest to its `setup`").into());
        }
        let mut file = user_file::application(path)?;
        file.spec.setup.splice(..0, args.load_image.iter().cloned().map(SetupStep::LoadImage));
        return Ok((file, false));
    }
    let name = name(&args.paths[0]);
    let applies: Vec<Value> = args.paths.iter().map(|path| apply(path, args)).collect();
    let has = |key: &str| applies.iter().any(|one| !one[key].is_null());
    if !args.values.is_empty() && !has("helm") {
        return Err(
            usage("--values is for a chart, and no path is one", "name a folder with a Chart.yaml").into()
        );
    }
    // A release creates its namespace, and manifests may not.
    let namespace = args.namespace.iter().filter(|name| *name != "default" && applies[0]["helm"].is_null());
    let namespace = namespace
        .map(|name| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } }));
    let namespace = namespace.map(|manifest| json!({ "apply": { "objects": [manifest] } }));
    let setup: Vec<Value> =
        images.chain(namespace).chain(applies.iter().map(|one| json!({ "apply": one }))).collect();
    let file = json!({ "apiVersion": API_VERSION, "kind": "Application", "metadata": { "name": name }, "spec": { "setup": setup } });
    Ok((ApplicationFile::load("the command line", &yaml::write(&file))?, has("helm") || has("kustomize")))
}

fn usage(message: &str, help: &str) -> CliError {
    CliError::new(Exit::Usage, message, help)
}

/// True for a file with recoup's `apiVersion`. One of another kind then gets the message for that.
fn is_application(path: &Path) -> bool {
    let is_ours = |line: &str| line.contains("apiVersion") && line.contains("recoup/");
    path.is_file() && user_file::read(path).is_ok_and(|text| text.lines().any(is_ours))
}

fn apply(path: &Path, args: &Args) -> Value {
    let written = |path: &Path| Path::new(".").join(path).display().to_string();
    let has = |names: &[&str]| names.iter().any(|name| path.join(name).is_file());
    let mut apply = if has(&["Chart.yaml"]) || path.extension().is_some_and(|end| end == "tgz") {
        let values: Vec<String> = args.values.iter().map(|file| written(file)).collect();
        json!({ "helm": { "chart": written(path), "release": name(path), "values": values } })
    } else if has(&["kustomization.yaml", "kustomization.yml", "Kustomization"]) {
        json!({ "kustomize": written(path) })
    } else {
        json!({ "files": [written(path)] })
    };
    args.namespace.iter().for_each(|name| apply["namespace"] = json!(name));
    apply
}

/// The name of the file, or of the first folder above it that has a telling one.
fn name(path: &Path) -> String {
    let whole = path.canonicalize().unwrap_or_default();
    let names = whole.ancestors().filter_map(|one| Some(slug(one.file_stem()?.to_str()?)));
    names
        .into_iter()
        .find(|name| !name.is_empty() && !GENERIC.contains(&name.as_str()))
        .unwrap_or_else(|| "application".to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command};

    fn of(words: &[&str]) -> Result<(ApplicationFile, bool)> {
        let Command::Check(args) = Cli::parse_from([&["recoup", "check"], words].concat()).command else {
            panic!()
        };
        application(&args)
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
        let (plain, chart, overlay) =
            (folder("deploy", "a.yaml"), folder("chart", "Chart.yaml"), folder("test", "kustomization.yaml"));
        let (file, runs_programs) = of(&[&plain, "--load-image", "shop:dev"]).unwrap();
        assert_eq!((&*file.metadata.name, runs_programs), ("my-shop", false));
        assert_eq!(json!(file.spec.setup[0]), json!({"loadImage": "shop:dev"}));
        assert_eq!(json!(file.spec.setup[1])["apply"]["files"], json!([plain]));
        let (file, runs_programs) = of(&[&chart, &overlay, "-n", "shop"]).unwrap();
        let [first, second] = [0, 1].map(|n| json!(file.spec.setup[n])["apply"].clone());
        assert_eq!((&first["helm"]["release"], &second["kustomize"]), (&json!("my-shop"), &json!(overlay)));
        assert!(runs_programs && second["namespace"] == "shop");
        assert!(of(&[&plain, "--values", "a.yaml"]).unwrap_err().to_string().contains("is for a chart"));
    }
}
