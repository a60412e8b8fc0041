//! Measures the CPU time of the container runtime that runs the nodes: dockerd, its containerd, and the shims
//! of the nodes' containers. A shim starts a process for each command that recoup runs on a node.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    sync::{Mutex, PoisonError},
};

use crate::proc_stat::TICK_MS;

use crate::subprocess::{arguments, pids};

/// The daemons that serve all containers, by `comm` name (at most 15 characters). Only their own CPU time
/// counts. Their exited children are excluded, because those include unrelated work such as image builds.
const DAEMONS: [&str; 3] = ["dockerd", "containerd", "docker-proxy"];
/// A shim runs one container, whose ID is among its arguments. Its exited children count too: the `runc`
/// processes, and the commands that they started. The commands are also counted for the container, but their
/// few milliseconds are small compared with the cost of `runc`.
const SHIM: &str = "containerd-shim";

/// Adds up the CPU time of the runtime's processes. Processes start and exit, so the sum of their counters is
/// not monotonic. Instead, each process's usage since the last reading is added to a running total.
pub struct RuntimeMeter {
    /// Identifiers of the nodes' containers.
    containers: Vec<String>,
    known: Mutex<LastReading>,
}

#[derive(Default)]
struct LastReading {
    /// The CPU ticks at the last reading, by PID and process start time.
    used: BTreeMap<(u32, u64), u64>,
    /// The running total in milliseconds, or `None` before the first reading.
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

    /// Returns the CPU time in milliseconds since an arbitrary start, so only differences are meaningful.
    /// Returns `None` if the engine is not in the process table. Its usage is then attributed to other
    /// processes.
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
        *known = LastReading { used: now, sum: Some(sum) };
        Some(sum)
    }

    /// Returns the CPU ticks of each of the runtime's processes.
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

/// Parses fields 14 to 17 and 22 of /proc/PID/stat. The command name, in parentheses, may contain any
/// character.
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
        // A runtime inside a node, the shim of an unrelated container, and an unrelated process.
        table.set(12, "containerd", "containerd", "12\t95", [0; 4]);
        table.set(13, "containerd-shim", "containerd-shim-runc-v2 -id 99", "13", [0; 4]);
        table.set(14, "cargo", "cargo build", "14", [0; 4]);
        assert_eq!(meter.read(table.0.path()), Some(0), "earlier usage is not counted");
        table.set(10, "dockerd", "dockerd", "10", [103, 2, 9_000, 0]);
        table.set(11, "containerd-shim", &shim, "11", [10, 0, 107, 0]);
        for pid in [12, 13, 14] {
            let comm = fs::read_to_string(table.0.path().join(format!("{pid}/comm"))).expect("read");
            let numbers = if pid == 12 { "12\t95" } else { "1" };
            table.set(pid, comm.trim(), "containerd-shim-runc-v2 -id 99", numbers, [5_000, 0, 5_000, 0]);
        }
        assert_eq!(meter.read(table.0.path()), Some(120), "5 + 7 hundredths of a second");
        // The counters of a shim disappear when it exits, and a new shim starts with its own.
        fs::remove_dir_all(table.0.path().join("11")).expect("removed");
        table.set(15, "containerd-shim", &shim, "15", [4, 0, 0, 0]);
        assert_eq!(meter.read(table.0.path()), Some(160), "it only grows");
    }
}
