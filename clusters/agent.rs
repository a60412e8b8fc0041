//! The node agent (`harness/node`), which is embedded in the recoup binary.
//!
//! `build.rs` compiles it into a static binary. recoup copies it to `/kind/recoup/recoup-node-HASH` on each node, and
//! exchanges JSON with it. On adopted clusters, the agent deletes itself when the lock is free and no undo is
//! pending.
//!
//! The same binary runs in the echo pods. recoup builds their image at run time, so kind needs no registry. For the
//! same reason, the stand-in ingress controller uses the image of kind's load balancer.

use std::{borrow::Cow, env, fs, sync::OnceLock};

use recoup_node::{AGENT, FOLDER, to_hex};
use ring::digest::{SHA256, digest};

use crate::ClusterError;

/// The agent binary that build.rs compiled.
static PROGRAM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/recoup-node"));
/// The binary that runs the agent from ConfigMaps. Empty if build.rs could not compile it.
pub(crate) static LOADER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/recoup-loader"));
/// The environment variable with the path of a static Linux build of harness/node to use instead.
pub(crate) const OVERRIDE: &str = "RECOUP_NODE_BIN";
/// The magic number of a Linux executable.
const ELF: &[u8] = b"\x7fELF";
/// The architectures of Kubernetes nodes, each with its ELF `e_machine` value, its name in images and node
/// labels, and its name in `uname -m`.
const ARCHITECTURES: [(u16, &str, &str); 5] = [
    (62, "amd64", "x86_64"),
    (183, "arm64", "aarch64"),
    (21, "ppc64le", "ppc64le"),
    (22, "s390x", "s390x"),
    (243, "riscv64", "riscv64"),
];

/// Returns the node agent, a static Linux binary. The same binary delays packets (`hold`) and runs in the
/// echo pods (`serve`).
///
/// # Errors
/// Returns [`ClusterError::Missing`] if `RECOUP_NODE_BIN` points to a file that is not a Linux binary.
pub fn program() -> Result<Cow<'static, [u8]>, ClusterError> {
    let program = match env::var(OVERRIDE) {
        Ok(path) if !path.is_empty() => {
            Cow::Owned(fs::read(&path).map_err(|source| ClusterError::File { path, source })?)
        }
        _ => Cow::Borrowed(PROGRAM),
    };
    if !program.starts_with(ELF) {
        return Err(ClusterError::Missing {
            missing: format!("{OVERRIDE} points to a file that is not a Linux binary"),
            remedy: "set it to the recoup-node binary of an unpacked release archive, or unset it".to_owned(),
        });
    }
    Ok(program)
}

/// Returns the architecture of the agent and thus of recoup's image, for example `arm64`. Falls back to the
/// host's architecture if there is no agent.
pub fn architecture() -> &'static str {
    static FOUND: OnceLock<&str> = OnceLock::new();
    FOUND.get_or_init(|| architecture_of(&program().unwrap_or_default()))
}

/// Reads the architecture from a binary's ELF header. Falls back to the host's architecture.
pub(crate) fn architecture_of(program: &[u8]) -> &'static str {
    let number = match program.strip_prefix(ELF).and_then(|header| header.get(..16)) {
        // The header states its own byte order.
        Some(&[_, 2, .., high, low] | &[.., low, high]) => u16::from_be_bytes([high, low]),
        _ => 0,
    };
    let named = ARCHITECTURES.iter().find(|(known, ..)| *known == number);
    let own = ARCHITECTURES.iter().find(|(.., uname_architecture)| *uname_architecture == env::consts::ARCH);
    named.or(own).map_or(env::consts::ARCH, |(_, name, _)| *name)
}

/// Returns the name of an architecture in `uname -m` and in release archives, for example `aarch64` for
/// `arm64`.
pub(crate) fn uname_architecture(architecture: &str) -> &str {
    let found = ARCHITECTURES.iter().find(|(_, name, _)| *name == architecture);
    found.map_or(architecture, |(.., uname_architecture)| *uname_architecture)
}

/// The SHA-256 of these bytes.
pub fn hash(content: &[u8]) -> String {
    to_hex(digest(&SHA256, content).as_ref())
}

/// The agent's path on a node. Its name contains its hash, so that an old version is never mistaken for this one.
pub(crate) fn path() -> Result<&'static str, ClusterError> {
    static PATH: OnceLock<String> = OnceLock::new();
    if let Some(path) = PATH.get() {
        return Ok(path);
    }
    let hash = hash(&program()?);
    Ok(PATH.get_or_init(|| format!("{FOLDER}/{AGENT}{}", &hash[..12])))
}
