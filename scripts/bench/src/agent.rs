//! The node agent as a process on this host.

use std::{os::unix::fs::PermissionsExt as _, path::Path, process::Child};

use anyhow::Result;
use recoup_clusters::agent;

/// Writes recoup's node agent to this path.
pub fn install(program: &Path) -> Result<()> {
    std::fs::write(program, agent::program()?)?;
    Ok(std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755))?)
}

/// A child process that is killed on drop.
pub struct Running(pub Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
