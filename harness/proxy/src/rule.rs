//! A rule, and its choice of what it hits.

use recoup_model::{
    cluster::{client::Client, request::ApiRequest},
    faults::{Harm, RequestsStep, WatchFault},
    random::SplitMix64,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Peer;

/// A `requests` step with what was found out when it began.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The step's number.
    pub step: u32,
    /// Its settings.
    pub settings: RequestsStep,
    /// Only instances on these nodes are hit; all if it is empty.
    pub nodes: Vec<String>,
    /// Only the pod with this name is hit.
    pub pod: Option<String>,
    /// The seed for `share`.
    pub seed: u64,
    /// The revision of an older view.
    pub revision: u64,
}

impl Rule {
    /// The number of hits after which it is over.
    pub(crate) fn quota(&self) -> Option<u32> {
        let is_single = self.settings.duration.is_none() && !self.settings.hits_all_open();
        self.settings.times.or(is_single.then_some(1))
    }
}

/// A rule while it is in the proxy.
pub(crate) struct Active {
    pub rule: Rule,
    pub harm: Harm,
    /// The number of hits.
    pub hits: watch::Sender<u32>,
    /// Cancelled when the rule is taken out.
    pub over: CancellationToken,
    /// It waits for its action of the exercise.
    pub is_dormant: bool,
    /// Cancelled at the end of that exercise.
    pub exercised: CancellationToken,
    /// Cancelled once the revision of its older view is known.
    pub has_view: CancellationToken,
    client: Client,
    matches: u32,
    taken: u32,
    random: SplitMix64,
}

impl Active {
    pub fn new(rule: Rule, harm: Harm) -> Active {
        Active {
            harm,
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

    /// Counts a request or, without one, a connection, if it matches; true if it is to be hit.
    pub fn take(&mut self, peer: &Peer, request: Option<&ApiRequest>) -> bool {
        let Rule { settings, nodes, pod, .. } = &self.rule;
        let matches = !self.is_dormant
            && peer.clients.contains(&self.client)
            && (nodes.is_empty() || nodes.contains(&peer.instance.node))
            && pod.as_ref().is_none_or(|pod| *pod == peer.instance.name)
            && request.is_none_or(|request| settings.matching.matches(request));
        self.matches += u32::from(matches);
        let is_hit = matches
            && self.matches >= settings.nth.unwrap_or(1)
            && self.rule.quota().is_none_or(|quota| self.taken < quota)
            && settings.share.is_none_or(|share| self.random.draw() % 1_000_000 < u64::from(share.0));
        self.taken += u32::from(is_hit);
        is_hit
    }
}

/// What a rule does to a watch.
pub(crate) struct Strike {
    pub fault: WatchFault,
    /// Cancelled at the end of a rule with a duration.
    pub until: Option<CancellationToken>,
    /// Cancelled at the end of the experiment.
    pub released: CancellationToken,
}
