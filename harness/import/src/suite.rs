//! Writes a draft as a suite.

use std::time::Duration;

use recoup_model::suite::{API_VERSION, yaml};
use serde_json::{Value, json};

use crate::{
    draft::{Action, Check, Draft, Fault, Item, Recovery},
    text::{comment, mapping, scalar, slug, time},
};

/// The budget of a recovery for which the other tool has none.
const RECOVERY: Duration = Duration::from_secs(120);
/// The least duration of a fault that lasts to the end of the other tool's experiment.
const SHORTEST_FAULT: Duration = Duration::from_secs(30);
/// The least budget of a check: recoup cannot tell shorter times from its own period.
const SHORTEST_BUDGET: Duration = Duration::from_secs(1);
/// recoup's defaults.
const STABLE: Duration = Duration::from_secs(3);
const OBSERVE: Duration = Duration::from_secs(60);
/// For how long a check without a fault is repeated.
const PLAIN: Duration = Duration::from_secs(10);

/// The parts of a suite, as lines.
#[derive(Default)]
struct Suite {
    setup: String,
    streams: String,
    /// The streams' names and settings.
    known: Vec<(String, String)>,
    steps: String,
    step_count: usize,
    milestones: String,
    assertions: String,
    stable: Duration,
    observe: Duration,
    /// The number of the last fault, and the waits since it.
    last: Option<(usize, Duration)>,
    /// How long the other tool waits at most for the pods of that fault to end.
    ending: Duration,
    /// The objects that steps create.
    created: Vec<Value>,
}

fn fault_of(item: &Item) -> Option<&Fault> {
    if let Action::Fault(fault) = &item.action { Some(fault) } else { None }
}

fn comments(indent: usize, differences: &[String]) -> String {
    differences.iter().map(|how| comment(indent, how)).collect()
}

/// An `apply` as an item of a list.
fn apply(indent: usize, objects: &[Value], more: &str) -> String {
    let lines = format!("{more}{}", yaml::write(&json!({ "objects": objects })));
    format!(
        "{:indent$}- apply:\n{}",
        "",
        lines.lines().map(|line| format!("{:indent$}    {line}\n", "")).collect::<String>()
    )
}

impl Check {
    /// The time from its first attempt to its verdict, at most.
    fn patience(&self) -> Duration {
        (self.retries + self.timeout.unwrap_or_default()).max(SHORTEST_BUDGET)
    }
}

impl Suite {
    fn step(&mut self, differences: &[String], text: &str) {
        self.steps += &(comments(8, differences) + text);
        self.step_count += 1;
    }

    fn milestone(&mut self, why: &str, name: &str, when: &str, since: &str, within: Duration) {
        let fields = [
            ("name", scalar(name)),
            ("when", when.to_owned()),
            ("since", since.to_owned()),
            ("within", time(within)),
        ];
        self.milestones += &format!("{}        - {}\n", comment(8, why), mapping(&fields));
        self.observe = self.observe.max(within + self.stable + PLAIN);
    }

    /// Declares a stream unless an equal one is there, and returns its name.
    fn stream(&mut self, name: &str, settings: String, differences: &[String]) -> String {
        if let Some((name, _)) = self.known.iter().find(|(_, other)| *other == settings) {
            return name.clone();
        }
        let mut name = slug(name, "check");
        if !recoup_model::streams::is_declared(&name) || self.known.iter().any(|(other, _)| *other == name) {
            name = format!("{name}-{}", self.known.len() + 1);
        }
        self.streams += &format!("{}    {}: {settings}\n", comments(4, differences), scalar(&name));
        self.known.push((name.clone(), settings));
        name
    }

