//! Percentages, rates, sizes and ratios in suite files. A number without a unit is rejected, except where
//! Kubernetes accepts one.

use std::{fmt, str::FromStr};

#[cfg(feature = "schema")]
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

/// A string could not be parsed as a quantity or a duration. Each variant holds the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParseQuantityError {
    /// The number or its unit is missing, malformed or out of range.
    Invalid(String),
    /// A bandwidth has a unit such as `Mbps`, which can mean either bits or bytes.
    AmbiguousUnit(String),
}

impl fmt::Display for ParseQuantityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Invalid(message) | Self::AmbiguousUnit(message)) = self;
        f.write_str(message)
    }
}

impl std::error::Error for ParseQuantityError {}

impl ParseQuantityError {
    /// `expected` is the type of quantity, for example `a duration`.
    pub(crate) fn invalid(text: &str, expected: &str, examples: &str) -> ParseQuantityError {
        Self::Invalid(format!(
            "{text:?} is not {expected}: write a number with its unit, for example {examples}"
        ))
    }
}

/// Defines a quantity that is stored as an integer count of its smallest unit. The optional last argument is
/// a function that parses alternative spellings.
macro_rules! quantity {
    ($(#[$doc:meta])* $name:ident($number:ty), $what:literal, $example:literal, $pattern:literal, [$($suffix:literal = $size:literal),+] $(, $other:ident)?) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $number);

        impl FromStr for $name {
            type Err = ParseQuantityError;

            fn from_str(text: &str) -> Result<$name, ParseQuantityError> {
                let units: &[(&str, u64)] = &[$(($suffix, $size)),+];
                let read = read(text.trim(), units);
                $(let read = match read {
                    None => $other(text.trim())?,
                    read => read,
                };)?
                let read = read.and_then(|number| <$number>::try_from(number).ok());
                read.map($name).ok_or_else(|| ParseQuantityError::invalid(text, $what, $example))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write(f, u64::from(self.0), &[$(($suffix, $size)),+])
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
            }
        }

        #[cfg(feature = "schema")]
        impl JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({
                    "type": "string",
                    "description": concat!($what, ", with its unit: ", $example, "."),
                    "pattern": $pattern
                })
            }
        }
    };
}

quantity!(
    /// A percentage such as `0.5%`, stored in millionths.
    Percent(u32),
    "a percentage",
    "1% or 0.5%",
    r"^[0-9]+(\.[0-9]+)?%$",
    ["%" = 10_000]
);
quantity!(
    /// Bits per second, decimal: `10Mbit`.
    Bitrate(u64),
    "a bandwidth",
    "512Kbit, 10Mbit or 1Gbit",
    r"^[0-9]+(\.[0-9]+)? ?([kKmMgGtT]i?[bB]it(/s)?|bit(/s)?|[kKMGT]i?)$",
    ["Kbit" = 1_000, "Mbit" = 1_000_000, "Gbit" = 1_000_000_000],
    parse_tc_rate
);
quantity!(
    /// Bytes, as Kubernetes writes them: `64Mi`.
    Bytes(u64),
    "a size",
    "512B, 4Ki, 64Mi or 1Gi",
    r"^[0-9]+(\.[0-9]+)? ?([kKMGT]i?)?B?$",
    ["B" = 1, "Ki" = 1_024, "Mi" = 1_048_576, "Gi" = 1_073_741_824],
    parse_kubernetes_bytes
);
quantity!(
    /// A rate such as `200/s`, stored in thousandths per second.
    Frequency(u32),
    "a rate",
    "200/s or 0.5/s",
    r"^[0-9]+(\.[0-9]+)?/s$",
    ["/s" = 1_000]
);
quantity!(
    /// Thousandths of a core, as Kubernetes writes them: `50m`.
    Millicores(u32),
    "a CPU quantity",
    "50m (0.05 cores)",
    r"^([0-9]+m|[0-9]+(\.[0-9]+)?)$",
    ["m" = 1],
    parse_cores
);
quantity!(
    /// A ratio such as `1.5x`, stored in hundredths.
    Factor(u32),
    "a ratio",
    "3x or 1.5x",
    r"^[0-9]+(\.[0-9]+)?x$",
    ["x" = 100]
);

/// The multiplier of a prefix such as `k`, `M` or `Gi`. Lower-case `m` is rejected because it means milli in
/// Kubernetes. See `Quantity` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/api/resource/quantity.go>.
fn prefix(prefix: &str) -> Option<u64> {
    let (letter, base) = prefix.strip_suffix('i').map_or((prefix, 1_000_u64), |letter| (letter, 1_024));
    match letter {
        "" if prefix.is_empty() => Some(1),
        "k" | "K" => Some(base),
        "M" => Some(base.pow(2)),
        "G" => Some(base.pow(3)),
        "T" => Some(base.pow(4)),
        _ => None,
    }
}

/// Parses bits per second in the case-insensitive format of tc(8) (`1mbit`), or in the format of pod
/// bandwidth annotations (`10M`).
fn parse_tc_rate(text: &str) -> Result<Option<u64>, ParseQuantityError> {
    let (number, unit) = split(text);
    let lower = unit.to_ascii_lowercase();
    if lower.ends_with("bps") {
        return Err(ParseQuantityError::AmbiguousUnit(format!(
            "{text:?} means bytes for tc, but bits for most other tools: use bits, for example 10Mbit"
        )));
    }
    let size = match lower.strip_suffix("/s").unwrap_or(&lower).strip_suffix("bit") {
        Some(letters) => prefix(&letters.to_ascii_uppercase().replace('I', "i")),
        None => prefix(unit).filter(|_| !unit.is_empty()),
    };
    Ok(size.and_then(|size| times(number, size)))
}

