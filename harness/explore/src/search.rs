//! Divides the time between the complete pass, new scenarios and investigations, and groups failures by cause.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    hash,
    plan::shard::Shard,
    result::{ExperimentResult, ExplorationResult, TrialOutcome, TrialSet, Verdict},
};

use crate::{
    failure::Failure,
    generator::Generator,
    investigation::{Investigation, Purpose, TIME_LIMIT},
    pass::{CompletePass, PassTask},
    scenario::Scenario,
};

/// A part of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The trials of the complete pass.
    Trials,
    /// The random scenarios.
    Scenarios,
}

/// The options of a search.
#[derive(Clone, Debug, Default)]
pub struct SearchSettings {
    /// No new scenario starts after this time.
    pub time: Duration,
    /// The maximum number of scenarios to generate.
    pub max_scenarios: Option<u32>,
    /// The seed of the scenarios.
    pub seed: u64,
    /// The components that a scenario's first fault may target. An empty list allows all components.
    pub focus: Vec<String>,
    /// The part of the scenarios that this search runs.
    pub shard: Option<Shard>,
    /// The only part to run.
    pub only: Option<Part>,
}

/// A scenario to run.
#[derive(Clone, Debug)]
pub struct Task {
    /// The id of the experiment. Equal scenarios have equal ids, also on other shards and versions.
    pub id: String,
    /// How many times the scenario has been run, including this run.
    pub trial: u32,
    /// The scenario.
    pub scenario: Scenario,
    /// The index of the investigation that needs the run, and why. `None` for a new scenario.
    pub investigation: Option<(usize, Purpose)>,
    /// The name of the unconfirmed finding that needs the run, and why.
    pub confirmation: Option<(String, Purpose)>,
}

/// A search in progress.
pub struct Search {
    /// The complete pass.
    pub pass: CompletePass,
    settings: SearchSettings,
    scenarios: Box<dyn Iterator<Item = Scenario>>,
    possible_combinations: BTreeSet<String>,
    trials: BTreeMap<String, u32>,
    investigations: Vec<Investigation>,
    /// The indices of the investigations that have a task in progress.
    running: BTreeSet<usize>,
    started_scenarios: u32,
    confirmation_time: Duration,
    totals: ExplorationResult,
}

impl Search {
    /// Starts a search.
    pub fn new(settings: SearchSettings) -> Search {
        let generator = Generator::new(settings.seed, &settings.focus);
        let possible_combinations = generator.possible_combinations();
        let Shard { number, of } = settings.shard.unwrap_or(Shard { number: 1, of: 1 });
        let scenarios = generator.skip(number as usize - 1).step_by(of as usize);
        let mut totals = ExplorationResult::default();
        for component in possible_combinations.iter().filter_map(|name| name.split(' ').next()) {
            *totals.possible.entry(component.to_owned()).or_default() += 1;
        }
        let pass = if settings.only == Some(Part::Scenarios) {
            CompletePass::default()
        } else {
            CompletePass::new(&settings.focus, Shard { number, of })
        };
        Search {
            pass,
            settings,
            scenarios: Box::new(scenarios),
            possible_combinations,
            trials: BTreeMap::new(),
            investigations: Vec::new(),
            running: BTreeSet::new(),
            started_scenarios: 0,
            confirmation_time: Duration::ZERO,
            totals,
        }
    }

    /// The investigations, in the order in which their failures first occurred.
    pub fn investigations(&self) -> &[Investigation] {
        &self.investigations
    }

    /// The result so far, without the findings.
    pub fn totals(&self) -> ExplorationResult {
        let mut totals = ExplorationResult { trials: self.pass.entries(), ..self.totals.clone() };
        // A few requests depend on races. If many are missing, the component may have bypassed the proxy.
        let missed = totals.trials.iter().filter(|trial| trial.set == TrialSet::Inapplicable).count();
        if missed > totals.with(TrialOutcome::Passed).filter(|trial| !trial.request.is_empty()).count() {
            totals.error.get_or_insert_with(|| "most request faults matched no request".to_owned());
        }
        let is_missing =
            |outcome: TrialOutcome| totals.with(outcome).any(|trial| trial.set == TrialSet::Required);
        if self.settings.only == Some(Part::Trials)
            && (is_missing(TrialOutcome::NotTried) || is_missing(TrialOutcome::Unmeasured))
        {
            totals.error.get_or_insert_with(|| "some required trials have no result".to_owned());
        }
        totals
    }

    /// Whether new trials and scenarios may start.
    pub fn has_time(&self, elapsed: Duration) -> bool {
        elapsed < self.settings.time
    }

    /// The next component of the complete pass. Call this before [`Search::next_task`].
    pub fn next_pass(&mut self, elapsed: Duration) -> Option<PassTask> {
        if !self.has_time(elapsed) || self.pass.has_confirmation_run() {
            return None;
        }
        self.pass.start()
    }

    /// Records the end of a component's trials. `problem` is the reason if they stopped early.
    pub fn finish_pass(&mut self, task: &PassTask, took: Duration, problem: Option<String>) {
        self.pass.finish(task);
        self.totals.pass_time.entry(task.client.to_string()).or_default().0 += took;
        self.totals.error = self
            .totals
            .error
            .take()
            .or(problem.map(|why| format!("the trials of {} stopped: {why}", task.client)));
    }

