//! Limits a component's CPU, memory and disk I/O through the cgroup of its pod or systemd unit.
//!
//! Limits apply to the pod's cgroup, so they also cover a restarted container. A limit counts as a fault only if the
//! component was throttled. For stacked block devices, the agent reads only the busiest one, because the kernel
//! counts a write on each layer.

use std::{collections::BTreeSet, time::Duration};

use recoup_action::{
    action::{ActionReport, Capability, Process},
    impairment::{Limit, Limited},
    time::Span,
};
use serde::{Deserialize, Serialize};

use crate::{
    cgroup::{Cgroup, Setting},
    error::{Error, Result, with_path},
    node::{Node, remove_with_folder, to_json, write},
};

/// The microseconds of CPU time per 100 ms period that equal one millicore. See
/// <https://docs.kernel.org/scheduler/sched-bwc.html>.
const QUOTA_PER_MILLICORE: u64 = 100;
/// The controllers' names in cgroup v1.
const CPU: &str = "cpu";
const DISK: &str = "blkio";
const MEMORY: &str = "memory";
/// The largest page size. The kernel rounds a memory limit down to a multiple of the page size.
const PAGE: u64 = 64 << 10;

/// A changed setting, with its values before and after the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Change {
    group: Cgroup,
    setting: Setting,
    before: String,
    #[serde(rename = "wanted")]
    desired: String,
}

/// The file that lists the changes that were made for a component.
fn note(process: Process) -> String {
    format!("/run/recoup/limit-{process}")
}

/// Limits a component, replacing any earlier limit. Saves the previous values before changing them.
pub fn set(node: &Node, process: Process, limit: &Limit) -> Result<ActionReport> {
    let processes = node.find_component(process);
    let first = processes.first().ok_or(Error::NotRunning { process })?;
    clear(node, process)?;
    let changes = plan_changes(node, first.id.pid, limit)?;
    write(&node.path(&note(process)), &to_json(&changes)?)?;
    for Change { group, setting, desired, .. } in &changes {
        if let Err(source) = group.set(setting, desired) {
            clear(node, process)?;
            return Err(Error::LimitRejected { path: group.path.clone(), source });
        }
    }
    Ok(ActionReport { processes, changed: true, ..ActionReport::default() })
}

/// Returns the cgroup changes that a limit requires, in the order to apply them.
fn plan_changes(node: &Node, pid: u32, limit: &Limit) -> Result<Vec<Change>> {
    let mut changes = Vec::new();
    let mut add = |group: &Cgroup, setting: Setting, desired: String| {
        let before = group.get(&setting).map_err(with_path(&group.path))?;
        changes.push(Change { group: group.clone(), setting, before, desired });
        Ok::<_, Error>(())
    };
    if let Some(cores) = limit.cpu {
        let quota = format!("{} 100000", u64::from(cores.0) * QUOTA_PER_MILLICORE);
        add(&node.component_group(pid, CPU)?, Setting::Quota, quota)?;
    }
    if let Some(bytes) = limit.memory {
        add(&node.component_group(pid, MEMORY)?, Setting::Memory, (bytes.0 / PAGE * PAGE).to_string())?;
    }
    let limits = [
        ("rbps", limit.read_bytes.map(|bytes| bytes.0)),
        ("wbps", limit.write_bytes.map(|bytes| bytes.0)),
        ("riops", limit.read_iops.map(u64::from)),
        ("wiops", limit.write_iops.map(u64::from)),
    ];
    if limits.iter().all(|(_, value)| value.is_none()) {
        return Ok(changes);
    }
    let disks = node.writable_disks(pid);
    if disks.is_empty() {
        return Err(Error::NoWritableDisk { pid });
    }
    let limit_target = node.component_group(pid, DISK)?;
    let mut groups = vec![limit_target.clone()];
    if limit_target.version == 1 {
        // In v1, child cgroups do not inherit I/O limits, so limit each one. See
        // <https://docs.kernel.org/admin-guide/cgroup-v1/blkio-controller.html>.
        groups =
            limit_target.with_descendants().into_iter().map(|path| Cgroup { version: 1, path }).collect();
    } else if !limit_target.path.join("io.max").exists() {
        // Enable the `io` controller in every ancestor, starting at the root.
        let parents =
            limit_target.path.ancestors().skip(1).map(|path| Cgroup { version: 2, path: path.to_owned() });
        let lacks_io = |group: &Cgroup| {
            group.path.join("cgroup.subtree_control").exists()
                && group.get(&Setting::IoController).is_ok_and(|value| value == "-io")
        };
        let lacking: Vec<Cgroup> = parents.take_while(lacks_io).collect();
        for group in lacking.iter().rev() {
            add(group, Setting::IoController, "+io".to_owned())?;
        }
    }
    for (limit, value) in limits.into_iter().filter_map(|(limit, value)| Some((limit, value?))) {
        for group in &groups {
            for disk in &disks {
                let setting = Setting::Disk { limit: limit.to_owned(), disk: disk.clone() };
                add(group, setting, value.to_string())?;
            }
        }
    }
    Ok(changes)
}

