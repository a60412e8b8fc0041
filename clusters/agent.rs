//! The node agent (`harness/node`), which is embedded in this program.

use std::{borrow::Cow, env, fs, sync::OnceLock};

use recoup_node::{AGENT, FOLDER, to_hex};
use ring::digest::{SHA256, digest};

use crate::ClusterError;

/// The program as this build compiled it.
static PROGRAM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/recoup-node"));
/// Names a static Linux build of harness/node to use instead.
pub(crate) const OVERRIDE: &str = "RECOUP_NODE_BIN";
/// The first bytes of a program for Linux.
const ELF: &[u8] = b"\x7fELF";
/// The architectures of Kubernetes: the number in an ELF header, the name in images and labels, and that of `uname -m`.
const ARCHITECTURES: [(u16, &str, &str); 5] = [
    (62, "amd64", "x86_64"),
    (183, "arm64", "aarch64"),
    (21, "ppc64le", "ppc64le"),
    (22, "s390x", "s390x"),
    (243, "riscv64", "riscv64"),
];

/// The node agent: a static program for Linux, which also delays packets (`hold`) and is the workload (`serve`).
///
/// # Errors
/// [`ClusterError::Missing`] if `RECOUP_NODE_BIN` names something else.
pub fn program() -> Result<Cow<'static, [u8]>, ClusterError> {
    let program = match env::var(OVERRIDE) {
        Ok(path) if !path.is_empty() => {
            Cow::Owned(fs::read(&path).map_err(|source| ClusterError::File { path, source })?)
        }
        _ => Cow::Borrowed(PROGRAM),
    };
    if !program.starts_with(ELF) {
        return Err(ClusterError::Missing {
            missing: format!("{OVERRIDE} names a file that is no program for Linux"),
            remedy: "name the program recoup-node of an unpacked release archive, or unset it".to_owned(),
        });
    }
    Ok(program)
}

/// The architecture that the agent, and so recoup's image, is for, as in `arm64`. Without an agent, this machine's.
pub fn architecture() -> &'static str {
    static FOUND: OnceLock<&str> = OnceLock::new();
    FOUND.get_or_init(|| architecture_of(&program().unwrap_or_default()))
}

/// The architecture in a program's ELF header, or else this machine's.
pub(crate) fn architecture_of(program: &[u8]) -> &'static str {
    let number = match program.strip_prefix(ELF).and_then(|header| header.get(..16)) {
        // The header states its own byte order.
        Some(&[_, 2, .., high, low] | &[.., low, high]) => u16::from_be_bytes([high, low]),
        _ => 0,
    };
    let named = ARCHITECTURES.iter().find(|(known, ..)| *known == number);
    let own = ARCHITECTURES.iter().find(|(.., machine)| *machine == env::consts::ARCH);
    named.or(own).map_or(env::consts::ARCH, |(_, name, _)| *name)
}

/// What `uname -m` and the files of a release call an architecture.
pub(crate) fn machine(architecture: &str) -> &str {
    let found = ARCHITECTURES.iter().find(|(_, name, _)| *name == architecture);
    found.map_or(architecture, |(.., machine)| *machine)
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
