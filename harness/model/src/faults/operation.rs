use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Declared, Effect, EvidenceCheck, Fault, Injection, InjectionError, Site, all};
use crate::{
    actions::{DriverAction, DriverCommand},
    defaults::seconds,
    time::Span,
};

/// `operation:` runs an operation that only the cluster's vendor can perform, such as an etcd failover.
/// recoup calls the vendor's driver, which you pass with `--driver`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Operation {
    /// The name of the operation, as defined by the driver.
    pub name: String,
    /// The duration of an operation that stays in effect until it is undone, for example `1m`.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// Time limit for the driver to run the operation (default 2m).
    #[serde(default = "seconds::<120>")]
    pub within: Span,
    /// Effects of the step that should not fail the experiment, for example `[writesLost, membersReplaced]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Declared>,
    /// The path of the driver. recoup sets this from `--driver`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
}

impl Fault for Operation {
    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn set_up(&self) -> Span {
        self.within
    }

    fn effects(&self) -> Vec<Effect> {
        Effect::Operation.with(&self.effects)
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some("vendor operations")
    }

    fn describe(&self, _nodes: &str) -> String {
        let duration = super::duration_suffix(self.duration);
        format!("vendor operation {}{duration}", self.name)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let driver = self.driver.clone().ok_or(InjectionError::MissingDriver)?;
        let driver_action = |command| {
            let driver = driver.clone();
            let name = self.name.clone();
            let within = self.within;
            DriverAction { driver, name, command, within }
        };
        let shows = |check: &str, within| {
            EvidenceCheck::new(site.node, check, driver_action(DriverCommand::Evidence), within, |seen| {
                seen.changed
            })
        };
        let last = shows("the vendor's driver reports that the operation is still in effect", Duration::ZERO);
        Ok(Injection {
            undo: all([driver_action(DriverCommand::Undo)]),
            actions: all([driver_action(DriverCommand::Inject)]),
            checks: vec![shows("the vendor's driver reports that the operation took effect", self.within.0)],
            final_checks: self.duration.map(|_| last).into_iter().collect(),
            ..Injection::default()
        })
    }
}
