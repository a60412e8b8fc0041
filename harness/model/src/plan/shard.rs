//! Splits the selected experiments into shards that run on separate hosts.

use std::{cmp::Reverse, fmt, num::ParseIntError, str::FromStr, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of shards, which is the job limit of a GitHub Actions matrix.
const MAX_SHARDS: u32 = 256;

/// One of several shards, written as `2/6`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Shard {
    /// The shard's number, from 1.
    pub number: u32,
    /// The total number of shards.
    pub of: u32,
}

/// Why a string is not a valid [`Shard`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseShardError {
    /// The string has no `/`.
    #[error("expected K/N to run shard K of N, for example 2/6")]
    MissingSlash,
    /// One side of the `/` is not a number.
    #[error("expected K/N with two positive integers, for example 2/6")]
    InvalidNumber(#[from] ParseIntError),
    /// The shard does not exist, or there are too many shards.
    #[error("expected K/N with K from 1 to N and N up to {max}, for example 2/6", max = MAX_SHARDS)]
    OutOfRange,
}

impl FromStr for Shard {
    type Err = ParseShardError;

    fn from_str(text: &str) -> Result<Shard, ParseShardError> {
        let (number, of) = text.split_once('/').ok_or(ParseShardError::MissingSlash)?;
        let shard = Shard { number: number.parse()?, of: of.parse()? };
        if !(1..=shard.of).contains(&shard.number) || shard.of > MAX_SHARDS {
            return Err(ParseShardError::OutOfRange);
        }
        Ok(shard)
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

impl Shard {
    /// All shards of the same split, in order.
    pub fn all(self) -> impl Iterator<Item = Shard> {
        (1..=self.of.min(MAX_SHARDS)).map(move |number| Shard { number, ..self })
    }

    /// Returns the ids of the experiments in this shard. Starting with the longest, each experiment is
    /// assigned to the shard with the least work so far. The input order does not matter.
    pub fn take<'a>(self, experiments: impl Iterator<Item = (&'a str, Duration)>) -> Vec<&'a str> {
        let mut experiments: Vec<_> = experiments.collect();
        experiments.sort_by_key(|(id, duration)| (Reverse(*duration), *id));
        let mut work: Vec<(Duration, Shard)> = self.all().map(|shard| (Duration::ZERO, shard)).collect();
        let mut own = Vec::new();
        for (id, duration) in experiments {
            let Some((sum, shard)) = work.iter_mut().min() else { break };
            *sum += duration;
            own.extend((*shard == self).then_some(id));
        }
        own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_one_of_its_number() {
        assert_eq!("2/6".parse(), Ok(Shard { number: 2, of: 6 }));
        for wrong in ["0/6", "7/6", "1/0", "2", "a/b", "1/2/3", "1/257", ""] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn shards_get_equal_time_and_not_equal_numbers_in_any_order() {
        let all =
            [("a", 1), ("b", 9), ("c", 3), ("d", 5)].map(|(id, seconds)| (id, Duration::from_secs(seconds)));
        let [first, second] = [1, 2].map(|number| Shard { number, of: 2 });
        assert_eq!(first.take(all.into_iter()), ["b"]);
        assert_eq!(second.take(all.into_iter()), ["d", "c", "a"]);
        assert_eq!(second.take(all.into_iter().rev()), ["d", "c", "a"]);
    }
}
