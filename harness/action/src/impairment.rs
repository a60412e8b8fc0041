//! The settings and measured effects of packet delays, resource limits and a full etcd database.

use std::fmt;

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    quantity::{Bitrate, Bytes, Millicores, Percent},
    time::Span,
};

/// Adds delay or packet loss between a node and its peers.
///
/// A rule applies to one direction: outgoing packets with netem, and incoming packets with NFQUEUE. A delay
/// of 100 ms therefore adds 100 ms to a round trip.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SlowRule {
    /// Identifies the rule: it is part of the comments of packet filter rules.
    pub tag: String,
    /// The peers' IP addresses. An empty list matches everything except the node and its own pods.
    pub peers: Vec<String>,
    /// TCP source or destination ports. An empty list matches all packets.
    pub ports: Vec<u16>,
    /// Delay of every packet.
    pub delay: Span,
    /// The delay varies uniformly by plus or minus this duration.
    pub jitter: Span,
    /// The percentage of packets to drop.
    pub loss: Percent,
    /// Bandwidth limit for the packets that are not lost.
    pub bandwidth: Option<Bitrate>,
}

/// The mechanism that delays packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DelayMethod {
    /// The kernel's queueing discipline.
    Netem,
    /// The node agent, which receives the packets from netfilter's `NFQUEUE` target.
    Nfqueue,
}

impl DelayMethod {
    /// The name of the mechanism in records.
    pub fn name(self) -> &'static str {
        match self {
            DelayMethod::Netem => "netem",
            DelayMethod::Nfqueue => "nfqueue",
        }
    }
}

/// The counters of a [`SlowRule`].
///
/// - `packets`: delayed packets.
/// - `lost`: packets that the rule dropped on purpose.
/// - `overflowed`: packets that passed without delay because the queue was full.
/// - `p50`, `p99`: percentiles of the actual delay, or zero if it is not measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "explained above")]
pub struct Slowed {
    pub packets: u64,
    pub lost: u64,
    pub overflowed: u64,
    pub p50: Span,
    pub p99: Span,
}

/// Resource limits for a component's processes. An omitted resource is not limited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limit {
    /// The CPU limit, for example `50m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Millicores>,
    /// Reads per second from each disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_iops: Option<u32>,
    /// Writes per second to each disk, for example `20`. This slows down a write-ahead log such as etcd's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_iops: Option<u32>,
    /// Bytes per second read from each disk, for example `1Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_bytes: Option<Bytes>,
    /// Bytes per second written to each disk, for example `1Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_bytes: Option<Bytes>,
    /// The memory limit, for example `512Mi`. The kernel OOM-kills a process that exceeds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Bytes>,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            self.cpu.map(|cores| format!("{cores} of CPU time")),
            self.read_iops.map(|reads| format!("{reads} reads per second")),
            self.write_iops.map(|writes| format!("{writes} writes per second")),
            self.read_bytes.map(|bytes| format!("{bytes} read per second")),
            self.write_bytes.map(|bytes| format!("{bytes} written per second")),
            self.memory.map(|bytes| format!("{bytes} of memory")),
        ];
        f.write_str(&parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }
}

/// The state and counters of a limit, read from a component's cgroup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "counters of the kernel")]
pub struct Limited {
    /// The path of the cgroup.
    pub cgroup: String,
    /// Whether all of the component's processes are in the cgroup, and the cgroup has the desired limits.
    pub in_force: bool,
    /// The number of CPU quota periods in which the cgroup ran. `throttled` counts the throttled ones.
    pub periods: u64,
    pub throttled: u64,
    pub throttled_for: Span,
    /// Reads from the limited disks. I/O through stacked devices, such as a volume and its disk, counts once.
    pub reads: u64,
    pub writes: u64,
    pub read_bytes: u64,
    pub write_bytes: u64,
    /// Number of disks on which I/O is limited.
    pub disks: u32,
    /// Total time for which reads and writes waited, or `None` if the kernel does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub io_wait: Option<Span>,
    /// The peak resident memory of any of the component's processes, in bytes. Set only if memory is limited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_memory: Option<u64>,
}

impl fmt::Display for Limited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let force = if self.in_force { "active" } else { "not active" };
        write!(f, "limit {force} in {}", self.cgroup)?;
        if self.periods > 0 {
            let throttled = self.throttled;
            let periods = self.periods;
            write!(f, ", {throttled} of {periods} periods throttled for {}", self.throttled_for)?;
        }
        if self.disks > 0 {
            write!(f, ", {} reads and {} writes on {} disks", self.reads, self.writes, self.disks)?;
        }
        if let Some(peak) = self.peak_memory {
            write!(f, ", at most {} resident", crate::humanize::bytes(peak))?;
        }
        match self.io_wait {
            Some(wait) => write!(f, ", I/O wait {wait}"),
            None => Ok(()),
        }
    }
}

/// Size and quota of an etcd member's database, as reported by the member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EtcdSpace {
    /// Size of the file, in bytes.
    pub size: u64,
    /// The bytes in use. Defragmentation frees the rest of the file.
    pub in_use: u64,
    /// The quota in bytes: `--quota-backend-bytes`, or etcd's default of 2 GiB. See
    /// <https://etcd.io/docs/v3.6/dev-guide/limit/>.
    pub quota: u64,
    /// The active alarms of all members, for example `NOSPACE`.
    pub alarms: Vec<String>,
}

impl fmt::Display for EtcdSpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let alarms = if self.alarms.is_empty() { "none".to_owned() } else { self.alarms.join(", ") };
        write!(
            f,
            "{} bytes of a quota of {}, {} in use, alarms: {alarms}",
            self.size, self.quota, self.in_use
        )
    }
}
