//! The node's disks, identified by device number (`MAJOR:MINOR`).
//!
//! Limits and counters apply to disks, not to partitions. A logical volume, an encrypted device or a RAID
//! array counts as a disk that is stacked on other disks.

use std::{collections::BTreeSet, fs, path::Path};

use crate::node::{Node, list};

fn read(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok().map(|text| text.trim().to_owned())
}

impl Node {
    /// The disks that a process can write to.
    pub fn writable_disks(&self, pid: u32) -> BTreeSet<String> {
        let mounts = self.text(&format!("/proc/{pid}/mountinfo")).unwrap_or_default();
        mounts.lines().filter_map(|line| self.disk_of_mount(line)).collect()
    }

    fn disk_of_mount(&self, mount: &str) -> Option<String> {
        let (mount, file_system) = mount.split_once(" - ")?;
        let mut mount = mount.split(' ').skip(2);
        let number = mount.next()?;
        let options = mount.nth(2)?;
        if options.split(',').next() != Some("rw") {
            return None;
        }
        // Some file systems, such as btrfs, have an anonymous device number. Their mount source is the disk.
        if number.starts_with("0:") {
            return self.parent_disk(&self.number_of(file_system.split(' ').nth(1)?)?);
        }
        self.parent_disk(number)
    }

    /// Returns the device number for a path in /dev. Reads /sys, because a container's /dev may lack the
    /// device.
    fn number_of(&self, source: &str) -> Option<String> {
        let devices = self.path("/sys/class/block");
        let device = match source.strip_prefix("/dev/mapper/") {
            Some(name) => {
                let has_name = |device: &Path| read(&device.join("dm/name")).as_deref() == Some(name);
                list(&devices).into_iter().find(|device| has_name(device))?
            }
            None => devices.join(source.rsplit('/').next()?),
        };
        read(&device.join("dev"))
    }

    /// Returns the parent disk if the device is a partition, and otherwise the device itself.
    fn parent_disk(&self, number: &str) -> Option<String> {
        let block = self.path(&format!("/sys/dev/block/{number}"));
        if block.join("partition").exists() {
            // The path is a link, so `..` is the disk that contains the partition.
            return read(&block.join("../dev"));
        }
        block.exists().then(|| number.to_owned())
    }

    /// Returns a disk and all disks that it is stacked on.
    fn with_disks_below(&self, disk: &str) -> BTreeSet<String> {
        let devices = list(&self.path(&format!("/sys/dev/block/{disk}/slaves")));
        let below = devices.iter().filter_map(|device| self.parent_disk(&read(&device.join("dev"))?));
        below.flat_map(|disk| self.with_disks_below(&disk)).chain([disk.to_owned()]).collect()
    }

    /// Partitions `disks` into stacks. Two disks share a stack if one is stacked on the other.
    pub fn stacks(&self, disks: &BTreeSet<String>) -> Vec<BTreeSet<String>> {
        let mut stacks: Vec<BTreeSet<String>> = Vec::new();
        for disk in disks {
            let mut stack = &self.with_disks_below(disk) & disks;
            let joined: Vec<_> = stacks.extract_if(.., |other| !other.is_disjoint(&stack)).collect();
            stack.extend(joined.into_iter().flatten());
            stacks.push(stack);
        }
        stacks
    }
}

#[cfg(test)]
pub mod tests {
    use std::os::unix::fs::symlink;

    use crate::node::{create_folder_of, tests::FakeNode};

    /// Creates two volumes on an encrypted RAID array of two partitions, and an unrelated disk.
    pub fn install(fake: &FakeNode) {
        let link = |path: &str, device: &str| {
            let path = fake.node.path(path);
            create_folder_of(&path).unwrap();
            symlink(fake.node.path(device), path).unwrap();
        };
        for (path, number, below) in [
            ("sda", "8:0", &[][..]),
            ("sda/sda1", "8:1", &[]),
            ("sdb", "8:16", &[]),
            ("sdb/sdb1", "8:17", &[]),
            ("sdc", "8:32", &[]),
            ("md0", "9:0", &["sda1", "sdb1"]),
            ("dm-0", "253:0", &["md0"]),
            ("dm-1", "253:1", &["dm-0"]),
            ("dm-2", "253:2", &["dm-0"]),
        ] {
            let device = format!("/devices/{path}");
            fake.write(&format!("{device}/dev"), &format!("{number}\n"));
            if path.contains('/') {
                fake.write(&format!("{device}/partition"), "1\n");
            }
            link(&format!("/sys/dev/block/{number}"), &device);
            link(&format!("/sys/class/block/{}", path.rsplit('/').next().unwrap()), &device);
            for name in below {
                link(&format!("{device}/slaves/{name}"), &format!("/sys/class/block/{name}"));
            }
        }
        fake.write("/devices/dm-0/dm/name", "luks-1\n");
        fake.write("/devices/dm-1/dm/name", "vg-root\n");
    }

    fn disks_of(mounts: &str) -> Vec<String> {
        let fake = FakeNode::new();
        install(&fake);
        fake.write("/proc/7/mountinfo", mounts);
        fake.node.writable_disks(7).into_iter().collect()
    }

    #[test]
    fn whole_disks_are_found_behind_writable_mounts() {
        assert_eq!(disks_of("1 0 8:1 / / rw,relatime - ext4 /dev/sda1 rw\n"), ["8:0"]);
        assert_eq!(disks_of("2 0 0:44 / /b rw shared:1 - btrfs /dev/sda1 rw\n"), ["8:0"]);
        let others = "3 0 8:0 / /c ro - ext4 /dev/sda rw\n4 0 0:5 / /proc rw - proc proc rw\n\
                      5 0 9:9 / /gone rw - ext4 /dev/sdz rw\n6 0 0:45 / /d rw - btrfs /dev/mapper/sdc rw\n";
        assert_eq!(disks_of(others), [""; 0]);
    }

    #[test]
    fn the_source_of_btrfs_may_be_a_name_of_the_device_mapper() {
        for source in ["/dev/mapper/vg-root", "/dev/dm-1"] {
            assert_eq!(disks_of(&format!("2 0 0:44 / / rw - btrfs {source} rw\n")), ["253:1"]);
        }
    }

    #[test]
    fn disks_are_in_one_stack_if_a_write_passes_both() {
        let fake = FakeNode::new();
        install(&fake);
        let stacks = |disks: &str| {
            let stacks = fake.node.stacks(&disks.split(' ').map(str::to_owned).collect());
            stacks.into_iter().map(|stack| Vec::from_iter(stack).join(" ")).collect::<Vec<_>>()
        };
        assert_eq!(stacks("253:1 253:2"), ["253:1", "253:2"]);
        assert_eq!(stacks("253:1 253:2 8:0 8:16 8:32"), ["253:1 253:2 8:0 8:16", "8:32"]);
    }
}
