//! Tests of write limits on the block devices and file systems that real hosts use.

use recoup_action::{action::Capability, impairment::Limit, quantity::Bytes};

use crate::fixture::{
    agent::capabilities,
    command::{rates, run, until},
    disks::Disks,
    pod::{GROUP, Pod},
};

const WRITES: Limit = Limit {
    write_iops: Some(20),
    cpu: None,
    read_iops: None,
    read_bytes: None,
    write_bytes: None,
    memory: None,
};

/// Asserts that a limit of 20 writes per second, or the equivalent in bytes, slows a process that writes to
/// `folder`, and that the agent's counters match the limit.
///
/// The judge treats less than 75% of the limit as an idle process, and more than 200% as an ineffective
/// limit.
fn assert_slowed(folder: &str, limit: Limit) {
    let pod = Pod::start(&format!("write {folder}/log"));
    until("the process writes", || pod.writes() > 3);
    let controllers =
        || run(&format!("cat /sys/fs/cgroup/cgroup.subtree_control {GROUP}/cgroup.controllers"));
    let given = controllers();
    assert!(capabilities().contains(&Capability::IoLimit), "the agent finds no disk to limit");
    let [before] = rates(1, || [pod.writes()]);
    let undo = pod.limit(limit);
    undo.assert_pending(&["disk limit of etcd: "]);
    let [slowed, counted] = rates(4, || {
        let limited = pod.limited();
        [pod.writes(), if limit.write_iops.is_some() { limited.writes } else { limited.write_bytes / 4096 }]
    });
    undo.execute();
    let [after] = rates(1, || [pod.writes()]);
    print!("{before:.0} syncs/s, {slowed:.1} with {counted:.1} writes/s counted, {after:.0} after: ");
    assert!(slowed > 0.0 && slowed < 24.0 && before.min(after) > 2.0 * slowed, "the process is not slowed");
    assert!((15.0..28.0).contains(&counted), "the limit is 20 writes per second");
    assert_eq!(controllers(), given);
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn writes_to_a_partition_are_slowed() {
    let mut disks = Disks::new();
    let [partition, _] = disks.partitions.clone();
    assert_slowed(&disks.mount("ext4", &partition), WRITES);
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_write_to_lvm_on_luks_counts_once() {
    let mut disks = Disks::new();
    let [partition, _] = disks.partitions.clone();
    let encrypted = disks.encrypted(&partition);
    let volume = disks.volume(&encrypted);
    assert_slowed(&disks.mount("ext4", &volume), WRITES);
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn the_bytes_written_to_a_volume_on_a_volume_count_once() {
    let mut disks = Disks::new();
    let [partition, _] = disks.partitions.clone();
    let lower = disks.volume(&partition);
    let upper = disks.volume(&lower);
    let limit = Limit { write_bytes: Some(Bytes(20 * 4096)), ..Limit::default() };
    assert_slowed(&disks.mount("ext4", &upper), limit);
}

/// Models a host with /boot next to its logical volumes, where both the volume and the underlying disk are
/// limited.
#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_write_through_two_limited_disks_counts_once() {
    let mut disks = Disks::new();
    let [boot, partition] = disks.partitions.clone();
    disks.mount("ext4", &boot);
    let volume = disks.volume(&partition);
    assert_slowed(&disks.mount("ext4", &volume), WRITES);
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn btrfs_on_a_mapped_device_is_slowed() {
    let mut disks = Disks::new();
    let [partition, _] = disks.partitions.clone();
    let volume = disks.volume(&partition);
    assert_slowed(&disks.mount("btrfs", &volume), WRITES);
}
