//! The status messages and the final summary of a watch.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use jiff::Timestamp;
use recoup_model::{
    objective::{Objective, ObjectiveStatus, RoundOutcome, breaks_invariant},
    plan::Plan,
    result::{ExperimentResult, Verdict},
};

use super::{guard::Suspension, metrics::WatchMetrics};
use crate::output::terminal::terminal;

/// The number of messages that are remembered, so that they are not repeated in every round.
const REMEMBERED: usize = 100;

/// Prints a line with the time.
pub fn say(text: &str) {
    terminal().say(&format!("{}  {text}", Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ")));
}

/// Whether the watch is suspended. Clones share the same status.
#[derive(Clone)]
pub struct Status {
    metrics: WatchMetrics,
    said: Arc<Mutex<(Option<Suspension>, BTreeSet<String>)>>,
}

impl Status {
    pub fn new(metrics: WatchMetrics) -> Status {
        Status { metrics, said: Arc::default() }
    }

    /// Sets the suspension, and prints a message if it changed.
    pub fn set(&self, now: Option<Suspension>) {
        self.metrics.suspend(now.as_ref().map(|one| one.reason));
        let before = &mut self.said.lock().unwrap_or_else(PoisonError::into_inner).0;
        // Ignore digits, because times and ports differ between polls.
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

/// The rounds of this process.
#[derive(Default)]
pub struct Tally {
    /// The number of rounds, keyed by experiment ID and result.
    rounds: BTreeMap<(String, RoundOutcome), u64>,
    /// The experiments that violated an invariant.
    broken: BTreeSet<String>,
    /// The status of each objective after the last round, or when it was definitively missed. Keyed by the
    /// objective's text.
    standings: BTreeMap<String, ObjectiveStatus>,
    /// How often an experiment could not begin since the last round.
    pub unready: u64,
}

impl Tally {
    pub fn add(&mut self, ending: RoundOutcome, result: &ExperimentResult) {
        *self.rounds.entry((result.id.clone(), ending)).or_default() += 1;
        self.broken.extend(breaks_invariant(result).then(|| result.id.clone()));
        self.unready = 0;
    }

    /// Records the status of an objective after a round.
    pub fn follow(&mut self, objective: &Objective, standing: ObjectiveStatus, now: u64) {
        if self.missed(objective, now).is_none() {
            self.standings.insert(objective.to_string(), standing);
        }
    }

    /// The first completed window that missed the objective.
    fn missed(&self, objective: &Objective, now: u64) -> Option<ObjectiveStatus> {
        self.standings.get(&objective.to_string()).copied().filter(|one| one.is_permanently_missed(now))
    }

    pub fn of(&self, id: &str, ending: RoundOutcome) -> u64 {
        self.rounds.get(&(id.to_owned(), ending)).copied().unwrap_or_default()
    }

    pub fn total(&self) -> u64 {
        self.rounds.values().sum()
    }

    /// True if every experiment was skipped, and none has ever run.
    pub fn are_all_skipped(&self, plans: &[Plan]) -> bool {
        self.rounds.len() == plans.len()
            && self.rounds.keys().all(|(_, ending)| *ending == RoundOutcome::Skipped)
    }

    /// A line for each experiment and objective, and the verdict on all of them.
    pub fn conclude(
        &self,
        plans: &[Plan],
        objectives: &[(&Objective, ObjectiveStatus)],
        now: u64,
    ) -> (String, Verdict) {
        let mut text = String::new();
        let mut worst = Verdict::Pass;
        for Plan { id, .. } in plans {
            let counts = RoundOutcome::COUNTED.iter().map(|ending| (self.of(id, *ending), ending.label()));
            let tripped = self.of(id, RoundOutcome::Tripped);
            let counts: Vec<String> = counts
                .chain([(tripped, "stopped by a guard")])
                .filter(|(rounds, _)| *rounds > 0)
                .map(|(rounds, label)| format!("{rounds} {label}"))
                .collect();
            text += &format!(
                "{id}: {}\n",
                if counts.is_empty() { "no round".to_owned() } else { counts.join(", ") }
            );
            if self.broken.contains(id) {
                text += &format!(
                    "{id}: an invariant was violated, which fails the watch regardless of objectives\n"
                );
                worst = worst.max(Verdict::Fail);
            }
            let may_fail = objectives.iter().any(|(objective, _)| objective.allows_failures_of(id));
            worst = worst.max(match (self.of(id, RoundOutcome::Pass), self.of(id, RoundOutcome::Fail)) {
                (0, 0) => Verdict::Inconclusive,
                (_, 1..) if !may_fail => Verdict::Fail,
                _ if tripped > 0 && !may_fail => Verdict::Inconclusive,
                _ => Verdict::Pass,
            });
        }
        for (objective, standing) in objectives {
            text += &format!("objective {objective}: {standing}\n");
            if let Some(earlier) = self.missed(objective, now).filter(|_| !standing.is_missed()) {
                text += &format!("objective {objective}, in an earlier window: {earlier}\n");
                worst = worst.max(Verdict::Fail);
            }
            worst = worst.max(match standing.rounds() {
                0 => Verdict::Inconclusive,
                _ if standing.is_missed() => Verdict::Fail,
                _ => Verdict::Pass,
            });
        }
        (text, worst)
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::{plan::builtin::builtin, result::AssertionResult};

    use recoup_model::objective::Window;

    use super::*;

    #[test]
    fn an_objective_that_is_met_forgives_a_failure_but_no_broken_invariant() {
        let plans = &builtin().unwrap()[..1];
        let mut tally = Tally::default();
        let mut window = Window::default();
        let (objective, verdict): (Objective, _) = ("50% over 1h".parse().unwrap(), Verdict::Fail);
        window.add(&objective, 0, true);
        let met = [(&objective, window.standing(&objective, 0))];
        let mut result = ExperimentResult::new(&plans[0].id, verdict);
        tally.add(RoundOutcome::Fail, &result);
        assert_eq!(tally.conclude(plans, &met, 0).1, Verdict::Pass);
        result.invariants.push(AssertionResult::new(
            recoup_model::upgrade::topic("writes"),
            verdict,
            String::new(),
            None,
        ));
        tally.add(RoundOutcome::Fail, &result);
        assert_eq!(tally.conclude(plans, &met, 0).1, Verdict::Fail);
    }
}
