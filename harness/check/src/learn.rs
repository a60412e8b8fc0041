//! The runs without faults, which show what the application does and what varies by itself.

use recoup_model::{
    faults::Exercise,
    result::{ExperimentResult, Verdict},
    streams::{StreamSpec, Streams},
    time::Span,
};
use serde_json::{Value, json};

use crate::{
    Knowledge, Lab, Ran,
    behaviour::Requests,
    expectations::{common, forget},
    suite::Suite,
    yaml::slug,
};

/// Long enough for two requests that come every 10 s.
const IDLE: &str = "22s";
/// The garbage collector learns of a new kind only after half a minute.
const ACTION_LIMIT: Span = Span::seconds(60);

impl Knowledge {
    /// Runs the application without faults. The inner error says why nothing can be measured.
    pub(crate) async fn learn<L: Lab>(&mut self, lab: &mut L) -> Result<Result<(), String>, L::Error> {
        lab.say("installing the application, and watching what it does without faults");
        let mut ran = lab.run(&self.first_run().text()).await?;
        if let Err(lacks) = &ran {
            lab.say(&format!("its requests cannot be seen: {lacks}"));
            self.sees_requests = false;
            ran = lab.run(&self.first_run().text()).await?;
        }
        let first = match ran.and_then(usable) {
            Ok(first) => first,
            Err(why) => return Ok(Err(why)),
        };
        self.choose_streams(&first.result);
        let requests = Requests::of(&first.records);
        self.workloads.iter_mut().for_each(|(workload, seen)| *seen = requests.behaviour(workload));
        self.written = requests.written();
        self.add_lease_streams();
        if self.exercise.is_empty() {
            return Ok(Ok(()));
        }
        lab.say("exercising it twice, to see what follows from each action");
        let steps = vec![self.exercise_step(); 2];
        let ran = lab.run(&self.without_faults("learn/objects", steps).text()).await?;
        Ok(ran.and_then(usable).map(|ran| self.expect_what_recurs(&ran)))
    }

    /// Runs the exercise without faults, and forgets each expectation that is not met. False if there was one.
    pub(crate) async fn control<L: Lab>(
        &mut self,
        name: &str,
        lab: &mut L,
    ) -> Result<Option<bool>, L::Error> {
        let steps = vec![self.exercise_step()];
        let suite = self.without_faults(&format!("control/{name}"), steps);
        let Ok(ran) = lab.run(&suite.text()).await? else { return Ok(None) };
        let (exercise, listed) = (self.whole_exercise(), ran.exercises());
        let Some((index, _, differences)) = listed.unmet(1, &exercise) else {
            return Ok((ran.result.verdict == Verdict::Pass).then_some(true));
        };
        for difference in &differences {
            self.exercise[index].expect.iter_mut().for_each(|expected| forget(expected, difference));
        }
        Ok(Some(false))
    }

    fn whole_exercise(&self) -> Exercise {
        Exercise {
            actions: self.exercise.clone(),
            within: ACTION_LIMIT,
            records: self.written.iter().cloned().collect(),
        }
    }

    fn exercise_step(&self) -> Value {
        json!({ "exercise": self.whole_exercise() })
    }

    fn without_faults(&self, id: &str, steps: Vec<Value>) -> Suite {
        let hypothesis = format!("Without faults, {} works.", self.file.metadata.name);
        Suite { id: id.to_owned(), hypothesis, profile: self.profile, steps, ..Suite::default() }
    }

    /// Tries every candidate for a stream, and records the requests at rest and during the exercise.
    fn first_run(&self) -> Suite {
        let mut steps = vec![json!({ "wait": IDLE })];
        steps.extend((!self.exercise.is_empty()).then(|| self.exercise_step()));
        let ways = self.candidates.iter().flat_map(|one| {
            // Such a stream need not answer before the baseline.
            let unsure = |way: &StreamSpec| StreamSpec { fails_at_first: true, ..way.clone() };
            one.ways.iter().enumerate().map(move |(n, way)| (format!("{}-{n}", one.name), unsure(way)))
        });
        let clients = self.workloads.iter().filter(|_| self.sees_requests);
        Suite {
            streams: ways.chain(self.streams.clone()).collect(),
            clients: clients.map(|(workload, _)| json!(workload.pods)).collect(),
            assertions: vec![json!({ "gap": { "of": "api/read/lb/reused", "max": "10s" } })],
            ..self.without_faults("learn/requests", steps)
        }
    }

    /// Keeps the first way to each port that has answered without a break since its start.
    fn choose_streams(&mut self, result: &ExperimentResult) {
        let answers = |name: &str| {
            let mut parts =
                result.streams.iter().filter(|one| one.name.split('/').next() == Some(name)).peekable();
            parts.peek().is_some()
                && parts.all(|part| {
                    let has_started = |to| to <= result.started.plus(Span::seconds(15).0);
                    part.attempts > part.failed
                        && part.outages.iter().all(|one| one.to.is_some_and(has_started))
                })
        };
        let chosen = std::mem::take(&mut self.candidates).into_iter().filter_map(|one| {
            let (_, way) =
                one.ways.into_iter().enumerate().find(|(n, _)| answers(&format!("{}-{n}", one.name)))?;
            Some((one.name, way))
        });
        self.streams.extend(chosen.collect::<Streams>());
    }

    fn add_lease_streams(&mut self) {
        for (workload, seen) in self.workloads.iter().filter(|_| self.file.spec.streams.is_empty()) {
            let stream = serde_json::from_value(json!({ "lease": seen.lease, "period": "500ms" })).ok();
            let named = stream
                .filter(|_| seen.lease.is_some())
                .map(|one| (slug(&format!("{}-lease", workload.name)), one));
            self.streams.extend(named);
        }
    }

    /// An action whose file says what it expects keeps that.
    fn expect_what_recurs(&mut self, ran: &Ran) {
        let (listed, pods) = (ran.exercises(), Requests::of(&ran.records).pods());
        let collections = self.whole_exercise().collections();
        for (action, ((one, _), (other, _))) in
            self.exercise.iter_mut().zip(listed.actions(1).zip(listed.actions(2)))
        {
            let learned = common(action, [one, other], &collections, &pods);
            action.expect.get_or_insert(learned);
        }
    }
}

/// A run without faults counts if it has no reason against it that concerns the application or the run itself.
fn usable(ran: Ran) -> Result<Ran, String> {
    use recoup_model::result::Kind;
    let spoils =
        |kind: Kind| kind.is_doubt() || matches!(kind, Kind::Exercise | Kind::Application | Kind::Unmet);
    match ran.result.typed_reasons().into_iter().find(|reason| spoils(reason.kind())) {
        Some(reason) => Err(format!("without any fault, {}", reason.text)),
        None => Ok(ran),
    }
}
