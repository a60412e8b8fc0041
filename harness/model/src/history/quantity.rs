//! Kubernetes quantities, such as `500m` and `2Gi`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Parses a quantity, and returns it in thousandths.
pub fn parse_quantity(text: &str) -> Option<u64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let power = |prefixes: &str, prefix: &str| Some(prefixes.find(prefix)? as i32 + 1);
    let factor: f64 = match &text[number.len()..] {
        "" => 1.0,
        "m" => 1e-3,
        suffix => match suffix.strip_suffix('i') {
            Some(prefix) => 1024_f64.powi(power("KMGTPE", prefix)?),
            None => 1000_f64.powi(power("kMGTPE", suffix)?),
        },
    };
    Some((number.parse::<f64>().ok()? * factor * 1000.0).round() as u64)
}

/// Thousandths of each resource in [`Amounts::NAMES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amounts(pub [u64; 3]);

impl Amounts {
    /// The compute resources.
    pub const NAMES: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

    /// Reads a `ResourceList`. A missing resource counts as zero.
    pub fn parse(list: &Value) -> Amounts {
        Amounts(Amounts::NAMES.map(|name| list[name].as_str().and_then(parse_quantity).unwrap_or_default()))
    }

    /// The sum for each resource.
    pub fn plus(self, other: Amounts) -> Amounts {
        Amounts(std::array::from_fn(|index| self.0[index].saturating_add(other.0[index])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_notation_is_parsed() {
        let parsed = ["250m", "2", "1.5", "1Ki", "2M", "1e3", "lots"].map(parse_quantity);
        let expected = [250, 2000, 1500, 1_024_000, 2_000_000_000, 1_000_000].map(Some);
        assert_eq!((&parsed[..6], parsed[6]), (&expected[..], None));
    }
}
