//! Results of `services` steps.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Percentile;
use crate::{humanize, time::Span};

/// How long new Services took to respond to one node, as the number of Services grew.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServiceGrowth {
    /// The node.
    pub node: String,
    /// The measurements for each number of Services, in order.
    pub stages: Vec<ServiceStage>,
    /// Increase of the time to the first response, in seconds per 1,000 Services (Theil–Sen slope). None if
    /// it is unknown.
    pub per_thousand: Option<f64>,
    /// Lower end of the 95 % confidence interval of `perThousand`.
    pub per_thousand_low: Option<f64>,
    /// Upper end of the 95 % confidence interval of `perThousand`.
    pub per_thousand_high: Option<f64>,
    /// Whether the increase is larger in the second half of the Services than in the first, beyond both confidence intervals.
    pub accelerates: Option<bool>,
    /// The number of new Services at the end of the step that did not respond within 60 s.
    pub unanswered: u32,
    /// The time since kube-proxy last synced its rules, at the end of the step. Null if kube-proxy did not
    /// report it.
    #[serde(default)]
    pub synced: Option<Span>,
    /// The time since a change last reached kube-proxy, at the end of the step. Null if kube-proxy did not
    /// report it.
    #[serde(default)]
    pub queued: Option<Span>,
    /// kube-proxy's mode, for example `iptables`. Null if kube-proxy did not report it.
    pub mode: Option<String>,
}

impl ServiceGrowth {
    /// Names kube-proxy and its mode, for example `kube-proxy in iptables mode`.
    pub fn proxy(&self) -> String {
        let mode = self.mode.as_ref().map(|mode| format!(" in {mode} mode"));
        format!("kube-proxy{}", mode.unwrap_or_default())
    }

    /// The increase per 1,000 Services, for example `0.3 s (0.2 s to 0.4 s), faster than linear`; none if it
    /// is unknown.
    pub fn describe(&self) -> Option<String> {
        let seconds = |seconds: f64| humanize::seconds(seconds.max(0.0));
        let interval = self.per_thousand_low.zip(self.per_thousand_high);
        let interval = interval.map(|(low, high)| format!(" ({} to {})", seconds(low), seconds(high)));
        let shape = match self.accelerates {
            Some(true) => ", faster than linear",
            Some(false) => ", not measurably faster than linear",
            None => "",
        };
        Some(format!("{}{}{shape}", seconds(self.per_thousand?), interval.unwrap_or_default()))
    }
}

/// The measurements with one number of Services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServiceStage {
    /// The number of Services.
    pub services: u32,
    /// The median time from the creation of a new Service to its first response. The interval includes the
    /// time between two requests, 20 ms.
    pub new: Percentile,
    /// The response times of the echo pods' existing Service on new connections. Empty for control plane
    /// nodes, which do not send these requests.
    pub old: Vec<Percentile>,
    /// kube-proxy's work while these Services were created and measured. Null if kube-proxy did not report
    /// it.
    #[serde(default)]
    pub proxy: Option<ProxyUse>,
}

/// The work of a node's kube-proxy during one stage of a `services` step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProxyUse {
    /// The duration of the stage.
    pub during: Span,
    /// The CPU time of kube-proxy and its child processes.
    pub cpu: Span,
    /// The mean duration of a rule sync (`kubeproxy_sync_proxy_rules_duration_seconds`); none without a sync.
    pub sync: Option<Span>,
    /// The mean time from a change of endpoints until the rules contain it
    /// (`kubeproxy_network_programming_duration_seconds`).
    pub programming: Option<Span>,
    /// The number of rules at the end of the stage. In ipvs mode, the number of virtual servers and their
    /// endpoints.
    pub rules: Option<u64>,
}
