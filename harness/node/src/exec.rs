//! Runs commands in containers with `runc exec`, which works without the API server, the kubelet and
//! containerd.

use std::{
    fs,
    io::{self, Read, Write as _},
    process::{Child, Command, Stdio},
    sync::mpsc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use recoup_node::pod_command::{ExecResult, Finished, IDLE, OUTPUT, PodCommand};

use crate::{
    error::{Error, Result, with_operation},
    node::{Node, file_name, list, to_json},
    sys::send_signal,
};

/// runc's state directory for the containers that containerd runs for the kubelet.
const RUNC_ROOT: &str = "/run/containerd/runc/k8s.io";
const POLL: Duration = Duration::from_millis(5);

/// Runs one command per line of stdin, and writes one line with its result. Returns when stdin is closed or
/// idle.
pub fn serve(node: &Node) -> Result<()> {
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || {
        io::stdin().lines().map_while(io::Result::ok).try_for_each(|line| sender.send(line))
    });
    while let Ok(line) = lines.recv_timeout(IDLE) {
        let command = serde_json::from_str(&line).map_err(|source| Error::Json { source })?;
        let ran = run(node, &command).unwrap_or_else(|error| ExecResult::NotStarted(error.to_string()));
        writeln!(io::stdout(), "{}", to_json(&ran)?).map_err(with_operation("write to stdout"))?;
    }
    Ok(())
}

/// Returns the ID of the running container. Uses the kubelet's log symlinks, which it creates even while the
/// API server is down.
fn running(node: &Node, PodCommand { namespace, pod, container, .. }: &PodCommand) -> Option<String> {
    let name = format!("{pod}_{namespace}_{container}");
    list(&node.path("/var/log/containers")).iter().find_map(|link| {
        let link = file_name(link);
        let (_, id) = link.strip_suffix(".log")?.rsplit_once('-').filter(|(of, _)| *of == name)?;
        (!node.find_in_containers(&[id.to_owned()]).is_empty()).then(|| id.to_owned())
    })
}

fn run(node: &Node, command: &PodCommand) -> io::Result<ExecResult> {
    let deadline = Instant::now() + Duration::from_millis(command.millis);
    let Some(id) = running(node, command) else { return Ok(ExecResult::NoContainer) };
    if !node.path(RUNC_ROOT).join(&id).exists() {
        return Ok(ExecResult::Unsupported);
    }
    let pid_file = format!("/run/pod-command-{}.pid", std::process::id());
    let mut runc = Command::new("runc");
    runc.args(["--root", RUNC_ROOT, "exec", "--pid-file", &pid_file, &id]).args(&command.words);
    let ran = supervise(node, runc, &pid_file, deadline);
    fs::remove_file(pid_file).ok();
    ran
}

/// Runs `runc` until it exits or `deadline` passes. `runc` must write the command's PID to `pid_file` once
/// the command has started, and exit with the command's status.
fn supervise(node: &Node, mut runc: Command, pid_file: &str, deadline: Instant) -> io::Result<ExecResult> {
    let mut runc = match runc.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(ExecResult::Unsupported),
        spawned => spawned?,
    };
    let readers = [runc.stdout.take().map(collect), runc.stderr.take().map(collect)];
    let mut started = None;
    let status = loop {
        let status = runc.try_wait()?;
        started = started
            .or_else(|| Some((fs::read_to_string(pid_file).ok()?.trim().parse().ok()?, Instant::now())));
        if status.is_some() || Instant::now() >= deadline {
            break status;
        }
        thread::sleep(POLL);
    };
    let took = started.map(|(_, at)| at.elapsed());
    if status.is_none() {
        kill(node, &mut runc, started.map(|(pid, _)| pid))?;
    }
    let [stdout, stderr] =
        readers.map(|reader| reader.and_then(|reader| reader.join().ok()).unwrap_or_default());
    Ok(match (took, status.map(|status| status.code())) {
        (_, Some(None)) => ExecResult::NotStarted("runc was killed".to_owned()),
        (Some(took), status) => {
            ExecResult::Finished(Finished { status: status.flatten(), stdout, stderr, took })
        }
        (None, None) => ExecResult::NotStarted("runc did not start the command in time".to_owned()),
        (None, Some(_)) => ExecResult::NotStarted(stderr),
    })
}

/// Drains a pipe in a new thread, and keeps the first [`OUTPUT`] bytes.
fn collect(mut pipe: impl Read + Send + 'static) -> JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.by_ref().take(OUTPUT as u64).read_to_end(&mut bytes).ok();
        io::copy(&mut pipe, &mut io::sink()).ok();
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

/// Kills the command, which is a session leader, and all its descendants. Children are killed first so that
/// their parents reap them, because PID 1 of a container often does not.
fn kill(node: &Node, runc: &mut Child, command: Option<u32>) -> io::Result<()> {
    for rounds_left in (0..4).rev() {
        let mut others: Vec<_> =
            node.pids().into_iter().filter_map(|pid| Some((pid, node.stat(pid)?))).collect();
        let mut family: Vec<(u32, u32)> = Vec::new();
        while let Some(at) = others.iter().position(|(_, stat)| {
            stat.parent == runc.id()
                || Some(stat.session) == command
                || family.iter().any(|(pid, _)| *pid == stat.parent)
        }) {
            let (pid, stat) = others.swap_remove(at);
            family.push((pid, stat.parent));
        }
        for (pid, _) in &family {
            if rounds_left == 0 || family.iter().all(|(_, parent)| parent != pid) {
                send_signal(*pid, libc::SIGKILL).ok();
            }
        }
        thread::sleep(POLL * 2);
    }
    runc.kill()?;
    runc.wait().map(drop)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    fn ran(script: &str, seconds: u64) -> ExecResult {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pid").display().to_string();
        let mut sh = Command::new("sh");
        sh.args(["-c", script, &file]);
        supervise(&Node::this(), sh, &file, Instant::now() + Duration::from_secs(seconds)).unwrap()
    }

    #[test]
    fn an_error_of_the_runtime_is_no_exit_status_of_the_command() {
        assert_eq!(ran("printf no >&2; exit 255", 60), ExecResult::NotStarted("no".into()));
        let ExecResult::Finished(ended) = ran("echo $$ > $0; head -c 999999 /dev/zero; exit 255", 60) else {
            panic!()
        };
        assert_eq!((ended.status, ended.stdout.len()), (Some(255), OUTPUT));
    }

    #[test]
    fn a_late_command_is_killed_with_its_children() {
        let script = "echo $$ > $0; (sleep 60 > /dev/null 2>&1 & echo $!; exec > /dev/null 2>&1; wait); true";
        let ExecResult::Finished(ended) = ran(script, 2) else { panic!() };
        assert_eq!((ended.status, Node::this().stat(ended.stdout.trim().parse().unwrap())), (None, None));
    }
}
