//! Finds, reads and changes the cgroup that limits a component.
//!
//! The cgroup version is detected per controller, because a host can mount v1 and v2 at the same time. See
//! <https://man7.org/linux/man-pages/man7/cgroups.7.html>.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::{
    error::{Error, Result},
    node::{Node, file_name, list},
};

/// A cgroup in the hierarchy of one controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cgroup {
    /// The cgroup version: 1 or 2.
    pub version: u8,
    pub path: PathBuf,
}

/// A cgroup setting that a limit changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Setting {
    /// The CPU limit as `QUOTA PERIOD`, in microseconds. An unlimited quota is `-1` in v1 and `max` in v2.
    Quota,
    /// A read or write limit for one disk. Unlimited is `0` in v1 and `max` in v2.
    Disk {
        /// The key in v2's `io.max`: `rbps`, `wbps`, `riops` or `wiops`.
        limit: String,
        /// `MAJOR:MINOR`.
        disk: String,
    },
    /// Whether v2's `io` controller is enabled for child cgroups: `+io` or `-io`.
    IoController,
    /// The memory limit in bytes. Unlimited is nearly 2^63 in v1 and `max` in v2.
    Memory,
}

/// Returns the v1 file for the limit that v2 calls `rbps`, `wbps`, `riops` or `wiops`.
fn throttle_file(limit: &str) -> String {
    let (direction, unit) = limit.split_at(1);
    format!("blkio.throttle.{}_{unit}_device", if direction == "r" { "read" } else { "write" })
}

impl Cgroup {
    fn read_file(&self, name: &str) -> io::Result<String> {
        fs::read_to_string(self.path.join(name)).map(|text| text.trim_end().to_owned())
    }

    fn write_file(&self, name: &str, text: &str) -> io::Result<()> {
        fs::write(self.path.join(name), format!("{text}\n"))
    }

    fn memory_file(&self) -> &'static str {
        if self.version == 1 { "memory.limit_in_bytes" } else { "memory.max" }
    }

    pub fn get(&self, setting: &Setting) -> io::Result<String> {
        let values_of = |text: &str, disk: &str| {
            let mut lines = text.lines().filter_map(|line| line.split_once(' '));
            lines.find(|(name, _)| *name == disk).map(|(_, values)| values.to_owned())
        };
        match (setting, self.version) {
            (Setting::Quota, 1) => Ok(format!(
                "{} {}",
                self.read_file("cpu.cfs_quota_us")?,
                self.read_file("cpu.cfs_period_us")?
            )),
            (Setting::Quota, _) => self.read_file("cpu.max"),
            (Setting::Memory, _) => self.read_file(self.memory_file()),
            (Setting::Disk { limit, disk }, 1) => {
                Ok(values_of(&self.read_file(&throttle_file(limit))?, disk).unwrap_or_else(|| "0".to_owned()))
            }
            (Setting::Disk { limit, disk }, _) => {
                let limits = match self.read_file("io.max") {
                    // The `io` controller is not enabled for this cgroup yet.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
                    other => other?,
                };
                let values = values_of(&limits, disk).unwrap_or_default();
                let value = values.split(' ').find_map(|pair| pair.strip_prefix(limit)?.strip_prefix('='));
                Ok(value.unwrap_or("max").to_owned())
            }
            (Setting::IoController, _) => {
                let controllers = self.read_file("cgroup.subtree_control").unwrap_or_default();
                let has_io = controllers.split_whitespace().any(|name| name == "io");
                Ok(if has_io { "+io" } else { "-io" }.to_owned())
            }
        }
    }

    /// Changes a setting to a value in the form that [`Cgroup::get`] returns.
    pub fn set(&self, setting: &Setting, value: &str) -> io::Result<()> {
        match (setting, self.version) {
            (Setting::Quota, 1) => {
                let (quota, period) = value.split_once(' ').unwrap_or((value, "100000"));
                // Remove the quota first, so that the old quota never applies with the new period.
                self.write_file("cpu.cfs_quota_us", "-1")?;
                self.write_file("cpu.cfs_period_us", period)?;
                if quota == "-1" { Ok(()) } else { self.write_file("cpu.cfs_quota_us", quota) }
            }
            (Setting::Quota, _) => self.write_file("cpu.max", value),
            (Setting::Memory, _) => self.write_file(self.memory_file(), value),
            (Setting::Disk { limit, disk }, 1) => {
                self.write_file(&throttle_file(limit), &format!("{disk} {value}"))
            }
            (Setting::Disk { limit, disk }, _) => {
                self.write_file("io.max", &format!("{disk} {limit}={value}"))
            }
            (Setting::IoController, _) => self.write_file("cgroup.subtree_control", value),
        }
    }

    /// Returns one line for each of the cgroup's disk limits.
    pub fn disk_limits(&self) -> BTreeSet<String> {
        let limits = |file: PathBuf, prefix: &str| {
            let text = fs::read_to_string(file).unwrap_or_default();
            text.lines().map(|line| format!("{prefix}{line}")).collect::<Vec<_>>()
        };
        if self.version != 1 {
            return limits(self.path.join("io.max"), "").into_iter().collect();
        }
        let files = self.with_descendants().into_iter().flat_map(|path| list(&path));
        let named = files.map(|file| (file_name(&file), file));
        let throttles =
            named.filter(|(name, _)| name.starts_with("blkio.throttle.") && name.ends_with("_device"));
        throttles.flat_map(|(name, file)| limits(file, &format!("{name}:"))).collect()
    }

    /// Returns the directories of the cgroup and its descendants, parents first.
    pub fn with_descendants(&self) -> Vec<PathBuf> {
        let mut all = vec![self.path.clone()];
        let mut next = 0;
        while let Some(path) = all.get(next) {
            let below = list(path);
            all.extend(below.into_iter().filter(|path| path.is_dir() && !path.is_symlink()));
            next += 1;
        }
        all
    }

    pub fn cpu_counter(&self, name: &str) -> Option<u64> {
        let text = self.read_file("cpu.stat").ok()?;
        text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok())
    }

    /// The number of reads and of writes, and the bytes read and written, of one disk (`MAJOR:MINOR`).
    pub fn disk_use(&self, disk: &str) -> [u64; 4] {
        let read = |file: &str, name: &str| -> Option<u64> {
            let text = self.read_file(file).ok()?;
            // The format is `8:0 Read 12` in v1 and `8:0 rbytes=12 wbytes=0 ...` in v2. Some kernels omit the
            // newline after a disk without counters, for example `7:1 8:0 rbytes=12`.
            text.lines().find_map(|line| {
                let words = line.split([' ', '=']).skip_while(|word| *word != disk).skip(1);
                words
                    .take_while(|word| !word.contains(':'))
                    .skip_while(|word| *word != name)
                    .nth(1)?
                    .parse()
                    .ok()
            })
        };
        let counters = if self.version == 1 {
            let count = "blkio.throttle.io_serviced";
            let bytes = "blkio.throttle.io_service_bytes";
            [read(count, "Read"), read(count, "Write"), read(bytes, "Read"), read(bytes, "Write")]
        } else {
            ["rios", "wios", "rbytes", "wbytes"].map(|name| read("io.stat", name))
        };
        counters.map(Option::unwrap_or_default)
    }

    /// Returns how long any process in the cgroup waited for I/O, in microseconds, or `None` if the kernel
    /// does not report pressure stall information.
    pub fn disk_wait(&self) -> Option<u64> {
        let text = self.read_file("io.pressure").ok()?;
        let some = text.lines().find(|line| line.starts_with("some "))?;
        some.rsplit_once("total=")?.1.parse().ok()
    }
}

