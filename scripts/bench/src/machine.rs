//! The host details that are reported with each measurement.

use std::fs;

use serde::Serialize;

/// The host, and how busy it was before the measurement.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HostInfo {
    /// Kernel release.
    pub kernel: String,
    /// Logical processors.
    pub cores: u32,
    /// Processor model, if the kernel reports it.
    pub model: String,
    /// The 1-minute load average before the measurement.
    pub load: f64,
}

impl HostInfo {
    /// Reads the current values.
    pub fn read() -> HostInfo {
        let text = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let model = text("/proc/cpuinfo")
            .lines()
            .find_map(|line| line.strip_prefix("model name"))
            .map(|rest| rest.trim_start_matches([' ', '\t', ':']).to_owned());
        HostInfo {
            kernel: text("/proc/sys/kernel/osrelease").trim().to_owned(),
            cores: cores(),
            model: model.unwrap_or_else(|| "unknown".into()),
            load: text("/proc/loadavg")
                .split(' ')
                .next()
                .and_then(|load| load.parse().ok())
                .unwrap_or(f64::NAN),
        }
    }

    /// A one-line description.
    pub fn describe(&self) -> String {
        let HostInfo { kernel, cores, model, load } = self;
        format!("Linux {kernel}, {cores} cores ({model}), load average {load} before")
    }
}

/// Logical processors that this process may use.
pub fn cores() -> u32 {
    std::thread::available_parallelism().map_or(1, |count| u32::try_from(count.get()).unwrap_or(u32::MAX))
}
