//! Access to the files and commands of the node that the agent runs on.

use std::{
    env, fs,
    io::{self, Write as _},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use recoup_action::time::Span;
use recoup_node::{AGENT, FOLDER, LOCK, NOTED_UNDOS, OWNED};
use serde::{Serialize, de::DeserializeOwned};

use crate::error::{Error, Result, with_path};

/// Returns the path of the agent's binary. If another version of recoup has deleted the file, restores it,
/// because a deadline may run it later.
pub fn agent_binary() -> Result<String> {
    let running = Path::new("/proc/self/exe");
    let path = env::current_exe().map_err(with_path(running))?.display().to_string();
    let Some(path) = path.strip_suffix(" (deleted)") else { return Ok(path) };
    fs::copy(running, path).map_err(with_path(path.as_ref()))?;
    Ok(path.to_owned())
}

/// Returns the Unix time on the node's clock.
pub fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The node's files and commands. Tests replace the root with a temporary directory.
#[derive(Clone, Debug)]
pub struct Node {
    root: PathBuf,
    /// The directory with a test's fake commands, which take precedence over the host's commands.
    test_commands: Option<PathBuf>,
}

impl Node {
    pub fn this() -> Node {
        Node { root: "/".into(), test_commands: None }
    }

    pub fn path(&self, absolute: &str) -> PathBuf {
        self.root.join(absolute.trim_start_matches('/'))
    }

    /// Reads a text file, replacing invalid UTF-8.
    pub fn read_text(&self, absolute: &str) -> Result<String> {
        let path = self.path(absolute);
        let bytes = fs::read(&path).map_err(with_path(&path))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the contents of a file, or `None` if it cannot be read.
    pub fn text(&self, absolute: &str) -> Option<String> {
        self.read_text(absolute).ok()
    }

    /// Reads the state that an operation saved for its undo. Returns `None` if the file does not exist.
    ///
    /// # Errors
    /// Fails if the note cannot be parsed. The caller must keep the file, because the undo is impossible
    /// without it.
    pub fn read_note<T: DeserializeOwned>(&self, absolute: &str) -> Result<Option<T>> {
        let Some(text) = self.text(absolute) else { return Ok(None) };
        serde_json::from_str(&text)
            .map(Some)
            .map_err(|source| Error::IncompatibleNote { path: absolute.to_owned(), source })
    }

    /// Sleeps for `time`, or for at most 20 ms in tests.
    pub fn pause(&self, time: Duration) {
        thread::sleep(if self.test_commands.is_none() { time } else { time.min(Duration::from_millis(20)) });
    }

    /// Polls `is_met` until it returns `true`, at most `intervals` times.
    pub fn wait_until(&self, is_met: impl Fn() -> bool, intervals: u32, interval: Duration) {
        for _ in 0..intervals {
            if is_met() {
                break;
            }
            self.pause(interval);
        }
    }

    /// Builds a command to run on the node.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        if let Some(commands) = &self.test_commands {
            let path = env::var("PATH").unwrap_or_default();
            command.env("PATH", format!("{}:{path}", commands.display())).env("ROOT", &self.root);
        }
        command
    }

    pub fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        self.run_with_input(program, arguments, "")
    }

    /// Runs a command with `input` as its stdin, and returns its stdout.
    pub fn run_with_input(&self, program: &str, arguments: &[&str], input: &str) -> Result<String> {
        let command_line = || -> String { [&[program], arguments].concat().join(" ") };
        let failed = |source: io::Error| Error::Spawn { command: command_line(), source };
        let mut command = self.command(program);
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(failed)?;
        if let Some(mut stdin) = child.stdin.take() {
            // Ignore a broken pipe: a command may succeed without reading all of its input.
            let _ = stdin.write_all(input.as_bytes());
        }
        let output = child.wait_with_output().map_err(failed)?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let text = if output.stderr.is_empty() { &output.stdout } else { &output.stderr };
        Err(Error::Command {
            command: command_line(),
            status: output.status,
            output: String::from_utf8_lossy(text).trim().to_owned(),
        })
    }

    /// Starts another agent process, which outlives the current process.
    pub fn start_agent(&self, arguments: &[&str], stderr: Stdio) -> Result<Child> {
        let program = agent_binary()?;
        let mut command = self.command(&program);
        command.args(arguments).process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr);
        command.spawn().map_err(|source| Error::Spawn { command: program, source })
    }

    /// Formats a Unix time in UTC with the `date` command.
    pub fn format_time(&self, time: Duration, format: &str) -> Result<String> {
        let text = self.run("date", &["-u", "-d", &format!("@{}", time.as_secs()), format])?;
        Ok(text.trim().to_owned())
    }

    /// Returns the host's uptime, which is monotonic and has a resolution of 10 ms.
    pub fn uptime(&self) -> Span {
        let text = self.text("/proc/uptime").unwrap_or_default();
        let seconds = text.split(' ').next().and_then(|seconds| seconds.parse().ok()).unwrap_or_default();
        Span(Duration::try_from_secs_f64(seconds).unwrap_or_default())
    }

    /// Removes the agent's binary from a cluster that recoup did not create, unless the lock holder or a
    /// pending undo still needs it. This also removes the binary after a run that crashed.
    pub fn clean_up(&self) {
        let needed = self.path(OWNED).exists()
            || !list(&self.path(NOTED_UNDOS)).is_empty()
            || fs::File::open(self.path(LOCK)).is_ok_and(|lock| lock.try_lock().is_err());
        if !needed {
            let agents =
                list(&self.path(FOLDER)).into_iter().filter(|path| file_name(path).starts_with(AGENT));
            agents.for_each(|path| drop(fs::remove_file(path)));
        }
    }
}