/// Finds a process's cgroup from its /proc/PID/cgroup and the agent's mountinfo. Returns `None` if the cgroup
/// is not mounted.
///
/// `controller` is the v1 name. A controller without a v1 hierarchy belongs to v2. If the node sees only a
/// subtree of the host's hierarchy, the root of the mount is stripped from the path.
fn find(controller: &str, cgroup: &str, mounts: &str) -> Option<Cgroup> {
    let has_controller = |list: &str| list.split(',').any(|name| name == controller);
    let mut first = None;
    let mut unified = None;
    for line in cgroup.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        match (parts.next()?, parts.next()?) {
            ("", path) => unified = Some(path),
            (names, path) if has_controller(names) => first = Some(path),
            _ => {}
        }
    }
    let (version, path, kind) = match first {
        Some(path) => (1, path, "cgroup"),
        None => (2, unified?, "cgroup2"),
    };
    if path.split('/').any(|part| part == "..") {
        return None;
    }
    mounts.lines().find_map(|line| {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut file_system = file_system.split(' ');
        let matches = file_system.next()? == kind && (version == 2 || has_controller(file_system.nth(1)?));
        let mut mount = mount.split(' ').skip(3);
        let root = mount.next()?;
        let point = mount.next()?;
        let below = if root == "/" { path } else { path.strip_prefix(root)? };
        (matches && (below.is_empty() || below.starts_with('/')))
            .then(|| Cgroup { version, path: format!("{point}{}", below.trim_end_matches('/')).into() })
    })
}

/// Returns the nearest ancestor of a process's cgroup that belongs to a pod or a systemd unit. A limit on the
/// pod's cgroup also applies to restarted containers.
fn find_limit_target(own: &Path) -> Option<&Path> {
    own.ancestors().find(|path| {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        name.strip_prefix("pod").is_some_and(|id| !id.is_empty())
            || name.ends_with(".service")
            || (name.ends_with(".slice") && name.contains("-pod"))
    })
}

impl Node {
    /// Returns the cgroup that directly contains a process.
    pub fn own_group(&self, pid: u32, controller: &str) -> Option<Cgroup> {
        let cgroup = self.text(&format!("/proc/{pid}/cgroup"))?;
        let group = find(controller, &cgroup, &self.text("/proc/self/mountinfo")?)?;
        Some(Cgroup { path: self.path(&group.path.to_string_lossy()), ..group })
    }

