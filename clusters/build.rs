//! Compiles the node agent (harness/node) into a static Linux binary, which is embedded in recoup. No image
//! is pulled, and no other build step is needed.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    process::Command,
};

// Only scripts/protoc uses these crates, so cargo would report them as unused.
#[cfg(all(feature = "etcd-client", target_os = "linux", target_arch = "aarch64"))]
use protoc_bin_vendored_linux_aarch_64 as _;
#[cfg(all(feature = "etcd-client", target_os = "linux", target_arch = "x86_64"))]
use protoc_bin_vendored_linux_x86_64 as _;
#[cfg(all(feature = "etcd-client", target_os = "macos", target_arch = "aarch64"))]
use protoc_bin_vendored_macos_aarch_64 as _;
#[cfg(all(feature = "etcd-client", target_os = "macos", target_arch = "x86_64"))]
use protoc_bin_vendored_macos_x86_64 as _;

/// Variables that the nested cargo must not inherit: flags for another target, the locked folders of this build, and the
/// wrappers of clippy and editors, which compile nothing.
const REMOVED_VARIABLES: [&str; 5] =
    ["CARGO_BUILD_TARGET", "CARGO_TARGET_DIR", "RUSTC_WORKSPACE_WRAPPER", "RUSTC_WRAPPER", "RUSTFLAGS"];
const MANIFEST: &str = include_str!("agent.toml");
const ACTION_MANIFEST: &str = "package = { name = 'recoup-action', edition = '2024' }\nfeatures.schema = []\ndependencies.serde.workspace = true\n";
/// The environment variable with the path of a prebuilt agent.
const PREBUILT: &str = "RECOUP_NODE_BIN";

fn main() -> io::Result<()> {
    let out = PathBuf::from(variable("OUT_DIR")?);
    let embedded = out.join("recoup-node");
    // Without a loader, recoup cannot deliver the agent through the API, and asks for an image instead.
    let loader = out.join("recoup-loader");
    fs::write(&loader, [])?;
    if env::var_os("DOCS_RS").is_some() {
        return fs::write(embedded, []);
    }
    // A sibling of the build scripts' output directories, so that `cargo check`, clippy and builds with other
    // features share one agent.
    let workspace =
        out.ancestors().find(|folder| folder.ends_with("build")).unwrap_or(&out).join("recoup-agent");
    write_workspace(&workspace)?;
    // The nodes are containers on the host that runs recoup, so they have the same architecture.
    let arch = variable("CARGO_CFG_TARGET_ARCH")?;
    let host = variable("HOST")?;
    let musl = format!("{arch}-unknown-linux-musl");
    let mut targets: Vec<(&str, &[&str])> = vec![(&musl, &["-Clinker=rust-lld"])];
    if host.contains("-linux-") && host.starts_with(&arch) {
        targets.insert(0, (&host, &[]));
    }
    let mut failures = Vec::new();
    // TLS needs a C compiler for the target. Without one, client pods test only that an API server responds.
    let builds = ["--features=tls", "--no-default-features"]
        .into_iter()
        .flat_map(|features| targets.iter().map(move |(target, flags)| (target, flags, features)));
    for (target, flags, features) in builds {
        match compile(&workspace, "recoup-node", target, flags, features) {
            Ok(program) => {
                match compile(&workspace, "recoup-loader", target, flags, features) {
                    Ok(built) => drop(fs::copy(built, loader)?),
                    Err(failure) => println!("cargo::warning=recoup will need --workload-image: {failure}"),
                }
                return fs::copy(program, embedded).map(drop);
            }
            Err(failure) => failures.push(format!("{target}: {failure}")),
        }
    }
    println!("cargo::rerun-if-env-changed={PREBUILT}");
    if let Ok(program) = fs::read(env::var_os(PREBUILT).unwrap_or_default())
        && program.starts_with(b"\x7fELF")
    {
        return fs::write(embedded, program);
    }
    failures.dedup();
    for failure in failures {
        println!("cargo::error={failure}");
    }
    println!(
        "cargo::error=the node agent could not be compiled for Linux: run `rustup target add {musl}` and build again, or \
         set {PREBUILT} to the absolute path of the recoup-node binary from a release archive"
    );
    Ok(())
}

