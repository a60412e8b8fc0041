//! How often the scenarios of a policy run.

use std::time::Duration;

use crate::text::time;

/// The options of `recoup watch` that correspond to a policy's run strategy.
#[derive(Default)]
pub struct Repeats {
    /// How often each scenario runs, or `None` to run forever.
    pub(super) runs: Option<u32>,
    /// The bounds of the pause after all scenarios have run.
    pub(super) pause: Option<[Duration; 2]>,
    pub(super) options: Vec<String>,
    /// The options of a `dayTime` filter.
    pub(super) times: Vec<String>,
}

impl Repeats {
    pub fn arguments(self, scenarios: usize) -> Vec<String> {
        let rounds = self
            .runs
            .iter()
            .flat_map(|runs| ["--rounds".to_owned(), (*runs as usize * scenarios).max(1).to_string()]);
        // `recoup watch` pauses after every scenario, so divide the pause among the scenarios.
        let share = |pause: Duration| {
            time(Duration::from_millis((pause.as_millis() / scenarios.max(1) as u128) as u64))
        };
        let interval =
            self.pause.into_iter().flat_map(|pause| ["--interval".to_owned(), pause.map(share).join("..")]);
        rounds.chain(interval).chain(self.options).chain(self.times).collect()
    }
}
