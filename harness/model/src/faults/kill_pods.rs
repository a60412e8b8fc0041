use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault, PodSelector};
use crate::quantity::Percent;

/// `killPods:` deletes some of the selected pods at once, without a grace period. The milestone `when: replaced` is then
/// reached when as many of them are ready as before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KillPods {
    /// The selected pods, by namespace and labels (default the workload's).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<PodSelector>,
    /// Number of ready pods to delete, chosen by the run's seed. Give either this or `share`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// Share of the ready pods to delete, rounded up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Percent>,
}

/// 100 % as a [`Percent`].
const ALL: u64 = 1_000_000;

impl KillPods {
    /// How many of the `ready` pods it deletes.
    pub fn count_of(&self, ready: usize) -> usize {
        let share = self.share.map_or(0, |share| (ready as u64 * u64::from(share.0)).div_ceil(ALL));
        let count = self.count.map_or(share, u64::from);
        usize::try_from(count).unwrap_or(usize::MAX)
    }
}

impl Fault for KillPods {
    fn effects(&self) -> Vec<Effect> {
        vec![Effect::PodsEnd]
    }

    fn describe(&self, _nodes: &str) -> String {
        let of = self.of.as_ref().map_or_else(|| "the workload's pods".to_owned(), ToString::to_string);
        let count = self.count.map(|count| count.to_string()).or(self.share.map(|share| share.to_string()));
        format!("{} of {of} killed", count.unwrap_or_else(|| "none".into()))
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        refuse(self.count.is_some() == self.share.is_some(), "", "one of `count` and `share` is needed");
        refuse(self.count == Some(0), ".count", "must be at least 1");
        let outside = self.share.is_some_and(|share| share.0 == 0 || u64::from(share.0) > ALL);
        refuse(outside, ".share", "must be above 0% and at most 100%");
        self.of.iter().for_each(|of| of.check(".of", refuse));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_rounded_up_so_that_it_kills_at_least_one() {
        let of_five = |count, share| KillPods { of: None, count, share }.count_of(5);
        assert_eq!(of_five(None, Some(Percent(500_000))), 3);
        assert_eq!(of_five(None, Some(Percent(10_000))), 1);
        assert_eq!(of_five(Some(2), None), 2);
    }
}
