//! Writes a draft as a suite.

use std::time::Duration;

use recoup_model::{suite::API_VERSION, yaml};
use serde_json::{Value, json};

use crate::{
    draft::{Action, Check, Draft, Fault, Item, Recovery},
    error::DraftError,
    text::{comment, mapping, scalar, slug, time},
};

/// The recovery budget if the original has no timeout.
const RECOVERY: Duration = Duration::from_secs(120);
/// The minimum duration of a fault that stays active until the original experiment finishes.
const SHORTEST_FAULT: Duration = Duration::from_secs(30);
/// The minimum budget of a check. Shorter times are too close to the stream's period to measure.
const SHORTEST_BUDGET: Duration = Duration::from_secs(1);
/// recoup's defaults for the suite fields `stable` and `observe`.
const STABLE: Duration = Duration::from_secs(3);
const OBSERVE: Duration = Duration::from_secs(60);
/// How long the checks run in an experiment without faults.
const PLAIN: Duration = Duration::from_secs(10);

/// The sections of a suite, as lines of YAML.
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
    /// The step number of the last fault, and the total wait time since that fault.
    last: Option<(usize, Duration)>,
    /// The original's timeout for the pods of the last fault to terminate.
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

/// Formats an `apply` step as a YAML list item.
fn apply(indent: usize, objects: &[Value], more: &str) -> String {
    let lines = format!("{more}{}", yaml::write(&json!({ "objects": objects })));
    format!(
        "{:indent$}- apply:\n{}",
        "",
        lines.lines().map(|line| format!("{:indent$}    {line}\n", "")).collect::<String>()
    )
}

impl Check {
    /// Returns the longest time that the original check can take, including retries.
    fn max_duration(&self) -> Duration {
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

    /// Declares a stream unless an identical stream exists, and returns its name.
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

    /// Adds the step and the recovery condition of a fault. `later` contains the items that follow the fault.
    fn fault(&mut self, fault: &Fault, differences: &[String], later: &[Item], is_checked: bool) {
        let mut fields = fault.fields.clone();
        let mut differences = differences.to_vec();
        if fault.lasts_to_the_end {
            let each = later.iter().map(|item| match &item.action {
                Action::Wait(wait) => *wait,
                Action::Check(check) => check.max_duration(),
                Action::Fault(_) => Duration::ZERO,
            });
            let rest: Duration = each.sum();
            fields.push(("for", time(rest.max(SHORTEST_FAULT))));
            let longer = format!(
                "The original fault stops when the experiment finishes. In recoup, it lasts {}.",
                time(SHORTEST_FAULT)
            );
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
            "The original checks nothing after this fault. recoup added this condition, because a PASS \
             requires a measurement."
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
        let (namespace, service) = &check.target;
        let is_created = self.created.iter().any(|object| {
            let is_target = service.as_ref().map_or(
                check.kind == "pods" && object["kind"] != "Service" && object["spec"].is_object(),
                |name| object["kind"] == "Service" && object["metadata"]["name"] == **name,
            );
            is_target && object["metadata"]["namespace"].as_str().unwrap_or("default") == namespace
        });
        let mut fields = vec![(check.kind, mapping(&check.settings))];
        // Set `slow` too. Otherwise, a response that takes more than 1 s would count as an outage despite the
        // timeout.
        fields.extend(
            check.timeout.iter().flat_map(|timeout| [("timeout", time(*timeout)), ("slow", time(*timeout))]),
        );
        fields.extend(is_created.then(|| ("failsAtFirst", "true".to_owned())));
        let before = "If this check fails before the faults, recoup injects nothing and the verdict is \
                      inconclusive.";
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
                        "The original checks once, {} after step {step}. recoup checks continuously, and \
                         failures must stop before the original check would time out.",
                        time(waited)
                    )
                } else {
                    format!(
                        "The original checks once, {} after the pods of step {step} have terminated. This \
                         budget includes the full {} allowed for termination, so recoup may pass where the \
                         original fails. Reduce the budget to the time that you expect.",
                        time(waited),
                        time(self.ending)
                    )
                };
                // The stream must stay free of failures until the time of the original check.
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
                    self.ending + waited + check.max_duration(),
                );
            }
            None if has_faults => {}
            None => {
                let why = "The original checks once, but recoup checks continuously. If the check never \
                           succeeds, the verdict is inconclusive.";
                self.assertions += &format!(
                    "{}        - gap: {{of: {name}, max: {}}}\n",
                    comment(8, why),
                    time(check.retries)
                );
            }
        }
    }
}

/// Writes a draft as a suite. Fails if the suite would test nothing.
pub fn write(draft: &Draft, name: &str) -> Result<String, DraftError> {
    let mut suite = Suite { stable: STABLE, ..Suite::default() };
    suite.setup.extend((!draft.setup.is_empty()).then(|| apply(4, &draft.setup, "")));
    // Objects that are applied before the first disruptive fault are its targets, so they belong in `setup`.
    let first =
        draft.items.iter().position(|item| fault_of(item).is_some_and(|fault| fault.objects.is_empty()));
    let has_faults = draft.items.iter().any(|item| fault_of(item).is_some());
    if draft.lost_fault && first.is_none() {
        return Err(DraftError::NoFaults);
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
            return Err(DraftError::Empty);
        }
        let why = "The original has no checks that recoup can translate, so this suite checks only the \
                   Kubernetes API. Add streams for your application.";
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
    if draft.items.iter().filter_map(fault_of).any(|fault| fault.has_side_effects) {
        text += &comment(
            2,
            "The original ignores these side effects. Remove any that should fail the experiment.",
        );
        text += "  expects: [{leaseMoves: any}, {leaderMoves: any}, {nodeNotReady: any}, {containerRestarts: {on: any}}]\n";
    }
    text += "  variants:\n    - name: default\n";
    text + &part("      steps", &suite.steps)
        + &part("      milestones", &suite.milestones)
        + &part("      assertions", &suite.assertions)
}
