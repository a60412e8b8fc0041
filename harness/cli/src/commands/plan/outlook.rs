//! Says whether a run with the same options would run an experiment.

use anyhow::Result;
use recoup_clusters::Profile;
use recoup_engine::requirements::{Decision, decide, missing_release, predict_quorum_loss, profile_lacks};
use recoup_model::{
    action::Capability,
    cluster::risk::{Inspection, Risk},
    plan::{
        Plan, ResolvedPlan,
        requirements::{Requirements, requirements},
    },
    result::{Reason, ReasonKind},
};
use recoup_runner::Consent;
use serde_json::{Value, json};

use super::Source;

/// What a run would do with an experiment.
pub(super) struct Outlook {
    /// The reasons why the experiment would be skipped.
    pub skipped: Vec<Reason>,
    /// Whether only the fault would be skipped, because the cluster cannot survive it. The experiment then fails.
    pub will_fail: bool,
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
        let mut will_fail: bool = false;
        let (plan, mut skipped) = match source.cluster.as_deref() {
            Some(cluster) => {
                let capabilities: Vec<Capability> = [cluster.capabilities(), &source.assumed].concat();
                let Decision { mut plan, mut skipped, spared } = decide(plan, cluster, &capabilities, risks);
                if skipped.is_empty() {
                    if let Some(fault) = predict_quorum_loss(&plan, cluster, &capabilities).await {
                        will_fail = fault.fails;
                        skipped.push(ReasonKind::Unmet.skip(fault.why));
                    }
                    plan.untested.extend(spared);
                }
                (plan, skipped)
            }
            None => (
                plan.clone(),
                [profile_lacks(plan, profile), kind_config_lacks(&requirements(plan), profile)].concat(),
            ),
        };
        if let Some(missing) = consent.missing_driver(&plan).or_else(|| missing_release(&plan)) {
            // A run skips such an experiment before it considers the fault.
            will_fail = false;
            skipped.push(missing);
        }
        let needs = if skipped.is_empty() { requirements(&plan).capabilities } else { Vec::new() };
        let assumed = needs
            .iter()
            .filter(|needed| **needed != Capability::Disposable && source.assumed.contains(needed))
            .map(ToString::to_string)
            .collect();
        (plan, Outlook { skipped, will_fail, assumed })
    }

    /// The plan's JSON, with the keys of this outlook.
    pub fn json(&self, plan: &ResolvedPlan, inspection: Option<&Inspection>) -> Result<Value> {
        let mut value = serde_json::to_value(plan)?;
        value["willRun"] = json!(self.skipped.is_empty());
        value["skipped"] = self.skipped.iter().map(Reason::to_string).collect();
        value["willFail"] = json!(self.will_fail);
        value["assumed"] = json!(self.assumed);
        value["untested"] = json!(plan.untested);
        if let Some(inspection) = inspection {
            value["risks"] = json!(inspection.risks);
            value["uninspected"] = json!(inspection.uninspected);
            value["unread"] = json!(inspection.unread);
        }
        Ok(value)
    }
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