fn variable(name: &str) -> io::Result<String> {
    env::var(name).map_err(|error| io::Error::other(format!("{name}: {error}")))
}

/// Copies the agent's sources and the nearest Cargo.lock, which belongs to the checkout or to this package.
fn write_workspace(workspace: &Path) -> io::Result<()> {
    for (name, folder) in [("DEP_RECOUP_NODE_SOURCE", "src"), ("DEP_RECOUP_NODE_ACTION_SOURCE", "action/src")]
    {
        let source = variable(name)?;
        println!("cargo::rerun-if-changed={source}");
        mirror(Path::new(&source), &workspace.join(folder))?;
    }
    fs::write(workspace.join("Cargo.toml"), MANIFEST.replace("0.0.0", env!("CARGO_PKG_VERSION")))?;
    fs::write(workspace.join("action/Cargo.toml"), ACTION_MANIFEST)?;
    let package = PathBuf::from(variable("CARGO_MANIFEST_DIR")?);
    if let Some(lock) =
        package.ancestors().map(|folder| folder.join("Cargo.lock")).find(|lock| lock.is_file())
    {
        println!("cargo::rerun-if-changed={}", lock.display());
        fs::write(workspace.join("Cargo.lock"), fs::read(lock)?)?;
    }
    Ok(())
}

/// Makes `to` a copy of `from`. Unchanged files keep their modification times, so that cargo does not
/// rebuild.
fn mirror(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_file() {
        let content = fs::read(from)?;
        return if fs::read(to).is_ok_and(|old| old == content) { Ok(()) } else { fs::write(to, content) };
    }
    if !from.exists() {
        return if to.is_dir() { fs::remove_dir_all(to) } else { fs::remove_file(to) };
    }
    fs::create_dir_all(to)?;
    let entries = fs::read_dir(from)?.chain(fs::read_dir(to)?);
    let names =
        entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<std::collections::BTreeSet<_>>>()?;
    names.iter().try_for_each(|name| mirror(&from.join(name), &to.join(name)))
}

/// Returns the path of the compiled binary, or cargo's first error.
fn compile(
    workspace: &Path,
    binary: &str,
    target: &str,
    flags: &[&str],
    features: &str,
) -> io::Result<PathBuf> {
    let mut flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
    flags.push("-Ctarget-feature=+crt-static".into());
    // The agent's file name on a node contains its hash, which must not depend on local paths.
    flags.extend(env::var("CARGO_HOME").map(|home| format!("--remap-path-prefix={home}=")));
    let to = workspace.join("target");
    let run = |options: &[&str]| {
        // cargo runs in this package's directory, so that it finds the settings of a project with vendored
        // crates.
        let mut cargo = Command::new(variable("CARGO")?);
        for name in REMOVED_VARIABLES {
            cargo.env_remove(name);
        }
        // The agent has its own profile. With `CARGO_PROFILE_RELEASE_STRIP=false`, it would be three times as large.
        for (name, _) in
            env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("CARGO_PROFILE_"))
        {
            cargo.env_remove(name);
        }
        cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")).env("CARGO_BUILD_BUILD_DIR", &to);
        cargo
            .args(["build", "--release", "--color=never", "--bin", binary, "--target", target, features])
            .args(options);
        let output = cargo
            .arg("--target-dir")
            .arg(&to)
            .arg("--manifest-path")
            .arg(workspace.join("Cargo.toml"))
            .output()?;
        if output.status.success() {
            return Ok(to.join(target).join("release").join(binary));
        }
        let text = String::from_utf8_lossy(&output.stderr);
        Err(io::Error::other(text.lines().find(|line| line.starts_with("error")).unwrap_or("cargo failed")))
    };
    // Start offline, because the outer build just fetched the dependencies. That can fail if it fetched other
    // versions, or for another target.
    run(&["--offline"]).or_else(|_| {
        fs::remove_file(workspace.join("Cargo.lock")).ok();
        run(&["--offline"]).or_else(|_| run(&[]))
    })
}
