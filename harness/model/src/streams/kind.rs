//! What a kind of declared stream says about itself.

use crate::probes::Rate;

/// Takes a condition, the field that it is about (empty, or as in `.port`), and the message if it holds.
pub(super) type Refuse<'a> = dyn FnMut(bool, &str, &str) + 'a;

/// A kind of declared stream, with its settings.
pub trait Kind {
    /// Validates the settings.
    fn check(&self, _refuse: &mut Refuse<'_>) {}

    /// Its default rate.
    fn rate(&self) -> Rate;

    /// What an attempt does, as in `GET /healthz of the Service shop/web`.
    fn describe(&self) -> String;

    /// What an outage means, as a clause that `for 3 s` can follow.
    fn outage(&self) -> &'static str;

    /// True if each worker sends its own requests.
    fn is_from_workers(&self) -> bool {
        false
    }

    /// True if an attempt is a long operation, and the next one waits for it.
    fn is_operation(&self) -> bool {
        false
    }
}
