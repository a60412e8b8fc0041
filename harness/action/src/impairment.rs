//! Packet delays, resource limits and a full etcd, as data, with their effect as measured on the node.

use std::fmt;

#[cfg(feature = "schema")]
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    quantity::{Bitrate, Bytes, Millicores, Percent},
    time::Span,
};

/// Delays or loses packets between a node and others, in one direction: netem those that leave the node, NFQUEUE those that
/// arrive. So a round trip takes longer by the delay once.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SlowRule {
    /// Identifies the rule: it is part of the comments of packet filter rules.
    pub tag: String,
    /// Addresses of the other party; empty means all but the node itself and its own pods.
    pub peers: Vec<String>,
    /// TCP ports, on either side; empty means all packets.
    pub ports: Vec<u16>,
    /// Delay of every packet.
    pub delay: Span,
    /// Uniform variation of the delay, in both directions.
    pub jitter: Span,
    /// Share of the packets that is lost.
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
    /// The node agent, which gets them from the packet filter (`NFQUEUE`).
    Nfqueue,
}

impl DelayMethod {
    /// Its name in records.
    pub fn name(self) -> &'static str {
        match self {
            DelayMethod::Netem => "netem",
            DelayMethod::Nfqueue => "nfqueue",
        }
    }
}

/// The effect of a [`SlowRule`] so far: delayed packets, those lost on purpose, those that passed without a delay because too many
/// were waiting, and the real delay (zero if it is not measured).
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

/// Limits for a component's processes. What is left out is not limited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limit {
    /// CPU time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Millicores>,
    /// Reads per second from each disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_iops: Option<u32>,
    /// Writes per second to each disk. A write-ahead log waits for these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_iops: Option<u32>,
    /// Bytes per second read from each disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_bytes: Option<Bytes>,
    /// Bytes per second written to each disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_bytes: Option<Bytes>,
    /// Memory. The kernel kills a process that needs more.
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

/// A limit and its effect, as found in a component's control group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "counters of the kernel")]
pub struct Limited {
    /// Path of the control group.
    pub cgroup: String,
    /// Every process of the component is in that group, and the group has the wanted settings.
    pub in_force: bool,
    /// Periods of the CPU quota in which the group ran, and those of them in which it was throttled.
    pub periods: u64,
    pub throttled: u64,
    pub throttled_for: Span,
    /// Of the limited disks. What passes several of them, such as a volume and the disk below it, counts once.
    pub reads: u64,
    pub writes: u64,
    pub read_bytes: u64,
    pub write_bytes: u64,
    /// Number of disks on which I/O is limited.
    pub disks: u32,
    /// Total time for which reads and writes waited; none if the kernel does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub io_wait: Option<Span>,
    /// The most memory that a process of the component has had resident, in bytes, if memory is limited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_memory: Option<u64>,
}

impl fmt::Display for Limited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let force = if self.in_force { "in force" } else { "not in force" };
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
            write!(f, ", at most {} resident", crate::figure::bytes(peak))?;
        }
        match self.io_wait {
            Some(wait) => write!(f, ", which waited for {wait}"),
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
    /// Bytes of it in use; defragmentation frees the rest.
    pub in_use: u64,
    /// Quota in bytes: the member's flag, or etcd's default of 2 GiB.
    pub quota: u64,
    /// Raised alarms of all members, as in `NOSPACE`.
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
