//! Timers on the host that unpause or start a node at a fault's deadline. A paused or stopped node cannot do
//! that itself.
//!
//! Each deadline has a file and a waiting process, which exits when the file disappears. Removing the file
//! therefore cancels the deadline, and no process has to be found and killed.

use std::{
    fs, io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use recoup_model::action::NodeAction;

use super::agent;
use crate::{
    ClusterError,
    docker::boot::{BOOT_LIMIT, BOOTED},
};

/// A script with the arguments `FILE TOKEN DUE NODE AGENT ACTION VERB BOOTED LIMIT`. At the time DUE, it unpauses or
/// starts the node, and clears the node's note of the pending undo. It exits early if FILE is removed or gets
/// another token. Before it runs a command on a started node, it waits up to LIMIT seconds for a line of BOOTED.
const WAKE: &str = r#"
trap '' HUP INT
while [ "$(date +%s)" -lt "$3" ]; do
    sleep 1
    { read -r token rest < "$1"; } 2> /dev/null && [ "$token" = "$2" ] || exit 0
done
tries=0
while [ $tries -lt 30 ]; do
    docker "$7" "$4" > /dev/null 2>&1
    [ "$(docker inspect --format '{{.State.Running}} {{.State.Paused}}' "$4" 2> /dev/null)" != 'true false' ] || break
    tries=$((tries + 1))
    sleep 1
done
waited=0
while [ "$7" = start ] && [ $tries -lt 30 ] && [ $waited -lt "$9" ]; do
    docker logs --since "$(docker inspect --format '{{.State.StartedAt}}' "$4")" "$4" 2>&1 | grep -qF "$8" && break
    waited=$((waited + 1))
    sleep 1
done
[ $tries -ge 30 ] || docker exec "$4" "$5" act "$6" > /dev/null 2>&1
rm -f -- "$1"
"#;

/// The directory with the deadline files on this host.
#[derive(Clone, Debug)]
pub struct HostDeadlines {
    dir: PathBuf,
}

impl HostDeadlines {
    /// Uses the current user's cache directory. The runtime directory is unsuitable, because it is removed at
    /// logout.
    pub fn of_this_user() -> io::Result<HostDeadlines> {
        let variable =
            |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let cache = variable("XDG_CACHE_HOME").or_else(|| variable("HOME").map(|home| home.join(".cache")));
        let unset = || io::Error::new(io::ErrorKind::NotFound, "neither XDG_CACHE_HOME nor HOME is set");
        Ok(HostDeadlines { dir: cache.ok_or_else(unset)?.join("recoup/deadlines") })
    }

    /// Starts a detached process that runs `docker VERB NODE` after the given time.
    pub fn set(&self, id: &str, after: Duration, node: &str, verb: &str) -> Result<(), ClusterError> {
        let file = self.dir.join(id);
        let failed = |source| ClusterError::File { path: file.display().to_string(), source };
        let clear = serde_json::to_string(&NodeAction::DeadlineClear { id: id.to_owned() });
        let clear = clear.map_err(|error| failed(error.into()))?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let token = format!("{}-{}", now.as_nanos(), std::process::id());
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.dir).map_err(failed)?;
        let new = self.dir.join(format!("{id}.new"));
        fs::write(&new, format!("{token} {node}\n"))
            .and_then(|()| fs::rename(&new, &file))
            .map_err(failed)?;
        // Rounded up to seconds, as `date` has no smaller unit.
        let due = (now + after + Duration::from_nanos(999_999_999)).as_secs().to_string();
        let waiting = tokio::process::Command::new("sh")
            .args(["-c", WAKE, "recoup-wake"])
            .arg(&file)
            .args([token.as_str(), &due, node, agent::path()?, &clear, verb])
            .args([BOOTED.join("\n"), BOOT_LIMIT.as_secs().to_string()])
            // Signals to recoup's process group must not reach the waiting process.
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        waiting.map(drop).map_err(|source| {
            fs::remove_file(&file).ok();
            failed(source)
        })
    }

    /// Cancels a deadline. Returns false if the node has no deadline with this ID.
    pub fn clear(&self, id: &str, node: &str) -> Result<bool, ClusterError> {
        let file = self.dir.join(id);
        if read_node(&file).as_deref() != Some(node) {
            return Ok(false);
        }
        match fs::remove_file(&file) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(source) => Err(ClusterError::File { path: file.display().to_string(), source }),
        }
    }

    pub fn of_node(&self, node: &str) -> Vec<String> {
        let Ok(entries) = fs::read_dir(&self.dir) else { return Vec::new() };
        let of_node = entries.flatten().filter(|entry| read_node(&entry.path()).as_deref() == Some(node));
        of_node.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
    }
}