    /// `later`: what comes after it.
    fn fault(&mut self, fault: &Fault, differences: &[String], later: &[Item], is_checked: bool) {
        let mut fields = fault.fields.clone();
        let mut differences = differences.to_vec();
        if fault.lasts_to_the_end {
            let each = later.iter().map(|item| match &item.action {
                Action::Wait(wait) => *wait,
                Action::Check(check) => check.patience(),
                Action::Fault(_) => Duration::ZERO,
            });
            let rest: Duration = each.sum();
            fields.push(("for", time(rest.max(SHORTEST_FAULT))));
            let longer =
                format!("There, it ends with the experiment. Here, it lasts {}.", time(SHORTEST_FAULT));
            differences.extend((rest < SHORTEST_FAULT).then_some(longer));
        }
        if fault.objects.is_empty() {
            self.step(&differences, &format!("        - {}: {}\n", fault.key, mapping(&fields)));
        } else {
            // Without a check, at least the objects must become ready.
            self.step(
                &differences,
                &apply(8, &fault.objects, if is_checked { "ready: false\n" } else { "" }),
            );
            self.created.extend(fault.objects.iter().cloned());
        }
        let number = self.step_count;
        let within = fault.within.unwrap_or(RECOVERY);
        self.last = Some((number, Duration::ZERO));
        self.ending = Duration::ZERO;
        let why = if fault.within.is_some() {
            ""
        } else {
            "The original checks nothing here. recoup passes nothing that it has not measured."
        };
        match fault.recovery.as_ref().filter(|_| fault.within.is_some() || !is_checked) {
            Some(Recovery::Replaced) => {
                self.milestone(
                    why,
                    &format!("pods of step {number} replaced"),
                    "replaced",
                    &format!("{{step: {number}}}"),
                    within,
                );
            }
            Some(Recovery::Gone) => {
                let name = format!("pods of step {number} gone");
                self.milestone(why, &name, "gone", &format!("{{step: {number}}}"), within);
                let wait = mapping(&[("milestone", scalar(&name)), ("within", time(within))]);
                self.step(&[], &format!("        - waitFor: {wait}\n"));
                self.ending = within;
            }
            Some(Recovery::NodeReady) => {
                self.milestone(why, &format!("node of step {number} ready"), "ready", "undo", within)
            }
            Some(Recovery::PodsStay(pods)) => {
                let name = self.stream("ready", format!("{{pods: {pods}}}"), &[]);
                self.assertions += &format!("{}        - gap: {{of: {name}, max: 0s}}\n", comment(8, why));
            }
            None => {}
        }
    }

    fn check(&mut self, check: &Check, differences: &[String], has_faults: bool) {
        let (namespace, service) = &check.asks_for;
        let is_created = self.created.iter().any(|object| {
            let is_it = service.as_ref().map_or(
                check.kind == "pods" && object["kind"] != "Service" && object["spec"].is_object(),
                |name| object["kind"] == "Service" && object["metadata"]["name"] == **name,
            );
            is_it && object["metadata"]["namespace"].as_str().unwrap_or("default") == namespace
        });
        let mut fields = vec![(check.kind, mapping(&check.settings))];
        // Otherwise an answer within the time limit, but after 1 s, would count as an outage.
        fields.extend(
            check.timeout.iter().flat_map(|timeout| [("timeout", time(*timeout)), ("slow", time(*timeout))]),
        );
        fields.extend(is_created.then(|| ("failsAtFirst", "true".to_owned())));
        let before = "Checked before the faults: if it fails there, nothing is injected and the verdict is inconclusive.";
        let differences: Vec<String> = differences
            .iter()
            .cloned()
            .chain((self.last.is_none() && has_faults).then(|| before.to_owned()))
            .collect();
        let name = self.stream(&check.name, mapping(&fields), &differences);
        match self.last {
            Some((step, waited)) => {
                let why = if self.ending.is_zero() {
                    format!(
                        "The original asks {} after step {step}. recoup asks all the time, and every failure must be over when \
                     the original would give up.",
                        time(waited)
                    )
                } else {
                    format!(
                        "The original asks {} after the pods of step {step} are gone. This budget includes the whole {} that \
                         they may take, so it can pass what the original fails: shorten it to what you expect.",
                        time(waited),
                        time(self.ending)
                    )
                };
                // No failure may follow before the moment at which the original asks.
                self.stable = self.stable.max(waited);
                let label =
                    format!("{name} after step {step}, check {}", self.milestones.matches("- {").count() + 1);
                let label = if self.milestones.contains(&format!("stable: {name}}}")) {
                    label
                } else {
                    format!("{name} holds")
                };
                self.milestone(
                    &why,
                    &label,
                    &format!("{{stable: {name}}}"),
                    &format!("{{step: {step}}}"),
                    self.ending + waited + check.patience(),
                );
            }
            None if has_faults => {}
            None => {
                let why = "The original asks once; recoup asks all the time. If it never answers, the verdict is inconclusive.";
                self.assertions += &format!(
                    "{}        - gap: {{of: {name}, max: {}}}\n",
                    comment(8, why),
                    time(check.retries)
                );
            }
        }
    }
}