    /// The next scenario to run, or `None` if the search is over. Several tasks may be in progress at once.
    ///
    /// Investigations get a third of the time, so that many findings cannot stop the search. After the last scenario,
    /// they may take another ten minutes.
    pub fn next_task(&mut self, elapsed: Duration) -> Option<Task> {
        if Some(self.started_scenarios) == self.settings.max_scenarios {
            self.settings.time = self.settings.time.min(elapsed);
        }
        if elapsed < self.settings.time + TIME_LIMIT
            && let Some((name, purpose, scenario)) = self.pass.next_confirmation()
        {
            return Some(Task { confirmation: Some((name, purpose)), ..self.task(scenario) });
        }
        let is_searching = self.has_time(elapsed) && self.settings.only != Some(Part::Trials);
        let may_investigate = match is_searching {
            true => {
                (self.totals.investigation_time.0 - self.confirmation_time) * 2 <= self.totals.search_time.0
            }
            false => elapsed < self.settings.time + TIME_LIMIT,
        };
        let open =
            self.investigations.iter().enumerate().filter_map(|(index, one)| Some((index, one.next_run()?)));
        let next = open
            .filter(|(index, _)| !self.running.contains(index))
            .min_by_key(|(index, _)| self.investigations[*index].priority());
        let (scenario, investigation) = match next.filter(|_| may_investigate) {
            Some((index, (purpose, scenario))) => (scenario, Some((index, purpose))),
            None if is_searching => (self.scenarios.next()?, None),
            None => return None,
        };
        match investigation {
            Some((index, _)) => drop(self.running.insert(index)),
            None => self.started_scenarios += 1,
        }
        Some(Task { investigation, ..self.task(scenario) })
    }

    fn task(&mut self, scenario: Scenario) -> Task {
        let id = scenario_id(&scenario.canaries, &scenario.step_lines());
        let trial = *self.trials.entry(id.clone()).and_modify(|trial| *trial += 1).or_insert(1);
        Task { id, trial, scenario, investigation: None, confirmation: None }
    }

    /// Records the result of a task. Returns the indices of the investigations whose failures occurred.
    pub fn record(&mut self, task: &Task, result: &ExperimentResult, took: Duration) -> BTreeSet<usize> {
        let mut failures = Failure::all_in(result);
        let is_conclusive = matches!(result.verdict, Verdict::Pass | Verdict::Fail);
        let totals = &mut self.totals;
        if let Some((name, _)) = &task.confirmation {
            totals.investigation_time.0 += took;
            self.confirmation_time += took;
            let mut confirmed = self.pass.confirm(name, &task.scenario, &mut failures, is_conclusive, took);
            // Another job may have found the same known issue in a scenario.
            confirmed.take_if(|new| self.investigations.iter().any(|known| known.name == new.name));
            self.investigations.extend(confirmed);
            // Any other failure is investigated like that of a random scenario.
            let task = Task { scenario: task.scenario.with_steps(|_, _| true), ..task.clone() };
            return failures.into_iter().map(|failure| self.assign(failure, &task, took)).collect();
        }
        if let Some((index, _)) = task.investigation {
            self.running.remove(&index);
            totals.investigation_time.0 += took;
            self.investigations[index].record(&task.scenario, &failures, is_conclusive, took);
            for (scenario, failure) in std::mem::take(&mut self.investigations[index].similar) {
                self.assign(failure, &Task { scenario, ..task.clone() }, took);
            }
        } else {
            totals.search_time.0 += took;
            totals.scenarios += 1;
            totals.inconclusive += u32::from(!is_conclusive);
            let combinations = task.scenario.combinations();
            totals.covered.extend(
                combinations.filter(|name| is_conclusive && self.possible_combinations.contains(name)),
            );
        }
        let occurred: BTreeSet<usize> =
            failures.into_iter().map(|failure| self.assign(failure, task, took)).collect();
        for index in occurred.iter().filter(|_| task.investigation.is_none()) {
            self.investigations[*index].scenarios += 1;
        }
        occurred
    }

    /// Finds the investigation of a failure, or starts one.
    fn assign(&mut self, failure: Failure, task: &Task, took: Duration) -> usize {
        let mut indices =
            task.investigation.map(|(index, _)| index).into_iter().chain(0..self.investigations.len());
        if let Some(index) =
            indices.find(|index| self.investigations[*index].explains(&failure, &task.scenario))
        {
            let similar = &mut self.investigations[index].similar;
            if similar.iter().all(|(other, _)| other.components() != task.scenario.components()) {
                similar.push((task.scenario.clone(), failure));
            }
            return index;
        }
        let signature = failure.signature();
        let name = match self.investigations.iter().filter(|one| one.failure.signature() == signature).count()
        {
            0 => signature,
            others => format!("{signature}-{}", others + 1),
        };
        self.investigations.push(Investigation::new(name, &task.scenario, failure, took));
        self.investigations.len() - 1
    }
}

/// The experiment id of a scenario, which is the same on every host and with every compiler.
fn scenario_id(canaries: &[String], steps: &[String]) -> String {
    let text = format!("{}\n{}", canaries.join(","), steps.join("\n"));
    format!("explore/{:08x}", hash::stable(0, &text) as u32)
}

#[cfg(test)]
mod tests {
    use super::scenario_id;

    #[test]
    fn the_id_of_a_scenario_is_stable() {
        assert_eq!(scenario_id(&["udp".to_owned()], &["wait: 1s".to_owned()]), "explore/226a260d");
    }
}
