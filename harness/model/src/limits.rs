//! Size limits for the files that recoup reads. The table in `docs/reference/fields.md` is generated from
//! [`all`].

use crate::{
    humanize,
    quantity::{Bytes, Frequency},
    time::Span,
};

/// The maximum size of a suite, acceptance or budgets file. The largest built-in file is about 4 KiB.
pub const FILE_BYTES: u64 = 1 << 20;
/// The maximum size of a manifest file, or of the manifests that a command renders. Some operators have 4 MiB
/// of CRDs.
pub const MANIFEST_BYTES: u64 = 16 << 20;
/// The maximum nesting depth of lists and mappings.
pub const NESTING: usize = 64;
/// The maximum number of keys and values in a YAML file, after aliases are expanded.
pub const VALUES: usize = 100_000;
/// The maximum total size of the keys and values in a YAML file, after aliases are expanded.
pub const EXPANDED_BYTES: u64 = 16 << 20;
/// The maximum size of a string in a suite.
pub const TEXT_BYTES: u64 = 16 << 10;
/// The maximum number of documents in a file, and of variants across all its experiments.
pub const EXPERIMENTS: usize = 1_000;
/// The maximum number of steps in a variant.
pub const STEPS: usize = 1_000;
/// The maximum length of any other list in a suite.
pub const ENTRIES: usize = 100;
/// The maximum for any duration in a suite, and for the sum of a variant's pauses.
pub const DURATION: Span = Span::seconds(7 * 24 * 3600);
/// The shortest period of a probe: the resolution of tokio's timers.
pub const PERIOD: Span = Span::millis(1);
/// The maximum for `workload.replicas`.
pub const REPLICAS: u64 = 10_000;
/// The maximum for any other count in a suite.
pub const COUNT: u64 = 100_000;
/// The maximum request rate of a load.
pub const RATE: Frequency = Frequency(100_000_000);
/// The maximum `size` of a load's objects. By default, API servers accept 3 MiB: see `MaxRequestBodyBytes` in
/// <https://github.com/kubernetes/apiserver/blob/v0.36.0/pkg/server/config.go>.
pub const OBJECT: Bytes = Bytes(16 << 20);
/// The maximum for `repeats` in an acceptance file.
pub const REPEATS: u32 = 10_000;
/// The maximum size of a line in a record. The longest line from the built-in experiments is about 230 KiB.
pub const RECORD_LINE_BYTES: u64 = 64 << 20;
/// The maximum size of a record after decompression. A run of all built-in experiments writes less than 100
/// MiB.
pub const RECORD_BYTES: u64 = 16 << 30;
/// The maximum number of load requests in one second of a record, which keeps their sums from overflowing.
pub const RECORD_REQUESTS: u64 = 1_000_000_000;
/// The maximum number of problems that recoup reports for one file.
pub const PROBLEMS: usize = 100;

/// The description and the formatted value of every limit.
pub fn all() -> Vec<(&'static str, String)> {
    vec![
        ("size of a suite, acceptance or budgets file", humanize::bytes(FILE_BYTES)),
        ("size of a manifest file", humanize::bytes(MANIFEST_BYTES)),
        ("nesting depth of lists and mappings", NESTING.to_string()),
        ("keys and values of a file or of one manifest, with aliases expanded", VALUES.to_string()),
        ("total size of those keys and values, with aliases expanded", humanize::bytes(EXPANDED_BYTES)),
        (
            "documents in a file (except manifest files); variants across all experiments in a file",
            EXPERIMENTS.to_string(),
        ),
        ("steps of a variant", STEPS.to_string()),
        ("entries of any other list in a suite", ENTRIES.to_string()),
        ("size of a string in a suite", humanize::bytes(TEXT_BYTES)),
        ("any duration; the sum of a variant's pauses (`wait`, `every`)", days(DURATION)),
        ("minimum `period` of a probe", PERIOD.to_string()),
        ("`replicas`", REPLICAS.to_string()),
        ("`count`, `times`, `parts`, `endpoints`, `connections`, `steps` of a ramp", COUNT.to_string()),
        ("request rate", RATE.to_string()),
        ("`size` of a load's objects", OBJECT.to_string()),
        ("`repeats` of an acceptance file", REPEATS.to_string()),
        ("size of a line in a record", humanize::bytes(RECORD_LINE_BYTES)),
        ("size of a record after decompression, checked while reading", humanize::bytes(RECORD_BYTES)),
        ("requests of a load in one second of a record", RECORD_REQUESTS.to_string()),
        ("problems reported for one file", PROBLEMS.to_string()),
    ]
}

/// Formats a limit in days, for example `7 days`.
pub(crate) fn days(limit: Span) -> String {
    humanize::count(usize::try_from(limit.0.as_secs() / (24 * 3600)).unwrap_or(usize::MAX), "day")
}
