//! Says whether a run with the same options would run an experiment.

use anyhow::Result;
use recoup_clusters::Profile;
use recoup_engine::requirements::{Decision, decide, missing_release, profile_lacks};
use recoup_model::{
    action::Capability,
    cluster::risk::{Inspection, Risk},
    faults::Target,
    humanize::list,
    plan::{
        Plan, ResolvedPlan,
        requirements::{Requirements, requirements},
    },
    result::{Reason, ReasonKind},
    schedule::{Rejection, Slot},
    secrets,
    trials::repetition::distinct,
};
use recoup_runner::Consent;
use serde_json::{Value, json};

use super::Source;

/// What a run would do with an experiment.
pub(super) struct Outlook {
    /// The reasons why the experiment would be skipped before it is scheduled.
    skipped: Vec<Reason>,
    /// The experiment's turns with their nodes. Empty without a cluster.
    pub slots: Vec<Slot>,
    /// The requirements that only a deployed node agent can verify.
    pub assumed: Vec<String>,
}

impl Outlook {
    /// Also returns the plan as it would run.
    pub async fn of(
        plan: &Plan,
        profile: &Profile,
        source: &Source,
        consent: &Consent,
        risks: &[Risk],
    ) -> (Plan, Outlook) {
        let mut slots: Vec<Slot> = Vec::new();
        let (plan, mut skipped) = match source.cluster.as_deref() {
            Some(cluster) => {
                let capabilities: Vec<Capability> = [cluster.capabilities(), &source.assumed].concat();
                let Decision { mut plan, mut skipped } = decide(plan, cluster, &capabilities);
                if skipped.is_empty() {
                    match source.preview.schedule(&plan, cluster, &capabilities, risks).await {
                        Ok(found) => slots = found,
                        Err(reason) => skipped.push(reason),
                    }
                }
                plan.untested.extend(slots.iter().flat_map(|slot| Rejection::summarize(&slot.spared)));
                (plan, skipped)
            }
            None => (
                plan.clone(),
                [profile_lacks(plan, profile), kind_config_lacks(&requirements(plan), profile)].concat(),
            ),
        };
        if let Some(missing) = consent.missing_driver(&plan).or_else(|| missing_release(&plan)) {
            // A run skips such an experiment before it considers the fault.
            slots.clear();
            skipped.push(missing);
        }
        let needs = if skipped.is_empty() { requirements(&plan).capabilities } else { Vec::new() };
        let assumed = needs
            .iter()
            .filter(|needed| **needed != Capability::Disposable && source.assumed.contains(needed))
            .map(ToString::to_string)
            .collect();
        (plan, Outlook { skipped, slots, assumed })
    }

    /// Whether a run would inject the faults, at least in one turn.
    pub fn will_run(&self) -> bool {
        self.skipped.is_empty()
            && (self.slots.is_empty() || self.slots.iter().any(|slot| slot.rejections.is_empty()))
    }

    /// The reasons for skipping the experiment, and its schedule, each with a heading.
    pub fn rows(&self) -> Vec<(&'static str, String)> {
        let mut rows: Vec<(&str, String)> =
            self.skipped.iter().map(|reason| ("SKIPPED", format!("it would be skipped: {reason}"))).collect();
        for slot in &self.slots {
            let subject: &str = if self.slots.len() > 1 { &slot.plan.id } else { "it" };
            let outcome: &str = match slot.fails() {
                true => "would fail without a fault",
                false if slot.awaits_members() => {
                    "would be skipped, unless recoup's pods find further etcd members"
                }
                false => "would be skipped",
            };
            let reasons = Rejection::summarize(&slot.rejections).into_iter();
            rows.extend(reasons.map(|why| ("SKIPPED", format!("{subject} {outcome}: {why}"))));
            let nodes: Vec<String> = nodes_of(slot);
            if slot.rejections.is_empty() && !nodes.is_empty() {
                rows.push(("schedule", format!("{}: {}", slot.plan.id, list(nodes))));
            }
        }
        rows
    }

    /// The plan's JSON, with the keys of this outlook.
    pub fn json(&self, plan: &ResolvedPlan, inspection: Option<&Inspection>) -> Result<Value> {
        let mut shown: ResolvedPlan = plan.clone();
        shown.hide_values();
        let mut value = serde_json::to_value(shown)?;
        let rejections = self
            .slots
            .iter()
            .filter(|_| !self.will_run())
            .flat_map(|slot| Rejection::summarize(&slot.rejections));
        let turn = |slot: &Slot| json!({"id": slot.plan.id, "nodes": nodes_of(slot), "skipped": Rejection::summarize(&slot.rejections)});
        value["willRun"] = json!(self.will_run());
        value["skipped"] = json!(distinct(self.skipped.iter().map(Reason::to_string).chain(rejections)));
        value["willFail"] = json!(self.slots.iter().any(Slot::fails));
        value["schedule"] = self.slots.iter().map(turn).collect();
        value["assumed"] = json!(self.assumed);
        value["untested"] = json!(plan.untested);
        if let Some(inspection) = inspection {
            value["risks"] = json!(inspection.risks);
            value["forecasts"] = json!(inspection.forecasts);
            value["uninspected"] = json!(inspection.uninspected);
            value["unread"] = json!(inspection.unread);
        }
        secrets::hide_in(&mut value);
        Ok(value)
    }
}

/// The nodes of a slot that are known before the experiment begins.
fn nodes_of(slot: &Slot) -> Vec<String> {
    let targets = slot.plan.steps.iter().filter_map(|step| step.on());
    distinct(targets.filter_map(|target| match target {
        Target::Node(name) => Some(name.clone()),
        _ => Some(slot.node_of(target)?.node.clone()),
    }))
}

/// Describes the requirements that the settings or the node image of a kind configuration rule out.
fn kind_config_lacks(needs: &Requirements, profile: &Profile) -> Vec<Reason> {
    let capabilities = needs.capabilities.iter().filter_map(|needed| {
        let setting = profile.kind_config.as_ref()?.rules_out(*needed)?;
        Some(format!("it needs {needed}, which `{setting}` in {} rules out", profile.name))
    });
    let too_old = profile.minor().filter(|minor| *minor < needs.minor).map(|minor| {
        format!("it needs Kubernetes 1.{} or later, and the node image has 1.{minor}", needs.minor)
    });
    capabilities.chain(too_old).map(|why| ReasonKind::Unmet.skip(why)).collect()
}
