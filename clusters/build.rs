//! Compiles the node agent (harness/node) into a static Linux program, which becomes part of recoup itself. Nothing is
//! pulled from a registry, and no other build step is needed.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    process::Command,
};

/// Variables that the nested cargo must not inherit: flags for another target, and the wrappers of clippy and editors,
/// which compile nothing.
const REMOVED_VARIABLES: [&str; 6] = [
    "CARGO_BUILD_TARGET",
    "CARGO_ENCODED_RUSTFLAGS",
    "CARGO_TARGET_DIR",
    "RUSTC_WORKSPACE_WRAPPER",
    "RUSTC_WRAPPER",
    "RUSTFLAGS",
];

fn main() -> io::Result<()> {
    let root = PathBuf::from(variable("CARGO_MANIFEST_DIR")?).join("..");
    let out = PathBuf::from(variable("OUT_DIR")?);
    println!("cargo:rerun-if-changed=build.rs");
    for part in ["harness/node", "harness/action", "Cargo.toml", "Cargo.lock"] {
        println!("cargo:rerun-if-changed={}", root.join(part).display());
    }
    // The nodes are containers of this machine, so they have its architecture.
    let arch = variable("CARGO_CFG_TARGET_ARCH")?;
    let host = variable("HOST")?;
    let musl = format!("{arch}-unknown-linux-musl");
    let mut targets: Vec<(&str, &[&str])> = vec![(&musl, &["-Clinker=rust-lld"])];
    if host.contains("-linux-") && host.starts_with(&arch) {
        targets.insert(0, (&host, &[]));
    }
    // Beside the folders of all build scripts, so that checks, lints and builds with other features share one agent.
    let shared = out.ancestors().find(|folder| folder.ends_with("build")).unwrap_or(&out).join("recoup-node");
    let mut failures = Vec::new();
    for (target, flags) in targets {
        match compile(&root, &shared, target, flags) {
            Ok(program) => {
                fs::copy(program, out.join("recoup-node"))?;
                return Ok(());
            }
            Err(failure) => failures.push(format!("{target}: {failure}")),
        }
    }
    // A target that is added later is found by the next build. A file that is missing would cause a new build each time.
    let output = Command::new(variable("RUSTC")?).args(["--print", "sysroot"]).output()?;
    println!("cargo:rerun-if-changed={}/lib/rustlib", String::from_utf8_lossy(&output.stdout).trim());
    // recoup still works on simulated clusters.
    println!(
        "cargo:warning=the node agent could not be compiled for Linux: `rustup target add {musl}` and build again, or \
         set RECOUP_NODE_BIN"
    );
    for failure in failures {
        println!("cargo:warning={failure}");
    }
    fs::write(out.join("recoup-node"), [])
}

fn variable(name: &str) -> io::Result<String> {
    env::var(name).map_err(|error| io::Error::other(format!("{name}: {error}")))
}

/// Returns the path of the compiled agent, or the first error.
fn compile(root: &Path, to: &Path, target: &str, flags: &[&str]) -> Result<PathBuf, String> {
    let mut flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
    flags.push("-Ctarget-feature=+crt-static".into());
    // The agent's file name on a node contains its hash, which must not depend on the source folder.
    let homes = [root.canonicalize().ok(), env::var_os("CARGO_HOME").map(PathBuf::from)];
    flags.extend(homes.iter().flatten().map(|home| format!("--remap-path-prefix={}=", home.display())));
    let run = |offline: bool| {
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        for name in REMOVED_VARIABLES {
            cargo.env_remove(name);
        }
        cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"));
        cargo.args(["build", "--locked", "--package=recoup-node", "--profile=node", "--target", target]);
        cargo.args(offline.then_some("--offline")).arg("--target-dir").arg(to).current_dir(root);
        let output = cargo.output().map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(());
        }
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        Err(text.lines().find(|line| line.starts_with("error")).unwrap_or("cargo failed").to_owned())
    };
    // Its dependencies have just been fetched for this build, though perhaps not for its target.
    run(true).or_else(|_| run(false))?;
    Ok(to.join(target).join("node/recoup-node"))
}
