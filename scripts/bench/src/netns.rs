//! Two linked network namespaces, with recoup's packet delay program on the receiving side.

use std::{
    fs::File,
    net::Ipv4Addr,
    os::fd::AsFd as _,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use recoup_clusters::agent;
use recoup_model::time::Span;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// The program takes the first free queue from this number on.
const QUEUE: &str = "29000";
/// The program binds its queue at once.
const STARTS: Duration = Duration::from_secs(10);
/// For documentation and tests (RFC 5737).
const HERE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const THERE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);

/// The two namespaces. They are deleted on drop.
pub struct Pair {
    names: [String; 2],
    dir: TempDir,
    /// The address of the far end.
    pub there: Ipv4Addr,
}

/// A handle to a network namespace.
pub struct Namespace(File);

impl Namespace {
    /// Moves this thread into the namespace; its new sockets are created there.
    #[cfg(target_os = "linux")]
    pub fn enter(&self) -> Result<()> {
        use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
        move_into_link_name_space(self.0.as_fd(), Some(LinkNameSpaceType::Network))
            .context("entering a network namespace")
    }

    /// Fails, because only Linux has network namespaces.
    #[cfg(not(target_os = "linux"))]
    pub fn enter(&self) -> Result<()> {
        bail!("{:?} is a network namespace only on Linux", self.0.as_fd())
    }
}

impl Pair {
    /// Creates the namespaces, with a rule that sends packets arriving at the far end to the program's queue.
    pub fn new() -> Result<Pair> {
        let id = std::process::id();
        let dir = tempfile::tempdir().context("a folder")?;
        let pair =
            Pair { names: ["a", "b"].map(|end| format!("recoup-bench-{id}-{end}")), dir, there: THERE };
        install(&pair.program())?;
        let [a, b] = &pair.names;
        let here = format!("{HERE}/24");
        let there = format!("{THERE}/24");
        for line in [
            &["netns", "add", a][..],
            &["netns", "add", b],
            &["link", "add", "near", "netns", a, "type", "veth", "peer", "name", "far", "netns", b],
            &["-n", a, "address", "add", &here, "dev", "near"],
            &["-n", b, "address", "add", &there, "dev", "far"],
            &["-n", a, "link", "set", "near", "up"],
            &["-n", b, "link", "set", "far", "up"],
        ] {
            run(Command::new("ip").args(line))?;
        }
        let rule = ["iptables", "-t", "mangle", "-A", "PREROUTING", "-i", "far", "-j", "NFQUEUE"];
        run(pair.inside(b).args(rule).args(["--queue-num", QUEUE, "--queue-bypass"]))?;
        Ok(pair)
    }

    fn program(&self) -> PathBuf {
        self.dir.path().join("recoup-node")
    }

    fn inside(&self, name: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", name]);
        command
    }

    /// The sending namespace.
    pub fn near(&self) -> Result<Namespace> {
        self.open(0)
    }

    /// The receiving namespace.
    pub fn far(&self) -> Result<Namespace> {
        self.open(1)
    }

    fn open(&self, end: usize) -> Result<Namespace> {
        let path = format!("/var/run/netns/{}", self.names[end]);
        File::open(&path).map(Namespace).with_context(|| path)
    }

    /// Starts delaying the packets that arrive at the far end.
    pub fn delay(&self, delay: Duration, life: Duration) -> Result<Running> {
        let stats = self.dir.path().join("stats");
        // Left over from an earlier run of the program.
        let _ = std::fs::remove_file(&stats);
        let settings = serde_json::json!({
            "rule": {
                "tag": "bench", "peers": [], "ports": [], "delay": Span(delay), "jitter": "0s", "loss": "0%",
                "bandwidth": null,
            },
            "life": Span(life), "seed": 1, "stats": stats,
        });
        let mut command = self.inside(&self.names[1]);
        command.arg(self.program()).args(["delay", &settings.to_string()]);
        let child = command.stdin(Stdio::null()).spawn()?;
        let mut delayer = Running(child);
        let began = Instant::now();
        while !stats.exists() {
            if let Some(status) = delayer.0.try_wait()? {
                bail!("the program ended: {status}");
            }
            if began.elapsed() > STARTS {
                bail!("the program did not begin to delay packets");
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(delayer)
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        for name in &self.names {
            // This fails harmlessly if the namespace was never created.
            let _ = Command::new("ip").args(["netns", "delete", name]).stderr(Stdio::null()).status();
        }
    }
}

/// Writes recoup's node agent to this path.
pub fn install(program: &Path) -> Result<()> {
    std::fs::write(program, agent::program()?)?;
    Ok(std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755))?)
}

fn run(command: &mut Command) -> Result<()> {
    let out = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(out.status.success(), "{command:?}: {}\n{}", out.status, String::from_utf8_lossy(&out.stderr));
    Ok(())
}

/// A running program, which is stopped on drop.
pub struct Running(pub Child);

impl Running {
    /// Sends SIGTERM and waits for the program to exit.
    pub fn end(mut self) -> Result<()> {
        // `ip netns exec` has exec'd the program, so the PID is the same.
        if let Some(pid) = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw) {
            kill_process(pid, Signal::TERM)?;
        }
        let status = self.0.wait()?;
        if status.success() { Ok(()) } else { bail!("the program ended with {status}") }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
