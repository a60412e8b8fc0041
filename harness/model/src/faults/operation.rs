use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Declared, Effect, EvidenceCheck, Fault, Injection, Site, all};
use crate::{
    actions::{DriverAction, DriverCommand},
    defaults::seconds,
    time::Span,
};

/// `operation:` asks the cluster's vendor for something that only it can do, as a failover of etcd. The vendor's driver
/// carries it out (docs/guides/acceptance.md).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Operation {
    /// The operation's name, as its driver knows it.
    pub name: String,
    /// Duration, if it lasts until it is undone.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// Time limit for carrying it out (default 2m).
    #[serde(default = "seconds::<120>")]
    pub within: Span,
    /// Say here if the step may lose writes or replace etcd members. That then does not fail the experiment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Declared>,
    /// The driver's path; recoup fills it in from its command line.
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
        Some("a vendor's operations")
    }

    fn describe(&self, _nodes: &str) -> String {
        let duration = super::lasting(self.duration);
        format!("operation {} of the vendor{duration}", self.name)
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let driver = self.driver.clone().ok_or("no driver of the vendor is given (--driver)")?;
        let ask = |command| {
            let driver = driver.clone();
            let name = self.name.clone();
            let within = self.within;
            DriverAction { driver, name, command, within }
        };
        let shows = |check: &str, within| {
            EvidenceCheck::new(site.node, check, ask(DriverCommand::Evidence), within, |seen| seen.changed)
        };
        let last = shows("the vendor's driver says that it still lasts", Duration::ZERO);
        Ok(Injection {
            undo: all([ask(DriverCommand::Undo)]),
            actions: all([ask(DriverCommand::Inject)]),
            checks: vec![shows("the vendor's driver says that it took effect", self.within.0)],
            final_checks: self.duration.map(|_| last).into_iter().collect(),
            ..Injection::default()
        })
    }
}