fn read_node(file: &Path) -> Option<String> {
    fs::read_to_string(file).ok()?.split_whitespace().nth(1).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use recoup_model::remedy::quoted;

    use super::*;

    #[tokio::test]
    async fn a_deadline_on_this_host_is_listed_and_cancelled_for_its_own_node_only() {
        let dir = tempfile::tempdir().expect("a directory");
        let deadlines = HostDeadlines { dir: dir.path().join("deadlines") };
        deadlines.set("run-1", Duration::from_secs(3600), "no-such-node", "unpause").expect("set");
        assert_eq!(deadlines.of_node("no-such-node"), ["run-1"]);
        assert!(deadlines.of_node("no-such-nod").is_empty());
        assert!(!deadlines.clear("run-1", "another").expect("another node's"));
        assert!(deadlines.clear("run-1", "no-such-node").expect("cleared"));
        assert!(!deadlines.clear("run-1", "no-such-node").expect("cleared twice"));
        assert!(deadlines.of_node("no-such-node").is_empty());
    }

    #[test]
    fn the_waiting_process_wakes_the_node_unless_its_deadline_was_replaced() {
        let dir = tempfile::tempdir().expect("a directory");
        let [docker, woken, cleared, file] =
            ["docker", "woken", "cleared", "deadline"].map(|name| dir.path().join(name));
        // A fake that logs its arguments.
        let fake = format!(
            "#!/bin/sh\ncase $1 in\ninspect) [ -e {0} ] && echo true false || echo true true ;;\n\
             unpause) echo \"$2\" > {0} ;;\nexec) echo \"$*\" > {1} ;;\nesac\n",
            quoted(&woken.display().to_string()),
            quoted(&cleared.display().to_string())
        );
        crate::subprocess::write_program(&docker, &fake);
        let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap_or_default());
        let wait = |token: &str, after: u64| {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
            let mut sh = std::process::Command::new("sh");
            sh.args(["-c", WAKE, "t"]).arg(&file).args([token, &(now + after).to_string()]);
            sh.args(["node-1", "/an/agent", "{}", "unpause"]).env("PATH", &path);
            assert!(sh.status().expect("sh runs").success());
        };
        fs::write(&file, "second node-1\n").expect("written");
        wait("first", 3600);
        assert!(!woken.exists() && file.exists(), "a later deadline has taken its place");
        wait("second", 1);
        assert_eq!(fs::read_to_string(&woken).expect("woken"), "node-1\n");
        assert_eq!(fs::read_to_string(&cleared).expect("cleared"), "exec node-1 /an/agent act {}\n");
        assert!(!file.exists());
    }

    #[test]
    fn the_waiting_process_runs_no_command_on_a_booting_node() {
        let dir = tempfile::tempdir().expect("a directory");
        // The node has booted when its log is read for the second time.
        let fake = "#!/bin/sh\ncase $1 in\ninspect) echo true false; exit ;;\n\
                    logs) ! grep -q logs calls || echo 'Reached target Multi-User System.' ;;\nesac\necho $1 >> calls\n";
        crate::subprocess::write_program(&dir.path().join("docker"), fake);
        let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap_or_default());
        let mut sh = std::process::Command::new("sh");
        sh.args(["-c", WAKE, "t", "deadline", "token", "0", "node-1", "/an/agent", "{}", "start"]);
        sh.args([&BOOTED.join("\n"), "9"]).env("PATH", path).current_dir(dir.path());
        assert!(sh.status().expect("sh runs").success());
        assert_eq!(fs::read_to_string(dir.path().join("calls")).expect("calls"), "start\nlogs\nlogs\nexec\n");
    }
}
