//! Computes when each request of a load is due. The schedule depends only on the step and the seed.

use std::time::Duration;

use crate::{
    faults::{LoadStep, LoadVerb},
    quantity::Frequency,
    random::mixed,
};

/// Length of a slice.
const SLICE: Duration = Duration::from_secs(1);

/// A period with a constant request rate: one step of a ramp, or the entire load if it has no ramp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stage {
    /// The start, relative to the start of the load.
    pub from: Duration,
    /// The end, relative to the start of the load.
    pub to: Duration,
    /// The request rate.
    pub rate: Frequency,
}

impl Stage {
    /// The number of requests in the stage.
    fn count(&self) -> u64 {
        let nanos = (self.to - self.from).as_nanos() * u128::from(self.rate.0);
        u64::try_from(nanos.div_ceil(1_000_000_000_000)).unwrap_or(u64::MAX)
    }

    /// When the stage's request with the zero-based index `number` is due.
    fn due(&self, number: u64) -> Duration {
        let nanos = u128::from(number) * 1_000_000_000_000 / u128::from(self.rate.0.max(1));
        self.from + Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

/// A scheduled request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledRequest {
    /// When the request is due, relative to the start of the load.
    pub at: Duration,
    /// The index of the request's slice in [`Schedule::slices`].
    pub slice: usize,
    /// The request's verb.
    pub verb: LoadVerb,
}

/// All requests of a load, in order.
#[derive(Clone, Debug)]
pub struct Schedule {
    stages: Vec<Stage>,
    slices: Vec<(usize, Stage)>,
    mix: Vec<(LoadVerb, u32)>,
    seed: u64,
}

impl Schedule {
    /// Builds the schedule of a `load` step. `seed` determines the verb of each request.
    pub fn new(load: &LoadStep, seed: u64) -> Schedule {
        let stages = stages(load);
        let mut slices = Vec::new();
        for (index, stage) in stages.iter().enumerate() {
            let mut from = stage.from;
            while from < stage.to {
                let to = (from + SLICE).min(stage.to);
                slices.push((index, Stage { from, to, rate: stage.rate }));
                from = to;
            }
        }
        let mix = load.mix.iter().map(|(verb, weight)| (*verb, *weight)).collect();
        Schedule { stages, slices, mix, seed }
    }

    /// The number of requests.
    pub fn count(&self) -> u64 {
        self.stages.iter().map(Stage::count).sum()
    }

    /// The number of requests in one of the [`Schedule::slices`]. This takes constant time, because the
    /// load's clock is already running and iterating would delay the first requests.
    pub fn count_in(&self, slice: usize) -> u64 {
        let Some((stage, part)) = self.slices.get(slice) else { return 0 };
        let due_before = |to: Duration| Stage { to, ..self.stages[*stage] }.count();
        due_before(part.to) - due_before(part.from)
    }

    /// The intervals that are recorded separately, each with the index of its stage. A slice lasts one
    /// second, but the last slice of a stage may be shorter.
    pub fn slices(&self) -> &[(usize, Stage)] {
        &self.slices
    }

    /// The periods with a constant rate.
    pub fn stages(&self) -> &[Stage] {
        &self.stages
    }

    /// The request with the zero-based index `number`.
    pub fn due(&self, number: u64) -> Option<ScheduledRequest> {
        let mut left = number;
        for (index, stage) in self.stages.iter().enumerate() {
            if left < stage.count() {
                let at = stage.due(left);
                let slice = self.slices.partition_point(|(of, slice)| (*of, slice.to) <= (index, at));
                return Some(ScheduledRequest { at, slice, verb: self.verb(number) });
            }
            left -= stage.count();
        }
        None
    }

