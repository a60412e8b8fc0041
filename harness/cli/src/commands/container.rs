//! `--in-container`: runs the same command in a container, for hosts that cannot reach the kind nodes
//! directly.

use std::{
    convert::Infallible,
    env, fs,
    io::{IsTerminal, stderr, stdin, stdout},
    os::unix::process::CommandExt,
    path::{self, Path},
    process::Command,
};

use anyhow::{Context, Result};
use recoup_clusters::kind::docker_host;

use crate::{
    exit::{CliError, Exit},
    output::tell,
};

/// Tells the process in the container its image, so that suggested commands can include `--in-container`.
pub const IMAGE_VARIABLE: &str = "RECOUP_CONTAINER_IMAGE";
const SOCKET: &str = "/var/run/docker.sock";
const DOCKERFILE: &str = "scripts/container/Dockerfile";

/// Replaces this process with the same command in a container of `image`. The container has access to Docker, the
/// current directory, the runs directory and recoup's environment variables. Returns only on failure.
pub fn replace_process(image: &str, runs: &Path) -> Result<Infallible> {
    let here = env::current_dir()?;
    let found = docker_output(&["image", "ls", "--quiet", image])?;
    // Docker would try to pull a missing image, but only a name of the form `owner/name` can be in a registry.
    if found.as_deref() == Some("") && !image.contains('/') && !build(image)? {
        let message = format!("there is no image {image} on this host");
        let help = format!(
            "build it in a checkout of recoup, or with the URL of its repository instead of the dot: \
             docker build --tag {image} --file {DOCKERFILE} ."
        );
        return Err(CliError::new(Exit::NoCluster, message, help).into());
    }
    // Otherwise Docker would create the directory as root.
    fs::create_dir_all(runs).with_context(|| runs.display().to_string())?;
    let given = path::absolute(runs)?;
    let runs = runs.canonicalize()?;
    // Symbolic links and `..` also work in the container if they are in this directory. Other links do not exist there.
    let target = if given.starts_with(&here) { &runs } else { &given };
    // Rootless Docker has its own socket. Docker Desktop's socket is at the usual path inside its virtual machine.
    let socket =
        docker_host().strip_prefix("unix://").filter(|path| path.starts_with("/run/user/")).unwrap_or(SOCKET);
    let mut docker = Command::new("docker");
    docker.args(["run", "--rm", "--init", "--interactive"]);
    if stdin().is_terminal() && stdout().is_terminal() {
        docker.arg("--tty");
    }
    let mut volumes = vec![format!("{socket}:{SOCKET}"), format!("{0}:{0}", here.display())];
    if !target.starts_with(&here) {
        volumes.push(format!("{}:{}", runs.display(), target.display()));
    }
    for volume in &volumes {
        docker.args(["--volume", volume]);
    }
    docker.arg("--workdir").arg(&here);
    let passed =
        |name: &str| name.starts_with("RECOUP_") || ["CI", "KIND_NODE_IMAGE", "NO_COLOR"].contains(&name);
    for (name, _) in env::vars().filter(|(name, _)| passed(name)) {
        docker.args(["--env", &name]);
    }
    docker.arg("--env").arg(format!("{IMAGE_VARIABLE}={image}"));
    docker
        .arg(image)
        .args(env::args_os().skip(1).filter(|word| !word.to_string_lossy().starts_with("--in-container")));
    Err(docker.exec()).context("docker")
}

/// Whether the local Docker has the image.
pub fn has_image(image: &str) -> bool {
    matches!(docker_output(&["image", "inspect", "--format={{.Id}}", "--", image]), Ok(Some(_)))
}

/// Builds the image. Returns false if this directory is not a checkout of recoup, or if the build fails.
fn build(image: &str) -> Result<bool> {
    if !Path::new(DOCKERFILE).exists() {
        return Ok(false);
    }
    tell(&format!("building the image {image}, which takes a few minutes"));
    let mut docker = Command::new("docker");
    docker.args(["build", "--tag", image, "--file", DOCKERFILE, "."]);
    // stdout is for the result of the run.
    Ok(docker.stdout(stderr()).status().context("docker")?.success())
}

/// The output of a `docker` command. `None` if it fails: the next call then shows why.
fn docker_output(arguments: &[&str]) -> Result<Option<String>> {
    let output = Command::new("docker").args(arguments).output().context("docker")?;
    let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    Ok(output.status.success().then_some(text))
}
