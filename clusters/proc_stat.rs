//! Reads the CPU counters of this host.

use std::fs;

use std::sync::LazyLock;

use k8s_openapi::api::core::v1::Node;
use recoup_model::record::processors::Processors;

/// A random ID that Linux chooses at each boot. Containers see the ID of their host, so the ID shows whether
/// the counters include a node.
pub(crate) const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// The unit of CPU times in /proc (USER_HZ), in milliseconds.
pub(crate) const TICK_MS: u64 = 10;

/// Reads the host's CPU counters, with the shares of the cluster and of recoup set to 0. Returns `None` on
/// systems without /proc/stat.
pub fn total() -> Option<Processors> {
    sums(&fs::read_to_string("/proc/stat").ok()?)
}

fn sums(text: &str) -> Option<Processors> {
    let mut lines = text.lines();
    let mut ticks = lines.next()?.strip_prefix("cpu ")?.split_whitespace().map(str::parse::<u64>);
    let mut next = || ticks.next()?.ok().map(|ticks| ticks * TICK_MS);
    let user = next()?;
    let nice = next()?;
    let system = next()?;
    let idle_ms = next()? + next()?;
    let interrupts = next()?;
    let soft = next()?;
    let stolen_ms = next()?;
    let count = lines.take_while(|line| line.starts_with("cpu")).count();
    Some(Processors {
        count: u32::try_from(count).unwrap_or(u32::MAX),
        busy_ms: user + nice + system + interrupts + soft,
        idle_ms,
        stolen_ms,
        ..Processors::default()
    })
}

/// Whether a node has the boot ID of the kernel that runs this process.
pub fn has_own_kernel(node: &Node) -> bool {
    static OWN: LazyLock<Option<String>> = LazyLock::new(|| std::fs::read_to_string(BOOT_ID).ok());
    let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
    info.zip(OWN.as_ref()).is_some_and(|(info, own)| info.boot_id == own.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_counters_are_read() {
        let text = "cpu  100 5 50 1000 20 3 4 9 0 0\ncpu0 50 5 25 500 10 3 4 9 0 0\ncpu1 50 0 25 500 10 0 0 0 0 0\nintr 77\n";
        let requested =
            Processors { count: 2, busy_ms: 1620, idle_ms: 10_200, stolen_ms: 90, ..Processors::default() };
        assert_eq!(sums(text), Some(requested));
        assert_eq!(sums("intr 77\n"), None);
    }
}
