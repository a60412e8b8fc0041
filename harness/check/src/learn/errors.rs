//! Detects an application that keeps failing without any fault. Its constant requeues would hide a missing
//! retry, so trials would prove little.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use jiff::Timestamp;

use super::requests::Requests;
use crate::{ExperimentRun, LogLine};

/// The message that controller-runtime logs when `Reconcile` returns an error. See `reconcileHandler` in
/// <https://github.com/kubernetes-sigs/controller-runtime/blob/v0.22.4/pkg/internal/controller/controller.go>.
const RECONCILER_ERROR: &str = "Reconciler error";
/// A backoff that doubles from 5 ms reaches this many attempts within 3 s.
const MIN_ERRORS: usize = 10;
const MIN_REJECTIONS: usize = 3;
/// The scheduler and the EndpointSlice controller warn of each simulated pod, which says nothing about the application.
const OF_SIMULATION: [&str; 2] = ["Node recoup-simulated Not Found", "recoup simulates this pod"];
const MAX_LINES: usize = 6;
const MAX_LINE_LENGTH: usize = 500;

/// Whether a log line or an event reports an error or a warning.
pub(crate) fn reports_error(line: &str) -> bool {
    const KEYWORDS: [&str; 5] = ["error", "fail", "panic", "exception", "warning "];
    let line = line.to_lowercase();
    KEYWORDS.iter().any(|keyword| line.contains(keyword))
}

/// An error that keeps recurring. Its last occurrence must be recent enough to fit an exponential backoff.
pub(super) struct Failing {
    what: String,
    pub count: usize,
}

impl Failing {
    /// Looks for a request that the API server always rejects, or for a sample that is never reconciled.
    pub fn find(runs: &[ExperimentRun], logs: &[LogLine]) -> Option<Failing> {
        Failing::in_requests(runs).or_else(|| Failing::in_logs(logs, Timestamp::now()))
    }

    fn in_requests(runs: &[ExperimentRun]) -> Option<Failing> {
        let requests = Requests::of(runs);
        let mut by_kind: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for exchange in requests.all().filter(|exchange| !exchange.request.is_bookkeeping()) {
            by_kind.entry(exchange.request.kind()).or_default().push(exchange);
        }
        by_kind.into_iter().find_map(|(kind, all)| {
            let (first, last) = (all.first()?, all.last()?);
            let is_rejected = all.iter().all(|exchange| {
                matches!(exchange.status, Some(400 | 403 | 422 | 500..))
                    || (exchange.status == Some(404) && exchange.request.subresource == "exec")
            });
            let continues = requests.end.since(last.sent) <= last.sent.since(first.sent) * 2;
            let what = format!("`{kind}` returned HTTP {}", last.status?);
            (is_rejected && continues && all.len() >= MIN_REJECTIONS)
                .then_some(Failing { what, count: all.len() })
        })
    }

    fn in_logs(logs: &[LogLine], now: Timestamp) -> Option<Failing> {
        // Errors about a copy may only mean that its pods are starting, and a conflict succeeds on retry.
        let counts = |line: &&LogLine| {
            line.text.contains(RECONCILER_ERROR)
                && !line.text.contains("-copy")
                && !line.text.contains("has been modified")
        };
        let errors: Vec<Timestamp> = logs.iter().filter(counts).map(|line| line.at).collect();
        let (first, last) = (*errors.first()?, *errors.last()?);
        let continues = now.duration_since(last) <= last.duration_since(first) * 2;
        (continues && errors.len() >= MIN_ERRORS)
            .then(|| Failing { what: format!("it logged `{RECONCILER_ERROR}`"), count: errors.len() })
    }
}

impl fmt::Display for Failing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} times", self.what, self.count)
    }
}

/// Returns the last distinct errors and warning events. If there are none, returns the last lines.
pub(crate) fn last_errors(logs: &[LogLine]) -> Vec<String> {
    // The frames of a stack trace are indented, or are a single word.
    let messages = || {
        logs.iter().rev().map(|line| &line.text).filter(|text| {
            !text.starts_with(char::is_whitespace)
                && text.contains(' ')
                && !OF_SIMULATION.iter().any(|words| text.contains(words))
        })
    };
    let has_errors = messages().any(|text| reports_error(text));
    let mut seen: BTreeSet<String> = BTreeSet::new();
    // Repetitions differ in their times and ids.
    let different = messages().filter(|text| {
        (!has_errors || reports_error(text)) && seen.insert(text.replace(|c: char| c.is_ascii_hexdigit(), ""))
    });
    let mut lines: Vec<String> =
        different.take(MAX_LINES).map(|text| text.chars().take(MAX_LINE_LENGTH).collect()).collect();
    lines.reverse();
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(seconds).unwrap()
    }

    fn log(text: &str) -> Vec<LogLine> {
        (0..20).map(|second| LogLine { at: at(second), text: format!("{second} {text}") }).collect()
    }

    #[test]
    fn only_errors_that_continue_count() {
        assert!(Failing::in_logs(&log("Reconciler error name=a"), at(30)).is_some());
        assert!(Failing::in_logs(&log("Reconciler error name=a"), at(90)).is_none());
        assert!(Failing::in_logs(&log("Reconciler error name=a-copy"), at(30)).is_none());
    }

    #[test]
    fn a_repeated_error_is_shown_once() {
        assert_eq!(
            last_errors(&[log("error: no route"), log("reconciling")].concat()),
            ["19 error: no route"]
        );
        assert_eq!(last_errors(&log("reconciling")), ["19 reconciling"]);
    }
}
