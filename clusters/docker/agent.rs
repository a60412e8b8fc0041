//! Copies the node agent into containers, and runs it there.

use std::time::Duration;

use serde::de::DeserializeOwned;

use super::{Docker, Stdin, succeeded};
use crate::{
    ClusterError,
    agent::{path, program},
};

/// The exit codes of a command that Docker cannot start. The agent itself never uses them.
pub const NOT_STARTED: [i64; 2] = [126, 127];
/// The maximum number of times that one request copies the agent. Another process may remove it concurrently.
pub const COPIES: usize = 3;
/// A script with the arguments `PATH SIZE` that atomically writes stdin to PATH. It checks the size, because
/// Docker closes stdin early if the caller dies. It removes other agent versions, unless a pending undo may
/// need them.
const COPY: &str = r#"
folder=${1%/*} new=${1%/*}/new-agent.$$
mkdir -p "$folder" || exit 1
cat > "$new" && [ "$(wc -c < "$new")" -eq "$2" ] && chmod 0755 "$new" && mv -f "$new" "$1" || {
    rm -f "$new"
    echo "the agent was not copied completely" >&2
    exit 1
}
[ -n "$(ls -A "$folder/owed" 2> /dev/null)" ] || for old in "$folder"/recoup-node-*; do
    [ "$old" = "$1" ] || rm -f "$old"
done"#;

impl Docker {
    /// Runs the agent on a node and parses its response, within `limit`. The agent's stdin stays open while
    /// the caller waits.
    pub async fn ask_agent<T: DeserializeOwned>(
        &self,
        limit: Duration,
        node: &str,
        arguments: &[&str],
    ) -> Result<T, ClusterError> {
        let argv = [[path()?].as_slice(), arguments].concat();
        let mut copies = 0;
        let output = loop {
            let output = self.exec(node, &argv, Stdin::Open, limit).await?;
            if !NOT_STARTED.contains(&output.status) || copies == COPIES {
                break output;
            }
            self.copy_agent(node).await?;
            copies += 1;
        };
        let output = succeeded(node, &argv, output)?;
        serde_json::from_slice(&output.stdout).map_err(|error| ClusterError::Command {
            command: format!("the node agent's {} command on {node}", arguments[0]),
            status: error.to_string(),
            output: String::from_utf8_lossy(&output.stdout).into_owned(),
        })
    }

    pub async fn copy_agent(&self, node: &str) -> Result<(), ClusterError> {
        let program = program()?.into_owned();
        let size = program.len().to_string();
        let argv = ["sh", "-c", COPY, "recoup", path()?, &size];
        self.run(node, &argv, Stdin::Bytes(program)).await.map(drop)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::{
        fs,
        process::{Command, Stdio},
    };

    use super::*;

    /// Runs this build's agent as a node would.
    #[test]
    fn the_agent_is_copied_atomically_responds_in_json_and_reports_errors_as_text() {
        let built = &*program().unwrap();
        assert!(built.starts_with(b"\x7fELF"), "{} bytes", built.len());
        assert!(path().unwrap().starts_with("/kind/recoup/recoup-node-"));
        let dir = tempfile::tempdir().unwrap();
        let copy = |name: &str, bytes: &[u8]| {
            let to = dir.path().join(name);
            let size = built.len().to_string();
            let mut sh = Command::new("sh");
            let mut sh = sh.args(["-c", COPY, "t"]).arg(&to).arg(size).stdin(Stdio::piped()).spawn().unwrap();
            std::io::Write::write_all(&mut sh.stdin.take().unwrap(), bytes).unwrap();
            assert_eq!(sh.wait().unwrap().success(), bytes.len() == built.len());
            to
        };
        copy("recoup-node-0", &built[..built.len() / 2]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "half an agent is left");
        let old = copy("recoup-node-1", built);
        let program = copy("recoup-node-2", built);
        assert!(!old.exists(), "an older version stays only if an undo is pending");
        fs::create_dir(dir.path().join("owed")).unwrap();
        fs::write(dir.path().join("owed/run-1.json"), "{}").unwrap();
        copy("recoup-node-3", built);
        assert!(program.exists(), "a deadline needs it");

        let act = |action: &str| Command::new(&program).args(["act", action]).output().unwrap();
        let output = act(r#"{"do":"inspect","process":"etcd"}"#);
        assert!(output.status.success(), "{output:?}");
        let response: recoup_node::Response = serde_json::from_slice(&output.stdout).unwrap();
        assert!(response.ended >= response.began && !response.report.changed, "{response:?}");
        let output = act(r#"{"do":"pause"}"#);
        assert_eq!(output.status.code(), Some(1));
        assert_eq!(output.stderr, b"the node agent does not support pausing the node\n");
    }
}