pub fn to_json(value: &impl Serialize) -> Result<String> {
    serde_json::to_string(value).map_err(|source| Error::Json { source })
}

/// Returns the sorted paths in a directory, or an empty list if it cannot be read.
pub fn list(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

pub fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

pub fn create_folder_of(path: &Path) -> Result<()> {
    let folder = path.parent().unwrap_or(path);
    fs::create_dir_all(folder).map_err(with_path(folder))
}

/// Writes a file atomically, by syncing and renaming a temporary file. Creates the parent directory if
/// needed.
pub fn write(path: &Path, text: &str) -> Result<()> {
    create_folder_of(path)?;
    let new = path.with_added_extension("new");
    let written = fs::File::create(&new).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    written.and_then(|()| fs::rename(&new, path)).map_err(with_path(path))
}

/// Removes a file, and returns whether it existed.
pub fn remove_file(path: &Path) -> Result<bool> {
    match fs::remove_file(path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(with_path(path)(error)),
    }
}

/// Removes a file, and its directory if that becomes empty. Returns whether the file existed.
pub fn remove_with_folder(path: &Path) -> Result<bool> {
    let removed = remove_file(path)?;
    // Fails if the folder is not empty.
    let _ = path.parent().map(fs::remove_dir);
    Ok(removed)
}

#[cfg(test)]
pub mod tests {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    /// A fake node in a temporary directory. It sees only the test's files and processes, so the host is not
    /// affected.
    pub struct FakeNode {
        pub dir: tempfile::TempDir,
        pub node: Node,
    }

    /// A process that is killed on drop.
    pub struct TestProcess(pub Child);

    impl Drop for TestProcess {
        fn drop(&mut self) {
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }

    impl FakeNode {
        pub fn new() -> FakeNode {
            let dir = tempfile::tempdir().unwrap();
            let node = Node { root: dir.path().to_owned(), test_commands: Some(dir.path().join("bin")) };
            let fake = FakeNode { dir, node };
            fake.show("self");
            symlink("/proc/uptime", fake.node.path("/proc/uptime")).unwrap();
            fake
        }

        /// Adds a host process to the fake /proc, without its cgroups and mounts.
        pub fn show(&self, pid: impl std::fmt::Display) {
            let dir = self.node.path(&format!("/proc/{pid}"));
            fs::create_dir_all(&dir).unwrap();
            for name in ["stat", "comm", "cmdline", "environ", "ns"] {
                symlink(format!("/proc/{pid}/{name}"), dir.join(name)).unwrap();
            }
            let program = fs::read_link(format!("/proc/{pid}/exe")).unwrap();
            symlink(program, dir.join("exe")).unwrap();
        }

        /// Starts a sleeping process called `name` on the fake node.
        pub fn start(&self, name: &str) -> TestProcess {
            self.start_in_pod(name, "")
        }

        /// Starts a sleeping process with the environment of the echo pod `pod`.
        pub fn start_in_pod(&self, name: &str, pod: &str) -> TestProcess {
            let child = Command::new(self.sleeper(name)).arg("60").env("POD_NAME", pod).spawn().unwrap();
            self.show(child.id());
            TestProcess(child)
        }

        /// Returns the path of a copy of `sleep` called `name`.
        pub fn sleeper(&self, name: &str) -> PathBuf {
            let program = self.dir.path().join(name);
            if !program.exists() {
                let found = Command::new("sh").args(["-c", "command -v sleep"]).output().unwrap();
                copy(String::from_utf8(found.stdout).unwrap().trim().as_ref(), &program);
            }
            program
        }

        pub fn write(&self, absolute: &str, text: &str) -> PathBuf {
            let path = self.node.path(absolute);
            write(&path, text).unwrap();
            path
        }

        /// Installs a shell script as a fake command.
        ///
        /// `cp` writes the file. If this process wrote it, a child of a concurrent test could inherit the
        /// open file descriptor, and running the script would fail with `ETXTBSY`.
        pub fn command(&self, name: &str, script: &str) {
            let text = self.write("text", &format!("#!/bin/sh\n{script}\n"));
            fs::set_permissions(&text, fs::Permissions::from_mode(0o755)).unwrap();
            copy(&text, &self.node.path(&format!("bin/{name}")));
        }

        /// Returns the calls that the fake commands have logged.
        pub fn calls(&self) -> String {
            self.node.text("calls").unwrap_or_default()
        }
    }

    /// Copies an executable with `cp`. [`FakeNode::command`] explains why.
    pub fn copy(program: &Path, to: &Path) {
        create_folder_of(to).unwrap();
        assert!(Command::new("cp").arg(program).arg(to).status().unwrap().success());
    }

    #[test]
    fn a_file_is_written_atomically_and_removed_with_its_empty_folder() {
        let fake = FakeNode::new();
        let path = fake.write("/run/recoup/x", "one");
        write(&path, "two").unwrap();
        assert_eq!(
            (fs::read_to_string(&path).unwrap(), list(path.parent().unwrap()).len()),
            ("two".into(), 1)
        );
        assert!(remove_with_folder(&path).unwrap() && !remove_with_folder(&path).unwrap());
        assert!(!fake.node.path("/run/recoup").exists());
    }

    #[test]
    fn a_failed_command_is_reported_with_its_output() {
        let fake = FakeNode::new();
        fake.command("greet", "read -r name && echo \"hello $name\" || { echo nobody >&2; exit 7; }");
        assert_eq!(fake.node.run_with_input("greet", &[], "you\n").unwrap(), "hello you\n");
        let error = fake.node.run("greet", &["-x"]).unwrap_err().full_message();
        assert_eq!(error, "`greet -x` failed: nobody (exit status: 7)");
        assert!(fake.node.run("no-such-command", &[]).is_err());
    }

    #[test]
    fn the_agent_leaves_a_cluster_that_recoup_did_not_create_once_nobody_needs_it() {
        let fake = FakeNode::new();
        let is_removed = || {
            let agent = fake.write(&format!("{FOLDER}/{AGENT}1"), "");
            fake.node.clean_up();
            !agent.exists()
        };
        let owned = fake.write(OWNED, "{}");
        assert!(!is_removed(), "the agent stays on recoup's own clusters");
        fs::remove_file(owned).unwrap();
        let lock = fs::File::create(fake.node.path(LOCK)).unwrap();
        lock.lock().unwrap();
        assert!(!is_removed(), "a run holds the lock");
        drop(lock);
        let note = fake.write(&format!("{NOTED_UNDOS}/run-1.json"), "{}");
        assert!(!is_removed(), "a deadline needs the agent");
        fs::remove_file(note).unwrap();
        assert!(is_removed());
        assert!(fake.node.path(LOCK).exists(), "nothing else is removed");
    }
}