    fn verb(&self, number: u64) -> LoadVerb {
        let all: u64 = self.mix.iter().map(|(_, weight)| u64::from(*weight)).sum();
        let mut left = mixed(self.seed ^ mixed(number)) % all.max(1);
        for (verb, weight) in &self.mix {
            match left.checked_sub(u64::from(*weight)) {
                Some(rest) => left = rest,
                None => return *verb,
            }
        }
        LoadVerb::Get
    }
}

/// The rate at position `part` (0 to 1) of a geometric ramp. Rates of 10/s and above are rounded to integers.
fn multiple(from: Frequency, to: Frequency, part: f64) -> Frequency {
    let rate = f64::from(from.0) * (f64::from(to.0) / f64::from(from.0.max(1))).powf(part);
    let unit = if rate < 10_000.0 { 1.0 } else { 1000.0 };
    let rate = ((rate / unit).round() * unit) as u32;
    Frequency(rate.clamp(from.0.min(to.0), to.0.max(from.0)))
}

fn stages(load: &LoadStep) -> Vec<Stage> {
    let Some(ramp) = load.ramp else {
        let rate = load.rate.unwrap_or_default();
        return vec![Stage { from: Duration::ZERO, to: load.duration.0, rate }];
    };
    let steps = ramp.steps.max(1);
    let grows = u64::from(ramp.to.0.saturating_sub(ramp.from.0));
    let stage = |n: u32| {
        let more = grows * u64::from(n) / u64::from((steps - 1).max(1));
        let rate = match ramp.find_limit {
            true => multiple(ramp.from, ramp.to, f64::from(n) / f64::from((steps - 1).max(1))),
            false => Frequency(ramp.from.0 + u32::try_from(more).unwrap_or(u32::MAX)),
        };
        Stage { from: load.duration.0 * n / steps, to: load.duration.0 * (n + 1) / steps, rate }
    };
    (0..steps).map(stage).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn load(rest: &str) -> LoadStep {
        let text = format!("mix: {{list: 1, get: 6, create: 2, delete: 1, update: 0}}\n{rest}");
        crate::yaml::parse("t.yaml", &text).unwrap_or_else(|e| panic!("{e}"))
    }

    #[test]
    fn a_ramp_reaches_both_ends_in_equal_steps() {
        let schedule = Schedule::new(&load("ramp: {from: 50/s, to: 400/s, steps: 8}\nfor: 12s"), 1);
        let rates: Vec<String> = schedule.stages.iter().map(|stage| stage.rate.to_string()).collect();
        assert_eq!(rates, ["50/s", "100/s", "150/s", "200/s", "250/s", "300/s", "350/s", "400/s"]);
        assert_eq!(schedule.count(), (1..=8).map(|n| 75 * n).sum::<u64>());
        assert_eq!(schedule.slices().len(), 16, "1.5 s have two slices");
        let last = schedule.due(schedule.count() - 1).unwrap();
        assert_eq!((last.slice, last.at), (15, Duration::from_secs(12) - Duration::from_micros(2500)));
        assert_eq!(schedule.due(schedule.count()), None);
    }

    #[test]
    fn requests_are_due_evenly_and_each_in_its_slice() {
        let schedule = Schedule::new(&load("ramp: {from: 3/s, to: 7/s, steps: 3}\nfor: 5s"), 1);
        let all: Vec<ScheduledRequest> = (0..).map_while(|number| schedule.due(number)).collect();
        assert!(all.windows(2).all(|pair| pair[0].at < pair[1].at && pair[0].slice <= pair[1].slice));
        for due in &all {
            let (_, slice) = schedule.slices()[due.slice];
            assert!((slice.from..slice.to).contains(&due.at), "{due:?} is not within {slice:?}");
        }
    }

    #[test]
    fn the_count_of_a_slice_is_that_of_its_requests() {
        let schedule = Schedule::new(&load("ramp: {from: 1/s, to: 72/s, steps: 7}\nfor: 17s"), 1);
        let all: Vec<ScheduledRequest> = (0..).map_while(|number| schedule.due(number)).collect();
        for slice in 0..=schedule.slices().len() {
            let expected = all.iter().filter(|due| due.slice == slice).count();
            assert_eq!(schedule.count_in(slice), expected as u64, "slice {slice}");
        }
    }

    #[test]
    fn the_mix_is_kept_and_follows_from_the_seed() {
        let mix = |seed| {
            let schedule = Schedule::new(&load("rate: 1000/s\nfor: 20s"), seed);
            let mut counts: BTreeMap<LoadVerb, u64> = BTreeMap::new();
            let verbs: Vec<LoadVerb> =
                (0..schedule.count()).filter_map(|n| schedule.due(n)).map(|due| due.verb).collect();
            verbs.iter().for_each(|verb| *counts.entry(*verb).or_default() += 1);
            (verbs, counts)
        };
        let (verbs, counts) = mix(1);
        assert_eq!(verbs, mix(1).0);
        assert_ne!(verbs, mix(2).0);
        assert_eq!(counts.get(&LoadVerb::Update), None, "it has no weight");
        for (verb, expected) in [(LoadVerb::Get, 12_000), (LoadVerb::Create, 4000), (LoadVerb::List, 2000)] {
            assert!(counts[&verb].abs_diff(expected) < 300, "{counts:?}");
        }
    }
}