/// Restores a component's previous limits in reverse order. Does nothing if no limit was set.
pub fn clear(node: &Node, process: Process) -> Result<ActionReport> {
    let mut changed = false;
    let changes: Vec<Change> = node.read_note(&note(process))?.unwrap_or_default();
    for Change { group, setting, before, .. } in changes.iter().rev() {
        // A deleted cgroup has nothing to restore.
        if !group.path.is_dir() || group.get(setting).is_ok_and(|now| now == *before) {
            continue;
        }
        match group.set(setting, before) {
            Err(error) if group.path.is_dir() => return Err(with_path(&group.path)(error)),
            _ => changed = true,
        }
    }
    remove_with_folder(&node.path(&note(process)))?;
    Ok(ActionReport { changed, ..ActionReport::default() })
}

/// Reports the counters of a component's limit. The limit is in force if every setting still has the desired
/// value, and all of the component's processes are in a limited cgroup.
pub fn count(node: &Node, process: Process) -> Result<ActionReport> {
    let processes = node.find_component(process);
    let changes: Option<Vec<Change>> = node.read_note(&note(process))?;
    let limited = changes.map(|changes| Limited {
        // An OOM-killed process may not have restarted yet.
        in_force: (!processes.is_empty() || changes.iter().all(|change| change.setting == Setting::Memory))
            && processes.iter().all(|process| is_limited(node, process.id.pid, &changes))
            && changes
                .iter()
                .all(|change| change.group.get(&change.setting).is_ok_and(|value| value == change.desired)),
        peak_memory: processes
            .iter()
            .filter(|_| changes.iter().any(|change| change.setting == Setting::Memory))
            .filter_map(|process| read_peak(node, process.id.pid))
            .max(),
        ..read_counters(node, &changes)
    });
    Ok(ActionReport { processes, limited, ..ActionReport::default() })
}

/// Returns the peak resident set size of a process, in bytes.
fn read_peak(node: &Node, pid: u32) -> Option<u64> {
    let status = node.text(&format!("/proc/{pid}/status"))?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next())?;
    kib.parse::<u64>().ok().map(|kib| kib << 10)
}

/// Whether the process is in a limited cgroup for every controller that `changes` limits.
fn is_limited(node: &Node, pid: u32, changes: &[Change]) -> bool {
    [CPU, DISK, MEMORY].into_iter().all(|controller| {
        let own = node.own_group(pid, controller);
        let applies = |group: &Cgroup| {
            // In v1, child cgroups do not inherit I/O limits.
            let inherits = controller != DISK || group.version == 2;
            own.as_ref().is_some_and(|own| {
                own == group
                    || (inherits && own.version == group.version && own.path.starts_with(&group.path))
            })
        };
        let uses_controller = |change: &&Change| match change.setting {
            Setting::Quota => controller == CPU,
            Setting::Memory => controller == MEMORY,
            Setting::Disk { .. } => controller == DISK,
            Setting::IoController => false,
        };
        let mut groups = changes.iter().filter(uses_controller).map(|change| &change.group).peekable();
        groups.peek().is_none() || groups.any(applies)
    })
}

fn read_counters(node: &Node, changes: &[Change]) -> Limited {
    let mut limited = Limited::default();
    let mut limit_targets = Vec::new();
    // Sorted by path, so that the pod's cgroup comes before its children.
    let mut groups = BTreeSet::new();
    let mut disks = BTreeSet::new();
    for Change { group, setting, .. } in changes {
        match setting {
            Setting::Quota => {
                limit_targets.push(group.path.display().to_string());
                let counter = |name| group.cpu_counter(name);
                limited.periods = counter("nr_periods").unwrap_or_default();
                limited.throttled = counter("nr_throttled").unwrap_or_default();
                // cgroup v1 reports nanoseconds, and v2 reports microseconds.
                let nanos =
                    counter("throttled_time").or(counter("throttled_usec").map(|micros| micros * 1000));
                limited.throttled_for = Span(Duration::from_nanos(nanos.unwrap_or_default()));
            }
            Setting::Disk { disk, .. } => {
                groups.insert((&group.path, group.version));
                disks.insert(disk.clone());
            }
            Setting::IoController => {}
            Setting::Memory => limit_targets.push(group.path.display().to_string()),
        }
    }
    limit_targets.extend(groups.first().map(|(path, _)| path.display().to_string()));
    limit_targets.dedup();
    limited.cgroup = limit_targets.join(", ");
    limited.disks = u32::try_from(disks.len()).unwrap_or(u32::MAX);
    let stacks = node.stacks(&disks);
    for (path, version) in groups {
        let group = Cgroup { version, path: path.clone() };
        // The kernel counts a write on every disk in a stack. Use the busiest disk, which is the one that
        // gets throttled.
        for stack in &stacks {
            let uses: Vec<[u64; 4]> = stack.iter().map(|disk| group.disk_use(disk)).collect();
            let most = |counter: usize| uses.iter().map(|used| used[counter]).max().unwrap_or_default();
            limited.reads += most(0);
            limited.writes += most(1);
            limited.read_bytes += most(2);
            limited.write_bytes += most(3);
        }
        limited.io_wait = group.disk_wait().map(|micros| Span(Duration::from_micros(micros)));
    }
    limited
}