    /// Returns the cgroup of a process's pod or systemd unit, where limits are set.
    pub fn component_group(&self, pid: u32, controller: &str) -> Result<Cgroup> {
        let own = self.own_group(pid, controller).filter(|own| own.path.is_dir());
        let own = own.ok_or_else(|| Error::CgroupNotMounted { controller: controller.to_owned(), pid })?;
        let limit_target = find_limit_target(&own.path).ok_or_else(|| Error::CgroupWithoutOwner {
            controller: controller.to_owned(),
            pid,
            path: own.path.clone(),
        })?;
        Ok(Cgroup { version: own.version, path: limit_target.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    const V1: &str = "9:blkio:/docker/88fa/kubelet/kubepods/burstable/podd0db/df7b\n\
                      2:cpu,cpuacct:/docker/88fa/kubelet/kubepods/burstable/podd0db/df7b\n\
                      0::/docker/88fa/x\n";
    const V1_MOUNTS: &str = "\
        3484 3472 0:84 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755\n\
        3485 3484 0:28 /docker/88fa /sys/fs/cgroup/unified rw master:9 - cgroup2 cgroup2 rw\n\
        3486 3484 0:29 /docker/88fa /sys/fs/cgroup/cpu,cpuacct rw,nosuid shared:7 master:9 - cgroup cgroup rw,cpu,cpuacct\n\
        3502 3484 0:35 /docker/88fa /sys/fs/cgroup/blkio rw,nosuid - cgroup cgroup rw,blkio\n";
    const V2_MOUNTS: &str = "30 20 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup rw,nsdelegate\n";

    #[test]
    fn a_group_is_found_only_within_the_hierarchy_that_the_node_sees() {
        let sibling = V1.replace("/docker/88fa/", "/docker/88fab/");
        for (controller, cgroup, mounts, expected) in [
            ("cpu", V1, V1_MOUNTS, "1 /sys/fs/cgroup/cpu,cpuacct/kubelet/kubepods/burstable/podd0db/df7b"),
            ("blkio", V1, V1_MOUNTS, "1 /sys/fs/cgroup/blkio/kubelet/kubepods/burstable/podd0db/df7b"),
            // The memory controller is only in v2.
            ("memory", V1, V1_MOUNTS, "2 /sys/fs/cgroup/unified/x"),
            // With v2, kind gives each node a cgroup namespace, so paths start at the mount point.
            ("io", "0::/kubelet.slice/a1.scope\n", V2_MOUNTS, "2 /sys/fs/cgroup/kubelet.slice/a1.scope"),
            ("cpu", "0::/\n", V2_MOUNTS, "2 /sys/fs/cgroup"),
            ("cpu", &sibling, V1_MOUNTS, ""),
            ("cpu", "0::/../other\n", V2_MOUNTS, ""),
        ] {
            let group = find(controller, cgroup, mounts);
            let found = group.map(|group| format!("{} {}", group.version, group.path.display()));
            assert_eq!(found.unwrap_or_default(), expected, "{controller} of {cgroup}");
        }
    }

    #[test]
    fn the_limit_is_set_on_the_group_of_the_pod_or_of_the_unit() {
        let slice = "/c/kubelet-kubepods.slice/kubelet-kubepods-burstable-pod1_2.slice";
        for (own, limit_target) in [
            ("/c/kubelet/kubepods/burstable/pod12/ab", Some("/c/kubelet/kubepods/burstable/pod12")),
            (&format!("{slice}/cri-containerd-ab.scope"), Some(slice)),
            ("/c/system.slice/kubelet.service", Some("/c/system.slice/kubelet.service")),
            // The parent cgroup of all pods.
            ("/c/kubelet/kubepods", None),
        ] {
            assert_eq!(find_limit_target(own.as_ref()), limit_target.map(Path::new));
        }
    }

    #[test]
    fn the_counters_of_one_disk_are_read_in_both_versions() {
        let fake = FakeNode::new();
        let write = |name: &str, text: &str| fake.write(&format!("/group/{name}"), text);
        write(
            "io.stat",
            "8:16 rbytes=300 wbytes=0 rios=10 wios=0\n7:1 8:0 rbytes=30 wbytes=40 rios=1 wios=2\n",
        );
        write("io.pressure", "some avg10=0.00 total=77\nfull avg10=0.00 total=70\n");
        write("blkio.throttle.io_serviced", "8:16 Read 10\n8:0 Read 1\n8:0 Write 2\n8:0 Total 3\nTotal 13\n");
        write("blkio.throttle.io_service_bytes", "8:0 Read 30\n8:0 Write 40\nTotal 70\n");
        let group = |version| Cgroup { version, path: fake.node.path("/group") };
        for version in [1, 2] {
            assert_eq!(["8:0", "7:1"].map(|disk| group(version).disk_use(disk)), [[1, 2, 30, 40], [0; 4]]);
        }
        assert_eq!(group(2).disk_wait(), Some(77));
    }
}
