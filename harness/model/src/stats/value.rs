//! Durations that may be censored, which means that only a bound is known.

use std::cmp::Ordering;

/// A duration in seconds, which may be censored.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value {
    /// Left-censored: shorter than this, because no probe detected the event.
    LessThan(f64),
    /// Measured.
    Exactly(f64),
    /// Right-censored: longer than this, because observation stopped before the event ended.
    MoreThan(f64),
}

impl Value {
    /// The lower bound.
    pub fn least(self) -> f64 {
        match self {
            Value::LessThan(_) => 0.0,
            Value::Exactly(x) | Value::MoreThan(x) => x,
        }
    }

    /// The upper bound.
    pub fn most(self) -> f64 {
        match self {
            Value::LessThan(x) | Value::Exactly(x) => x,
            Value::MoreThan(_) => f64::INFINITY,
        }
    }

    /// The measured length, or the only bound that is known.
    pub fn known(self) -> f64 {
        match self {
            Value::LessThan(x) | Value::Exactly(x) | Value::MoreThan(x) => x,
        }
    }

    /// Whether the value was measured, as opposed to censored.
    pub fn exact(self) -> bool {
        matches!(self, Value::Exactly(_))
    }

    /// 1 if `self` is certainly longer than `other`, -1 if it is certainly shorter, 0 otherwise: the score of Gehan's
    /// test, and of Kendall's for censored values.
    pub fn beyond(self, other: Value) -> i32 {
        i32::from(longer(self, other)) - i32::from(longer(other, self))
    }

    /// Orders by the lower bounds.
    pub fn by_least(a: &Value, b: &Value) -> Ordering {
        a.least().total_cmp(&b.least()).then(a.known().total_cmp(&b.known()))
    }

    /// Orders by the upper bounds.
    pub fn by_most(a: &Value, b: &Value) -> Ordering {
        a.most().total_cmp(&b.most()).then(a.known().total_cmp(&b.known()))
    }
}

/// Bounds are exclusive: "more than 5" is longer than a measured 5.
fn longer(a: Value, b: Value) -> bool {
    match (a, b) {
        (Value::Exactly(a), Value::Exactly(b)) => a > b,
        (Value::LessThan(_), _) | (_, Value::MoreThan(_)) => false,
        (a, b) => a.known() >= b.known(),
    }
}

#[cfg(test)]
mod tests {
    use crate::stats::Value::{Exactly, LessThan, MoreThan};

    #[test]
    fn values_are_ordered_only_if_the_order_is_certain() {
        assert_eq!(MoreThan(5.0).beyond(Exactly(5.0)), 1);
        assert_eq!(Exactly(5.0).beyond(LessThan(5.0)), 1);
        assert_eq!(LessThan(1.0).beyond(MoreThan(1.0)), -1);
        assert_eq!(Exactly(4.0).beyond(Exactly(5.0)), -1);
        for (a, b) in [
            (MoreThan(5.0), Exactly(6.0)),
            (MoreThan(5.0), MoreThan(9.0)),
            (LessThan(5.0), Exactly(4.0)),
            (LessThan(1.0), LessThan(2.0)),
            (LessThan(3.0), MoreThan(2.0)),
            (Exactly(2.0), Exactly(2.0)),
        ] {
            assert_eq!((a.beyond(b), b.beyond(a)), (0, 0), "{a:?} {b:?}");
        }
    }
}
