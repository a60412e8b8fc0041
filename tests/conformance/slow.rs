//! Network delay: a rule slows handshakes, counts the delayed packets, and leaves nothing behind.

use recoup_clusters::Cluster;
use recoup_model::{
    action::{ActionReport, Capability, NodeAction},
    impairment::{DelayMethod, SlowRule},
    quantity::Percent,
    time::Span,
};

use crate::{actions::NodeHandle, note, until};

const DELAY: Span = Span::millis(100);
/// The tolerance for a median on a busy host, in milliseconds.
const SLACK: u128 = 40;

fn rule(tag: &str, peer: &str, delay: Span) -> SlowRule {
    SlowRule {
        tag: tag.into(),
        peers: vec![peer.to_owned()],
        ports: vec![6443],
        delay,
        jitter: Span::default(),
        loss: Percent::default(),
        bandwidth: None,
    }
}

fn add(rule: SlowRule, by: Option<DelayMethod>) -> NodeAction {
    NodeAction::SlowAdd { rule, life: Span::seconds(120), seed: 1, by }
}

fn remove(tag: &str) -> NodeAction {
    NodeAction::SlowRemove { tag: tag.into() }
}

impl NodeHandle {
    /// The median time of five TCP handshakes, in milliseconds.
    async fn handshake(&self, to: &str) -> u128 {
        let trips = self.act(NodeAction::RoundTrips { to: to.to_owned(), times: 5 }).await.round_trips;
        assert_eq!(trips.len(), 5, "some handshakes failed: {trips:?}");
        assert!(trips.is_sorted(), "{trips:?}");
        trips[2].0.as_millis()
    }

    /// The median handshake time while the mechanism `by` delays packets.
    async fn slowed(&self, to: &str, peer: &str, by: DelayMethod) -> u128 {
        let added = self.act(add(rule("conformance-means", peer, DELAY), Some(by))).await;
        assert_eq!(added.how.as_deref(), Some(by.name()));
        let took = self.handshake(to).await;
        self.act(remove("conformance-means")).await;
        took
    }
}

/// Delays the packets from a worker to the API server at the address `plane`.
pub async fn networks(cluster: &dyn Cluster, handle: &NodeHandle, plane: &str) {
    if !cluster.capabilities().contains(&Capability::SlowNetwork) {
        note("skipped: slow networks, because no node can delay packets");
        return;
    }
    let to = format!("{plane}:6443");
    let before = handle.act(NodeAction::Snapshot).await.snapshot;
    let quick = handle.handshake(&to).await;
    assert_eq!(
        handle.act(NodeAction::Snapshot).await.snapshot,
        before,
        "timing handshakes leaves something behind"
    );

    let count = |tag: &'static str| handle.act(NodeAction::SlowCount { tag: tag.into() });
    let added = handle.act(add(rule("conformance-1", plane, Span::seconds(2)), None)).await;
    assert!(added.changed && added.how.is_some(), "{added:?}");
    // Replaces the rule with the same tag.
    handle.act(add(rule("conformance-1", plane, DELAY), None)).await;
    let late = handle.handshake(&to).await;
    assert!(late.abs_diff(quick + 100) <= SLACK, "{quick} ms before, {late} ms by a rule of 100 ms");
    let held = |report: &ActionReport| report.slowed.is_some_and(|slowed| slowed.packets > 0);
    let counted = until("packets of the rule", || count("conformance-1"), held).await;
    let p50 = counted.slowed.map(|slowed| slowed.p50.0.as_millis()).unwrap_or_default();
    assert!(p50 == 0 || p50.abs_diff(100) <= SLACK, "{counted:?}");
    assert_ne!(handle.act(NodeAction::Snapshot).await.snapshot, before, "a slow rule does not show");

    assert_eq!(count("conformance-11").await.slowed, None, "another tag");
    assert!(!handle.act(remove("conformance-11")).await.changed);
    let removed = handle.act(remove("conformance-1")).await;
    assert!(removed.changed && held(&removed), "{removed:?}");
    assert!(!handle.act(remove("conformance-1")).await.changed, "removed twice");
    assert_eq!(count("conformance-1").await.slowed, None);
    let again = handle.handshake(&to).await;
    assert!(again <= quick + SLACK, "{quick} ms before, {again} ms after");
    assert_eq!(
        handle.act(NodeAction::Snapshot).await.snapshot,
        before,
        "a slow rule leaves something behind"
    );
    compare_delay_methods(handle, &to, plane).await;
}

/// If a node supports both netem and NFQUEUE, they must add the same delay.
async fn compare_delay_methods(handle: &NodeHandle, to: &str, plane: &str) {
    let mut lacking = None;
    for by in [DelayMethod::Netem, DelayMethod::Nfqueue] {
        let added = handle.try_act(add(rule("conformance-means", plane, DELAY), Some(by))).await;
        handle.act(remove("conformance-means")).await;
        match added {
            Ok(added) if added.how.as_deref() == Some(by.name()) => {}
            Ok(added) => lacking = Some(format!("{} is {:?} here", by.name(), added.how)),
            Err(error) => lacking = Some(format!("{} does not work here: {error}", by.name())),
        }
    }
    if let Some(lacking) = lacking {
        let line = lacking.lines().last().unwrap_or_default();
        note(format!("skipped: the comparison of netem and NFQUEUE: {line}"));
        return;
    }
    let netem = handle.slowed(to, plane, DelayMethod::Netem).await;
    let nfqueue = handle.slowed(to, plane, DelayMethod::Nfqueue).await;
    assert!(netem.abs_diff(nfqueue) <= SLACK, "netem {netem} ms, NFQUEUE {nfqueue} ms");
}
