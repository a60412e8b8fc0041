//! Processor time of the container runtime that runs the nodes: the engine, its containerd, and the shims of the
//! nodes' containers, which start a process for each of recoup's commands on a node.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    sync::{Mutex, PoisonError},
};

/// A kernel counts its processors' time in hundredths of a second (`USER_HZ`).
pub const TICK_MS: u64 = 10;
use crate::subprocess::{arguments, pids};

/// Daemons that serve all containers, by the 15 characters of their names that the kernel keeps. Their own use counts,
/// that of their ended children does not: a build in somebody else's container is one of these.
const DAEMONS: [&str; 3] = ["dockerd", "containerd", "docker-proxy"];
/// A shim runs one container, whose identifier is among its arguments. Its ended children are the `runc` processes that
/// start commands in it, and the commands, which are counted twice: they ran in the container, too. A shell of some
/// milliseconds is little compared with the runtime that starts it.
const SHIM: &str = "containerd-shim";

/// Adds up the CPU time of the runtime's processes. Processes start and end, so the sum of their counters is not
/// monotonic: instead, each one's usage since the last reading is added to a running total.
pub struct RuntimeMeter {
    /// Identifiers of the nodes' containers.
    containers: Vec<String>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// By process and when it was started, in ticks.
    used: BTreeMap<(u32, u64), u64>,
    /// In milliseconds; none before the first reading.
    sum: Option<u64>,
}

/// One line of /proc/PID/stat, times in ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stat {
    own: u64,
    children: u64,
    started: u64,
}

impl RuntimeMeter {
    pub fn new(containers: Vec<String>) -> RuntimeMeter {
        RuntimeMeter { containers, known: Mutex::default() }
    }

    /// Milliseconds since an arbitrary start: only differences are meaningful. None if the engine is not in the process
    /// table; its usage then counts as that of other processes.
    pub fn read(&self, proc: &Path) -> Option<u64> {
        let now = self.processes(proc);
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if now.is_empty() && known.used.is_empty() {
            return None;
        }
        let grown: u64 = match known.sum {
            // Usage before the first reading is not counted.
            None => 0,
            Some(_) => now
                .iter()
                .map(|(id, ticks)| ticks.saturating_sub(known.used.get(id).copied().unwrap_or_default()))
                .sum(),
        };
        let sum = known.sum.unwrap_or_default() + grown * TICK_MS;
        *known = Known { used: now, sum: Some(sum) };
        Some(sum)
    }

    /// The runtime's processes with what they have used, in ticks.
    fn processes(&self, proc: &Path) -> BTreeMap<(u32, u64), u64> {
        pids(proc).into_iter().filter_map(|pid| self.process(proc, pid)).collect()
    }

    fn process(&self, proc: &Path, pid: u32) -> Option<((u32, u64), u64)> {
        let file = |name: &str| fs::read_to_string(proc.join(pid.to_string()).join(name)).ok();
        let comm = file("comm")?;
        let shim = comm.trim_end() == SHIM;
        if !shim && !DAEMONS.contains(&comm.trim_end()) {
            return None;
        }
        // A node's own containerd and shims count as the cluster; they are in a nested PID namespace.
        let of_node = !in_this_namespace(&file("status")?);
        let is_ours = |argument: &String| self.containers.iter().any(|id| argument.contains(id));
        if of_node || (shim && !arguments(proc, pid).iter().any(is_ours)) {
            return None;
        }
        let stat = parse_stat(&file("stat")?)?;
        Some(((pid, stat.started), stat.own + if shim { stat.children } else { 0 }))
    }
}

/// Whether the process has a single PID: a container's process has a second one in its own namespace.
fn in_this_namespace(status: &str) -> bool {
    let numbers = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    numbers.is_none_or(|numbers| numbers.split_whitespace().count() == 1)
}

/// Fields 14 to 17 and 22. The program's name, in parentheses, may hold anything.
fn parse_stat(text: &str) -> Option<Stat> {
    let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
    let number = |index: usize| fields.get(index)?.parse::<u64>().ok();
    Some(Stat { own: number(11)? + number(12)?, children: number(13)? + number(14)?, started: number(19)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTAINER: &str = "4f2d0c0ffee";

    fn line(name: &str, [user, system, of_children, in_system]: [u64; 4], started: u64) -> String {
        format!(
            "7 ({name}) S 1 7 7 0 -1 4194560 900 0 0 0 {user} {system} {of_children} {in_system} 20 0 9 0 {started} 1 2"
        )
    }

    struct Table(tempfile::TempDir);

    impl Table {
        fn new() -> Table {
            Table(tempfile::tempdir().expect("a directory"))
        }

        fn set(&self, pid: u32, comm: &str, args: &str, numbers: &str, times: [u64; 4]) {
            let dir = self.0.path().join(pid.to_string());
            fs::create_dir_all(&dir).expect("made");
            let write = |name: &str, text: String| fs::write(dir.join(name), text).expect("written");
            write("comm", format!("{comm}\n"));
            write("cmdline", args.replace(' ', "\0"));
            write("status", format!("Name:\t{comm}\nNSpid:\t{numbers}\n"));
            write("stat", line(comm, times, u64::from(pid) * 100));
        }
    }

    #[test]
    fn cpu_time_of_children_is_parsed_even_if_the_program_name_looks_like_fields() {
        let text = line("containerd) S 1 (x", [120, 30, 400, 50], 69_308);
        assert_eq!(parse_stat(&text), Some(Stat { own: 150, children: 450, started: 69_308 }));
        assert_eq!(parse_stat("7 (short) S 1 2"), None);
    }

    #[test]
    fn only_the_runtime_that_runs_the_nodes_is_counted() {
        let table = Table::new();
        let shim = format!("/usr/bin/containerd-shim-runc-v2 -namespace moby -id {CONTAINER}aa -address x");
        let meter = RuntimeMeter::new(vec![format!("{CONTAINER}aa"), format!("{CONTAINER}bb")]);
        assert_eq!(meter.read(table.0.path()), None, "there is no engine");
        table.set(10, "dockerd", "dockerd", "10", [100, 0, 7_000, 0]);
        table.set(11, "containerd-shim", &shim, "11", [10, 0, 100, 0]);
        // Within a node, of somebody else's container, and no runtime at all.
        table.set(12, "containerd", "containerd", "12\t95", [0; 4]);
        table.set(13, "containerd-shim", "containerd-shim-runc-v2 -id 99", "13", [0; 4]);
        table.set(14, "cargo", "cargo build", "14", [0; 4]);
        assert_eq!(meter.read(table.0.path()), Some(0), "what was before is of no interest");
        table.set(10, "dockerd", "dockerd", "10", [103, 2, 9_000, 0]);
        table.set(11, "containerd-shim", &shim, "11", [10, 0, 107, 0]);
        for pid in [12, 13, 14] {
            let comm = fs::read_to_string(table.0.path().join(format!("{pid}/comm"))).expect("read");
            let numbers = if pid == 12 { "12\t95" } else { "1" };
            table.set(pid, comm.trim(), "containerd-shim-runc-v2 -id 99", numbers, [5_000, 0, 5_000, 0]);
        }
        assert_eq!(meter.read(table.0.path()), Some(120), "5 + 7 hundredths of a second");
        // The counters of a shim disappear when it ends, and a new shim starts with its own.
        fs::remove_dir_all(table.0.path().join("11")).expect("removed");
        table.set(15, "containerd-shim", &shim, "15", [4, 0, 0, 0]);
        assert_eq!(meter.read(table.0.path()), Some(160), "it only grows");
    }
}
