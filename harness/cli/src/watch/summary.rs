//! What a watch says: when it is suspended and resumes, and at its end.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use jiff::Timestamp;
use recoup_model::{plan::Plan, record::credentials::hide_in_urls, result::Verdict};

use super::{
    guard::Suspension,
    metrics::WatchMetrics,
    objective::{Objective, Standing},
    round::Ending,
};
use crate::terminal::terminal;

/// The number of messages that are remembered, so that they are not repeated in every round.
const REMEMBERED: usize = 100;

/// Prints a line with the time.
pub fn say(text: &str) {
    terminal().say(&format!("{}  {}", Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ"), hide_in_urls(text)));
}

/// Whether the watch is suspended. Clones share it.
#[derive(Clone)]
pub struct Status {
    metrics: WatchMetrics,
    said: Arc<Mutex<(Option<Suspension>, BTreeSet<String>)>>,
}

impl Status {
    pub fn new(metrics: WatchMetrics) -> Status {
        Status { metrics, said: Arc::default() }
    }

    /// Says what has changed.
    pub fn set(&self, now: Option<Suspension>) {
        self.metrics.suspend(now.as_ref().map(|one| one.reason));
        let before = &mut self.said.lock().unwrap_or_else(PoisonError::into_inner).0;
        // Times and ports differ from one look to the next.
        let words = |one: &Suspension| one.why.replace(|c: char| c.is_ascii_digit(), "");
        match (&*before, &now) {
            (before, Some(now)) if before.as_ref().map(words) != Some(words(now)) => {
                say(&format!("SUSPENDED  {}", now.why))
            }
            (Some(_), None) => say("RESUMED"),
            _ => {}
        }
        *before = now;
    }

    pub fn say_once(&self, message: &str) {
        let said = &mut self.said.lock().unwrap_or_else(PoisonError::into_inner).1;
        if said.len() == REMEMBERED {
            said.clear();
        }
        if said.insert(message.to_owned()) {
            say(message);
        }
    }
}

/// The rounds of this process, by experiment and ending.
#[derive(Default)]
pub struct Tally(BTreeMap<(String, Ending), u64>);

impl Tally {
    pub fn add(&mut self, id: &str, ending: Ending) {
        *self.0.entry((id.to_owned(), ending)).or_default() += 1;
    }

    pub fn of(&self, id: &str, ending: Ending) -> u64 {
        self.0.get(&(id.to_owned(), ending)).copied().unwrap_or_default()
    }

    pub fn total(&self) -> u64 {
        self.0.values().sum()
    }

    /// True if every experiment was skipped, and none has ever run.
    pub fn is_hopeless(&self, plans: &[Plan]) -> bool {
        self.0.len() == plans.len() && self.0.keys().all(|(_, ending)| *ending == Ending::Skipped)
    }

    /// A line for each experiment and objective, and the verdict on all of them.
    pub fn conclude(&self, plans: &[Plan], objectives: &[(&Objective, Standing)]) -> (String, Verdict) {
        let (mut text, mut worst) = (String::new(), Verdict::Pass);
        for Plan { id, .. } in plans {
            let counts = Ending::COUNTED.iter().map(|ending| (self.of(id, *ending), ending.label()));
            let counts: Vec<String> = counts
                .filter(|(rounds, _)| *rounds > 0)
                .map(|(rounds, label)| format!("{rounds} {label}"))
                .collect();
            text += &format!(
                "{id}: {}\n",
                if counts.is_empty() { "no round".to_owned() } else { counts.join(", ") }
            );
            let may_fail = objectives.iter().any(|(objective, _)| objective.allows_failures_of(id));
            worst = worst.max(match (self.of(id, Ending::Pass), self.of(id, Ending::Fail)) {
                (0, 0) => Verdict::Inconclusive,
                (_, 1..) if !may_fail => Verdict::Fail,
                _ => Verdict::Pass,
            });
        }
        for (objective, standing) in objectives {
            text += &format!("objective {objective}: {standing}\n");
            worst = worst.max(match standing.rounds() {
                0 => Verdict::Inconclusive,
                _ if standing.is_missed() => Verdict::Fail,
                _ => Verdict::Pass,
            });
        }
        (text, worst)
    }
}
