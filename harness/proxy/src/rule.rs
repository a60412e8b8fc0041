//! Proxy rules, and how they select the requests and connections to affect.

use recoup_model::{
    cluster::{client::Client, request::ApiRequest},
    faults::{RequestFault, RequestsStep, WatchFault},
    random::SplitMix64,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Peer;

/// A `requests` step, with the targets that were resolved when it began.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The step's number.
    pub step: u32,
    /// The step's settings.
    pub settings: RequestsStep,
    /// The rule affects only instances on these nodes. An empty list means all nodes.
    pub nodes: Vec<String>,
    /// If set, the rule affects only the pod with this name.
    pub pod: Option<String>,
    /// The seed for `share`.
    pub seed: u64,
    /// The resourceVersion at which stale lists are served.
    pub revision: u64,
}

impl Rule {
    /// Returns the maximum number of requests that the rule affects, if it has a limit.
    pub(crate) fn quota(&self) -> Option<u32> {
        let is_single = self.settings.duration.is_none() && !self.settings.hits_all_open();
        self.settings.times.or(is_single.then_some(1))
    }
}

/// The state of a rule that is installed in the proxy.
pub(crate) struct ActiveRule {
    pub rule: Rule,
    pub request_fault: RequestFault,
    /// The number of requests or connections affected so far.
    pub hits: watch::Sender<u32>,
    /// Cancelled when the rule is removed.
    pub over: CancellationToken,
    /// Whether the rule is still waiting for the exercise to reach its `fromAction`.
    pub is_dormant: bool,
    /// Cancelled when the exercise finishes.
    pub exercised: CancellationToken,
    /// Cancelled once the revision for stale lists is known.
    pub has_view: CancellationToken,
    client: Client,
    matches: u32,
    taken: u32,
    random: SplitMix64,
}

impl ActiveRule {
    pub fn new(rule: Rule, request_fault: RequestFault) -> ActiveRule {
        ActiveRule {
            request_fault,
            hits: watch::Sender::new(0),
            over: CancellationToken::new(),
            is_dormant: rule.settings.matching.from_action.is_some(),
            exercised: CancellationToken::new(),
            client: rule.settings.of.all_replicas(),
            has_view: CancellationToken::new(),
            matches: 0,
            taken: 0,
            random: SplitMix64(rule.seed),
            rule,
        }
    }

    /// Counts a matching request, or a matching connection if `request` is `None`. Returns true if the rule
    /// must inject its fault, given `nth`, `times` and `share`.
    pub fn take(&mut self, peer: &Peer, request: Option<&ApiRequest>) -> bool {
        let Rule { settings, nodes, pod, .. } = &self.rule;
        let matches = !self.is_dormant
            && peer.clients.contains(&self.client)
            && (nodes.is_empty() || nodes.contains(&peer.instance.node))
            && pod.as_ref().is_none_or(|pod| *pod == peer.instance.name)
            && request.is_none_or(|request| settings.matching.matches(request));
        self.matches += u32::from(matches);
        let is_affected = matches
            && self.matches >= settings.nth.unwrap_or(1)
            && self.rule.quota().is_none_or(|quota| self.taken < quota)
            && settings.share.is_none_or(|share| self.random.draw() % 1_000_000 < u64::from(share.0));
        self.taken += u32::from(is_affected);
        is_affected
    }
}

/// A fault that a rule injects into a watch.
pub(crate) struct WatchInjection {
    pub fault: WatchFault,
    /// Cancelled at the end of a rule with a duration.
    pub until: Option<CancellationToken>,
    /// Cancelled at the end of the experiment.
    pub released: CancellationToken,
}
