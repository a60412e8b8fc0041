//! The node agent (`harness/node`), which is embedded in this program.

use std::{borrow::Cow, env, fs, sync::OnceLock};

use recoup_node::{AGENT, FOLDER, to_hex};
use ring::digest::{SHA256, digest};

use crate::ClusterError;

/// The program as this build compiled it; empty if that was not possible.
static PROGRAM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/recoup-node"));
/// Names a static Linux build of harness/node to use instead.
const OVERRIDE: &str = "RECOUP_NODE_BIN";

/// The node agent: a static program for Linux, which also delays packets (`hold`) and is the workload (`serve`).
///
/// # Errors
/// [`ClusterError::Missing`] if this build could not compile it.
pub fn program() -> Result<Cow<'static, [u8]>, ClusterError> {
    let program = match env::var(OVERRIDE) {
        Ok(path) if !path.is_empty() => {
            Cow::Owned(fs::read(&path).map_err(|source| ClusterError::File { path, source })?)
        }
        _ => Cow::Borrowed(PROGRAM),
    };
    if program.is_empty() {
        return Err(ClusterError::Missing {
            missing: "this build could not compile the node agent for Linux".to_owned(),
            remedy: format!(
                "`rustup target add {arch}-unknown-linux-musl` and build again, or let {OVERRIDE} name a static Linux \
                 build of harness/node",
                arch = env::consts::ARCH
            ),
        });
    }
    Ok(program)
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