/// The suite of a draft, or why it would test nothing.
pub fn write(draft: &Draft, name: &str) -> Result<String, &'static str> {
    let mut suite = Suite { stable: STABLE, ..Suite::default() };
    suite.setup.extend((!draft.setup.is_empty()).then(|| apply(4, &draft.setup, "")));
    // What is applied before the first real fault is what that fault is about.
    let first =
        draft.items.iter().position(|item| fault_of(item).is_some_and(|fault| fault.objects.is_empty()));
    let has_faults = draft.items.iter().any(|item| fault_of(item).is_some());
    if draft.lost_fault && first.is_none() {
        return Err("none of its faults is translated");
    }
    for (n, item) in draft.items.iter().enumerate() {
        let later = &draft.items[n + 1..];
        match &item.action {
            Action::Fault(fault) if first.is_some_and(|first| n < first) => {
                suite.setup += &(comments(4, &item.differences) + &apply(4, &fault.objects, ""));
            }
            Action::Fault(fault) => {
                let is_checked = later.iter().any(|item| matches!(item.action, Action::Check(_)));
                suite.fault(fault, &item.differences, later, is_checked);
            }
            Action::Wait(wait) if wait.is_zero() => {}
            Action::Wait(wait) => {
                suite.step(&item.differences, &format!("        - wait: {}\n", time(*wait)));
                suite.last.iter_mut().for_each(|(_, waited)| *waited += *wait);
            }
            Action::Check(check) => suite.check(check, &item.differences, has_faults),
        }
    }
    if suite.milestones.is_empty() && suite.assertions.is_empty() {
        if !has_faults {
            return Err("it has no fault and no check that recoup can translate");
        }
        let why = "The original checks nothing that recoup can, so only the cluster's API is judged. Add streams of your own.";
        suite.assertions +=
            &format!("{}        - gap: {{of: api/write/lb/reused, max: 15s}}\n", comment(8, why));
    }
    if suite.step_count == 0 {
        suite.step(&[], &format!("        - wait: {}\n", time(PLAIN)));
    }
    Ok(text(draft, name, &suite))
}

fn text(draft: &Draft, name: &str, suite: &Suite) -> String {
    let mut text = comments(0, &draft.differences);
    text.extend(draft.untranslated.iter().map(|one| comment(0, &format!("NOT TRANSLATED, {one}"))));
    let title = Some(draft.title.trim()).filter(|title| !title.is_empty()).unwrap_or("The cluster recovers");
    let partly = if draft.untranslated.is_empty() { "" } else { " (translated only in part)" };
    let hypothesis = json!(format!("{title}{partly}"));
    text += &format!(
        "apiVersion: {API_VERSION}\nkind: Experiment\nmetadata: {{name: {name}}}\nspec:\n  hypothesis: {hypothesis}\n  profile: ha\n"
    );
    let part =
        |key: &str, lines: &str| if lines.is_empty() { String::new() } else { format!("{key}:\n{lines}") };
    text += &(part("  setup", &suite.setup) + &part("  streams", &suite.streams));
    for (key, length, usual) in [("stable", suite.stable, STABLE), ("observe", suite.observe, OBSERVE)] {
        text.extend((length > usual).then(|| format!("  {key}: {}\n", time(length))));
    }
    if draft.items.iter().filter_map(fault_of).any(|fault| fault.has_bystanders) {
        text += &comment(
            2,
            "The original does not look at these. Remove the ones that should fail the experiment.",
        );
        text += "  expects: [{leaseMoves: any}, {leaderMoves: any}, {nodeNotReady: any}, {containerRestarts: {on: any}}]\n";
    }
    text += "  variants:\n    - name: default\n";
    text + &part("      steps", &suite.steps)
        + &part("      milestones", &suite.milestones)
        + &part("      assertions", &suite.assertions)
}
