//! The limits within which files of others are read. `docs/reference/fields.md` lists them from [`all`].

use crate::{
    figure,
    quantity::{Bytes, Frequency},
    time::Span,
};

/// Bytes of a suite, acceptance or budgets file. The largest built-in one has about 4 KiB.
pub const FILE_BYTES: u64 = 1 << 20;
/// Bytes of a file of manifests, or of what a program renders. Some operators have 4 MiB of definitions.
pub const MANIFEST_BYTES: u64 = 16 << 20;
/// Lists and mappings inside each other.
pub const NESTING: usize = 64;
/// Keys and values of a YAML file, each alias counted as what it stands for.
pub const VALUES: usize = 100_000;
/// Bytes of all keys and values of a YAML file, each alias counted as what it stands for.
pub const EXPANDED_BYTES: u64 = 16 << 20;
/// Bytes of one text in a suite.
pub const TEXT_BYTES: u64 = 16 << 10;
/// Documents of a file, and variants of all experiments in it.
pub const EXPERIMENTS: usize = 1_000;
/// Steps of a variant.
pub const STEPS: usize = 1_000;
/// Entries of every other list in a suite.
pub const ENTRIES: usize = 100;
/// Every duration in a suite, and all pauses of a variant together.
pub const DURATION: Span = Span::seconds(7 * 24 * 3600);
/// The shortest period of a probe: the resolution of tokio's timers.
pub const PERIOD: Span = Span::millis(1);
/// `replicas` of the workload.
pub const REPLICAS: u64 = 10_000;
/// Every other number of things in a suite.
pub const COUNT: u64 = 100_000;
/// Requests per second of a load.
pub const RATE: Frequency = Frequency(100_000_000);
/// `size` of a load's objects. API servers take 3 MiB.
pub const OBJECT: Bytes = Bytes(16 << 20);
/// `repeats` of an acceptance file.
pub const REPEATS: u32 = 10_000;
/// Bytes of a record's line. The longest one of all built-in experiments has about 230 KiB.
pub const RECORD_LINE_BYTES: u64 = 64 << 20;
/// Bytes of a record after decompression. A run of all built-in experiments writes less than 100 MiB.
pub const RECORD_BYTES: u64 = 16 << 30;
/// Requests of a load in one second of a record. Their sums must not overflow.
pub const RECORD_REQUESTS: u64 = 1_000_000_000;
/// Problems that are listed for one file.
pub const PROBLEMS: usize = 100;

/// Every limit for people: what it applies to, and its value.
pub fn all() -> Vec<(&'static str, String)> {
    vec![
        ("size of a suite, acceptance or budgets file", figure::bytes(FILE_BYTES)),
        ("size of a file of manifests", figure::bytes(MANIFEST_BYTES)),
        ("lists and mappings inside each other", NESTING.to_string()),
        ("keys and values of a file or of one manifest, with aliases written out", VALUES.to_string()),
        ("their size, with aliases written out", figure::bytes(EXPANDED_BYTES)),
        (
            "documents of a file, except a file of manifests; variants of all its experiments",
            EXPERIMENTS.to_string(),
        ),
        ("steps of a variant", STEPS.to_string()),
        ("entries of any other list in a suite", ENTRIES.to_string()),
        ("one text in a suite", figure::bytes(TEXT_BYTES)),
        ("a duration; all pauses (`wait`, `every`) of a variant together", days(DURATION)),
        ("`period` of a probe, at least", PERIOD.to_string()),
        ("`replicas`", REPLICAS.to_string()),
        ("`count`, `times`, `parts`, `endpoints`, `connections`, `steps` of a ramp", COUNT.to_string()),
        ("a rate of requests", RATE.to_string()),
        ("`size` of a load's objects", OBJECT.to_string()),
        ("`repeats` of an acceptance file", REPEATS.to_string()),
        ("a line of a record", figure::bytes(RECORD_LINE_BYTES)),
        ("a record after decompression; found out when that much was read", figure::bytes(RECORD_BYTES)),
        ("requests of a load in one second of a record", RECORD_REQUESTS.to_string()),
        ("problems that are listed for one file", PROBLEMS.to_string()),
    ]
}

/// A limit of whole days, as in `7 days`.
pub(crate) fn days(limit: Span) -> String {
    figure::count(usize::try_from(limit.0.as_secs() / (24 * 3600)).unwrap_or(usize::MAX), "day")
}
