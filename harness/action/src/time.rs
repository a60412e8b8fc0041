//! Time in a record: offsets on the run's monotonic clock, and durations.

use std::{fmt, str::FromStr, time::Duration};

#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use crate::{
    humanize,
    quantity::{self, ParseQuantityError},
};

/// Microseconds since the run's start, on a monotonic clock, so that a change of the system's clock cannot affect a
/// measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(JsonSchema))]
#[serde(transparent)]
pub struct Offset(pub u64);

impl Offset {
    /// The time from `earlier` to `self`; zero if `earlier` is later.
    pub fn since(self, earlier: Offset) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// The offset `span` after this one.
    pub fn plus(self, span: Duration) -> Offset {
        Offset(self.0.saturating_add(u64::try_from(span.as_micros()).unwrap_or(u64::MAX / 2)))
    }

    /// The offset `span` before this one, or the run's start.
    pub fn minus(self, span: Duration) -> Offset {
        Offset(self.0.saturating_sub(u64::try_from(span.as_micros()).unwrap_or(u64::MAX)))
    }

    /// Seconds since the run's start.
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1e6
    }
}

/// `+37.9 s`
impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&humanize::moment(Duration::from_micros(self.0)))
    }
}

/// A duration with a unit, for example `100ms`, `30s` or `1m30s`. A number without a unit is rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span(pub Duration);

impl Span {
    /// A span of whole seconds.
    pub const fn seconds(seconds: u64) -> Span {
        Span(Duration::from_secs(seconds))
    }

    /// A span of milliseconds.
    pub const fn millis(millis: u64) -> Span {
        Span(Duration::from_millis(millis))
    }

    /// Formats the duration for suites, records and Kubernetes flags, for example `100ms` or `90s`. Use
    /// `Display` for messages.
    pub fn written(self) -> String {
        let micros = self.0.as_micros();
        match micros {
            0 => "0s".into(),
            n if n % 60_000_000 == 0 => format!("{}m", n / 60_000_000),
            n if n % 1_000_000 == 0 => format!("{}s", n / 1_000_000),
            n if n % 1_000 == 0 => format!("{}ms", n / 1_000),
            n => format!("{n}us"),
        }
    }
}

impl FromStr for Span {
    type Err = ParseQuantityError;

    fn from_str(text: &str) -> Result<Span, ParseQuantityError> {
        read(text)
            .map(Span)
            .ok_or_else(|| ParseQuantityError::invalid(text, "a duration", "100ms, 30s or 1m30s"))
    }
}

/// Units of durations, in nanoseconds.
const UNITS: [(&str, u64); 13] = [
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("min", 60_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    // Go accepts both the micro sign and the Greek letter mu.
    ("\u{b5}s", 1_000),
    ("\u{3bc}s", 1_000),
    // The spellings of tc(8).
    ("sec", 1_000_000_000),
    ("secs", 1_000_000_000),
    ("msec", 1_000_000),
    ("usec", 1_000),
];

/// Reads numbers with units, larger units first: `1m30s`, `1.5 s`.
fn read(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    let mut nanos = 0_u64;
    let mut last = u64::MAX;
    while !rest.is_empty() || last == u64::MAX {
        let (number, behind) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, behind) =
            behind.split_at(behind.find(|c: char| !c.is_alphabetic()).unwrap_or(behind.len()));
        let (_, size) = UNITS.into_iter().find(|(name, _)| *name == unit).filter(|(_, size)| *size < last)?;
        let part = quantity::read(&format!("{}{unit}", number.trim_end()), &UNITS)?;
        rest = behind.trim_start();
        nanos = nanos.checked_add(part)?;
        last = size;
    }
    // Records store microseconds, so a finer duration would change when it is recorded.
    nanos.is_multiple_of(1_000).then(|| Duration::from_nanos(nanos))
}

/// See [`humanize::duration`].
impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&humanize::duration(self.0))
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.written())
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Span, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(feature = "schema")]
impl JsonSchema for Span {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Duration".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": "A duration with a unit, for example 100ms, 30s or 1m30s.",
            "pattern": "^([0-9]+(us|ms|s|m|h))+$"
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_needs_a_unit() {
        assert_eq!("1m30s".parse::<Span>(), Ok(Span::seconds(90)));
        assert_eq!("100ms".parse::<Span>(), Ok(Span::millis(100)));
        assert_eq!("1h0m0.5s".parse::<Span>(), Ok(Span(Duration::from_millis(3_600_500))));
        assert_eq!("2 min 30 s".parse::<Span>(), Ok(Span::seconds(150)), "the `Display` format");
        assert_eq!(
            ["100msec", "2sec", "1d"].map(str::parse),
            [100, 2_000, 86_400_000].map(|ms| Ok(Span::millis(ms)))
        );
        let wrong = "30,, ,-5s,soon,10 parsecs,5s 1m,1s1s,1.s,.5s,1.2.3s,9999999999h,0.0000001s";
        for wrong in wrong.split(',') {
            assert!(wrong.parse::<Span>().is_err(), "{wrong:?} was accepted");
        }
    }

    #[test]
    fn a_span_round_trips_through_text() {
        for millis in [0, 1, 100, 1000, 1500, 60_000, 90_000] {
            let span = Span::millis(millis);
            assert_eq!(span.written().parse::<Span>(), Ok(span), "{span}");
        }
    }
}
