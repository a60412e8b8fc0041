//! The interface of all stream types that a suite can declare.

use crate::probes::Rate;

/// A validation callback. It takes an error condition, a field path such as `.port` (or an empty string), and
/// a message.
pub(super) type RejectIf<'a> = dyn FnMut(bool, &str, &str) + 'a;

/// Implemented by the settings of each stream type.
pub trait StreamType {
    /// Validates the settings.
    fn check(&self, _reject_if: &mut RejectIf<'_>) {}

    /// The default rate.
    fn rate(&self) -> Rate;

    /// Describes one attempt, for example `GET /healthz of the Service shop/web`.
    fn describe(&self) -> String;

    /// Describes an outage, for example `requests failed`. Callers append a duration such as `for 3 s`.
    fn outage(&self) -> &'static str;

    /// Whether each worker sends its own requests.
    fn is_from_workers(&self) -> bool {
        false
    }

    /// Whether each attempt is a long operation that must finish before the next attempt starts.
    fn is_operation(&self) -> bool {
        false
    }
}