/// Parses bytes in the Kubernetes format (`1024`, `1k`, `1Ti`), with an optional `B` (`1MB`, `1MiB`).
fn parse_kubernetes_bytes(text: &str) -> Result<Option<u64>, ParseQuantityError> {
    let (number, unit) = split(text);
    Ok(prefix(unit.strip_suffix('B').unwrap_or(unit)).and_then(|size| times(number, size)))
}

/// Parses a number of cores, such as `0.5`, into millicores.
fn parse_cores(text: &str) -> Result<Option<u64>, ParseQuantityError> {
    let (number, unit) = split(text);
    Ok(times(number, 1_000).filter(|_| unit.is_empty()))
}

/// Splits `text` into its number and its unit.
fn split(text: &str) -> (&str, &str) {
    let (number, unit) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    (number, unit.trim_start())
}

/// Reads a number with a unit.
pub(crate) fn read(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let (number, unit) = split(text);
    times(number, units.iter().find(|(suffix, _)| *suffix == unit)?.1)
}

/// Multiplies a decimal number by `size`. Returns `None` instead of rounding if the product is not an
/// integer.
fn times(number: &str, size: u64) -> Option<u64> {
    let (integer_part, fraction) = number.split_once('.').unwrap_or((number, ""));
    if number.ends_with('.') || fraction.len() > 9 {
        return None;
    }
    let integer_part = integer_part.parse::<u64>().ok()?.checked_mul(size)?;
    let parts = 10_u64.pow(u32::try_from(fraction.len()).ok()?);
    let fraction = if fraction.is_empty() { 0 } else { fraction.parse::<u64>().ok()?.checked_mul(size)? };
    (fraction % parts == 0).then(|| integer_part.checked_add(fraction / parts)).flatten()
}

/// Writes a number in the largest unit that needs no fraction, otherwise in the smallest unit.
fn write(f: &mut fmt::Formatter<'_>, number: u64, units: &[(&str, u64)]) -> fmt::Result {
    if let Some((suffix, size)) =
        units.iter().rev().find(|(_, size)| number >= *size && number.is_multiple_of(*size))
    {
        return write!(f, "{}{suffix}", number / size);
    }
    let Some((suffix, size)) = units.first() else { return Ok(()) };
    let integer_part = number / size;
    let mut rest = number % size;
    write!(f, "{integer_part}{}", if rest > 0 { "." } else { "" })?;
    while rest > 0 {
        rest *= 10;
        write!(f, "{}", rest / size)?;
        rest %= size;
    }
    f.write_str(suffix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_round_trip_through_text() {
        for text in ["1%", "0.5%", "0.0001%", "100%", "0%"] {
            assert_eq!(text.parse::<Percent>().unwrap().to_string(), text);
        }
        assert_eq!("1.5Mbit".parse(), Ok(Bitrate(1_500_000)));
        assert_eq!(Bitrate(1_500_000).to_string(), "1500Kbit");
        assert_eq!("64Mi".parse(), Ok(Bytes(64 << 20)));
        assert_eq!(Bytes(1500).to_string(), "1500B");
        assert_eq!("0.5/s".parse(), Ok(Frequency(500)));
        assert_eq!(("3x".parse(), "1.25x".parse()), (Ok(Factor(300)), Ok(Factor(125))));
        assert_eq!("50m".parse(), Ok(Millicores(50)));
    }

    #[test]
    fn a_quantity_without_a_unit_or_with_excess_precision_is_rejected() {
        for wrong in ["", "5", "%", "-1%", "1.%", "0.00001%", "99999999999999999999%", "1.5"] {
            assert!(wrong.parse::<Percent>().is_err(), "{wrong:?} was accepted");
        }
        assert!("1.5m".parse::<Millicores>().is_err());
        assert!("10m".parse::<Bitrate>().is_err() && "10m".parse::<Bytes>().is_err(), "m is a thousandth");
        assert!("10".parse::<Bitrate>().is_err());
        assert!("10Mbps".parse::<Bitrate>().unwrap_err().to_string().contains("bytes for tc"));
    }

    #[test]
    fn the_spellings_of_tc_and_kubernetes_are_read() {
        for text in ["1mbit", "1MBit", "1000kbit", "1000000bit", "1M", "1000k", "1 Mbit/s", "0.001gbit"] {
            assert_eq!(text.parse(), Ok(Bitrate(1_000_000)), "{text}");
        }
        assert_eq!(["1mibit", "1Mi"].map(str::parse), [Ok(Bitrate(1 << 20)), Ok(Bitrate(1 << 20))]);
        for (text, bytes) in
            [("1024", 1024), ("2k", 2000), ("1M", 1_000_000), ("1MB", 1_000_000), ("1 MiB", 1 << 20)]
        {
            assert_eq!(text.parse(), Ok(Bytes(bytes)), "{text}");
        }
        assert_eq!(["0.05", "2"].map(str::parse), [Ok(Millicores(50)), Ok(Millicores(2000))]);
        assert_eq!("1 %".parse(), Ok(Percent(10_000)));
    }
}