/// Tests whether the node supports a type of limit, by rewriting a component's current value.
pub fn is_possible(node: &Node, capability: Capability) -> bool {
    let pid_of = |process| node.find_component(process).first().map(|process| process.id.pid);
    let test = |pid| {
        let (controller, setting) = if capability == Capability::CpuLimit {
            (CPU, Setting::Quota)
        } else if capability == Capability::MemoryLimit {
            (MEMORY, Setting::Memory)
        } else {
            let disk = node.writable_disks(pid).pop_first()?;
            (DISK, Setting::Disk { limit: "wiops".to_owned(), disk })
        };
        let group = node.component_group(pid, controller).ok()?;
        // The `io` controller can be enabled later if the root cgroup offers it.
        if controller == DISK && group.version == 2 && !group.path.join("io.max").exists() {
            let offered = node.text("/sys/fs/cgroup/cgroup.controllers").unwrap_or_default();
            return Some(offered.split_whitespace().any(|name| name == "io"));
        }
        Some(group.get(&setting).and_then(|value| group.set(&setting, &value)).is_ok())
    };
    let processes = [Process::Etcd, Process::KubeProxy, Process::Kubelet];
    processes.into_iter().filter_map(pid_of).find_map(test).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use recoup_action::quantity::Millicores;

    use super::*;
    use crate::node::tests::{FakeNode, TestProcess};

    const ETCD: Process = Process::Etcd;

    /// Creates a node with etcd in a pod's cgroup. Also returns the cgroup's CPU and I/O directories.
    fn fake_with_pod(version: u8) -> (FakeNode, TestProcess, [String; 2]) {
        let fake = FakeNode::new();
        let etcd = fake.start("etcd");
        let pid = etcd.0.id();
        let pod = "k/pod1";
        let (cgroup, mounts, dirs) = match version {
            1 => (
                format!("4:cpu:/{pod}/c\n5:blkio:/{pod}/c\n"),
                "2 1 0:9 / /cpu rw - cgroup cgroup rw,cpu\n3 1 0:9 / /io rw - cgroup cgroup rw,blkio\n",
                ["cpu", "io"],
            ),
            _ => (format!("0::/{pod}/c\n"), "2 1 0:9 / /all rw - cgroup2 cgroup2 rw\n", ["all", "all"]),
        };
        fake.write("/proc/self/mountinfo", mounts);
        fake.write(&format!("/proc/{pid}/cgroup"), &cgroup);
        fake.write(&format!("/proc/{pid}/mountinfo"), "1 0 8:0 / / rw - ext4 /dev/sda rw\n");
        fake.write("/sys/dev/block/8:0/dev", "8:0\n");
        let dirs = dirs.map(|dir| format!("/{dir}/{pod}"));
        for dir in &dirs {
            fake.write(&format!("{dir}/c/x"), "");
        }
        (fake, etcd, dirs)
    }

    #[test]
    fn a_snapshot_has_the_quota_of_a_pod_once_however_many_processes_it_has() {
        let (fake, _etcd, [cpu, _]) = fake_with_pod(2);
        fake.write(&format!("{cpu}/cpu.max"), "10000 100000\n");
        let child = fake.start("etcd");
        fake.write(&format!("/proc/{}/cgroup", child.0.id()), "0::/k/pod1/c\n");
        assert_eq!(fake.node.find_component(ETCD).len(), 2);
        let mut snapshot = Vec::new();
        crate::ops::snapshot::add_limits(&fake.node, &mut snapshot);
        assert_eq!(snapshot, ["processor quota of etcd: 10000 100000"]);
    }

    #[test]
    fn a_component_is_limited_in_both_versions_until_the_limit_is_cleared() {
        for version in [1, 2] {
            let (fake, _etcd, [cpu, io]) = fake_with_pod(version);
            let node = &fake.node;
            let (quota_file, unlimited) = if version == 1 {
                fake.write(&format!("{cpu}/cpu.cfs_period_us"), "100000\n");
                for dir in [&io, &format!("{io}/c")] {
                    fake.write(&format!("{dir}/blkio.throttle.write_iops_device"), "");
                }
                (format!("{cpu}/cpu.cfs_quota_us"), "-1\n")
            } else {
                fake.write(&format!("{io}/io.max"), "");
                (format!("{cpu}/cpu.max"), "max 100000\n")
            };
            fake.write(&quota_file, unlimited);
            fake.write(
                &format!("{cpu}/cpu.stat"),
                "nr_periods 31\nnr_throttled 30\nthrottled_usec 4131901\n",
            );
            assert_eq!(count(node, ETCD).unwrap().limited, None, "nothing is limited");
            let limit = Limit { cpu: Some(Millicores(50)), write_iops: Some(20), ..Limit::default() };
            assert_eq!(set(node, ETCD, &limit).unwrap().processes.len(), 1);
            let limited = count(node, ETCD).unwrap().limited.unwrap();
            assert!(limited.in_force, "version {version}: {limited:?}");
            assert_eq!((limited.periods, limited.throttled, limited.disks), (31, 30, 1));
            assert_eq!(limited.throttled_for.0.as_micros(), 4_131_901);
            assert!(node.text(&quota_file).unwrap().starts_with("5000"));
            // Another process overwrites the quota, so the limit is not in force.
            fake.write(&quota_file, "7 100000\n");
            assert!(!count(node, ETCD).unwrap().limited.unwrap().in_force);
            assert!(clear(node, ETCD).unwrap().changed && !clear(node, ETCD).unwrap().changed);
            assert_eq!(node.text(&quota_file).unwrap(), unlimited);
            assert!(!node.path("/run/recoup").exists(), "the note and its folder are removed");
            // A deleted cgroup has nothing to restore.
            set(node, ETCD, &limit).unwrap();
            for dir in [cpu, io] {
                let _ = std::fs::remove_dir_all(node.path(&dir));
            }
            assert!(!clear(node, ETCD).unwrap().changed);
        }
    }

    #[test]
    fn a_write_counts_once_however_many_disks_it_passes() {
        let fake = FakeNode::new();
        crate::disks::tests::install(&fake);
        let stat =
            ["253:1 wios=20", "253:0 wios=20", "9:0 wios=20", "8:0 wios=21", "8:16 wios=20", "8:32 wios=5"];
        fake.write("/pod/io.stat", &stat.join("\n"));
        let writes = |limited: &[&str]| {
            let change = |disk: &&str| Change {
                group: Cgroup { version: 2, path: fake.node.path("/pod") },
                setting: Setting::Disk { limit: "wiops".into(), disk: (*disk).into() },
                before: "max".into(),
                desired: "20".into(),
            };
            read_counters(&fake.node, &limited.iter().map(change).collect::<Vec<_>>()).writes
        };
        assert_eq!(
            [writes(&["253:1"]), writes(&["253:1", "8:0", "8:16"]), writes(&["253:1", "8:32"])],
            [20, 21, 25]
        );
    }

    #[test]
    fn groups_without_the_controller_get_it_from_the_top_down() {
        let (fake, etcd, _) = fake_with_pod(2);
        fake.write("/all/cgroup.subtree_control", "cpu\n");
        fake.write("/all/k/cgroup.subtree_control", "cpu\n");
        let limit = Limit { read_iops: Some(20), ..Limit::default() };
        let changes = plan_changes(&fake.node, etcd.0.id(), &limit).unwrap();
        let groups: Vec<_> = changes.iter().map(|change| change.group.path.clone()).collect();
        assert_eq!(groups, ["/all", "/all/k", "/all/k/pod1"].map(|path| fake.node.path(path)));
        let values: Vec<_> = changes.iter().map(|change| [&*change.before, &*change.desired]).collect();
        assert_eq!(values, [["-io", "+io"], ["-io", "+io"], ["max", "20"]]);
    }

    #[test]
    fn a_note_of_another_version_stays_and_is_an_error() {
        let fake = FakeNode::new();
        let note = fake.write(&note(ETCD), "cpu /group max 100000\n");
        let error = clear(&fake.node, ETCD).unwrap_err().full_message();
        assert!(error.contains("another version of recoup") && note.exists(), "{error}");
    }

    #[test]
    fn a_missing_component_is_rejected() {
        let limit = Limit { cpu: Some(Millicores(50)), ..Limit::default() };
        assert_eq!(
            set(&FakeNode::new().node, ETCD, &limit).unwrap_err().full_message(),
            "etcd is not running on this node"
        );
    }
}
