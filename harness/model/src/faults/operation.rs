use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, Injection, Site, Target};
use crate::{
    action::{DriverCommand, NodeAction, ProviderOperation},
    defaults::seconds,
    time::Span,
};

/// `operation:` asks the cluster's provider for something that only it can do, as a failover of etcd. The provider's driver
/// carries it out (docs/acceptance.md).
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
    /// The driver's path; recoup fills it in from its command line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
}

impl Fault for Operation {
    fn on(&self) -> Option<&Target> {
        Some(&Target::Provider)
    }

    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn set_up(&self) -> Span {
        self.within
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Operation]
    }

    fn describe(&self, _nodes: &str) -> String {
        let duration = self.duration.map(|duration| format!(" for {duration}")).unwrap_or_default();
        format!("operation {} of the provider{duration}", self.name)
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let driver = self.driver.clone().ok_or("no driver of the provider is given (--driver)")?;
        let ask = |command| {
            let (driver, name, within) = (driver.clone(), self.name.clone(), self.within);
            NodeAction::Operate(ProviderOperation { driver, name, command, within })
        };
        let shows = |check: &str, within| {
            EvidenceCheck::new(site.node, check, ask(DriverCommand::Evidence), within, |seen| seen.changed)
        };
        let last = shows("the provider's driver says that it still lasts", Duration::ZERO);
        Ok(Injection {
            undo: vec![ask(DriverCommand::Undo)],
            actions: vec![ask(DriverCommand::Inject)],
            checks: vec![shows("the provider's driver says that it took effect", self.within.0)],
            final_checks: self.duration.map(|_| last).into_iter().collect(),
            ..Injection::default()
        })
    }
}
