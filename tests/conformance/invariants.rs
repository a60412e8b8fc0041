//! The data sources of the invariants: watches, node lease renewals and the audit log.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use recoup_clusters::{Attempt, Cluster, Nodes};
use recoup_model::{
    action::{Capability, NodeAction, Process, Signal},
    cluster::{
        observation::{Conn, Endpoint, Failure, FailureClass, Observation, Observed, holder_node},
        topology::NodeRole,
    },
    record::event::WatchEvent,
};
use tokio::time::{sleep, timeout};

use crate::{note, until};

/// Events arrive immediately in the simulation and within a second on a real cluster. The rest allows for contention.
const EVENT_TIMEOUT: Duration = Duration::from_secs(20);

fn attempt(number: u64) -> Attempt {
    Attempt { number, timeout: Duration::from_secs(5) }
}

/// The events that a watcher received.
#[derive(Default)]
struct WatchLog(Mutex<Vec<WatchEvent>>);

impl WatchLog {
    fn record(&self, news: WatchEvent) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(news);
    }

    fn news(&self) -> Vec<WatchEvent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn revisions(&self) -> Vec<u64> {
        let of = |news: &WatchEvent| match news {
            WatchEvent::Changed { revisions } => revisions.clone(),
            _ => Vec::new(),
        };
        self.news().iter().flat_map(of).collect()
    }

    /// Waits for an event that matches `expected`.
    async fn wait_for(&self, what: &str, expected: impl Fn(&WatchEvent) -> bool) {
        let poll = || async { self.news() };
        until(what, poll, |news: &Vec<WatchEvent>| news.iter().any(&expected)).await;
    }
}

fn endpoints(cluster: &dyn Cluster) -> Vec<Endpoint> {
    let planes = cluster.fingerprint().with_role(NodeRole::ControlPlane);
    std::iter::once(Endpoint::Lb).chain(planes.map(|node| Endpoint::Node(node.name.clone()))).collect()
}

/// Writes through every endpoint and returns the resulting revisions in order.
async fn write_through_endpoints(cluster: &dyn Cluster, numbers: std::ops::Range<u64>) -> Vec<u64> {
    let mut revisions = Vec::new();
    for number in numbers {
        for via in endpoints(cluster) {
            let write = Observation::ApiWrite { via, conn: Conn::Reused };
            let response = cluster.observe(&write, attempt(number)).await;
            let Ok(Observed::Acknowledged { revision: Some(revision), .. }) = response else {
                panic!("{}: {response:?}", write.stream())
            };
            assert!(revisions.last().is_none_or(|last| *last < revision), "{revision} after {revisions:?}");
            revisions.push(revision);
        }
    }
    revisions
}

/// A watcher through each endpoint receives each write once and in order.
pub async fn watchers_report_every_write(cluster: &dyn Cluster) {
    for (turn, through) in (0..).zip(endpoints(cluster)) {
        let log = WatchLog::default();
        let notify = |news| log.record(news);
        let writing = async {
            log.wait_for("an open watch", |news| matches!(news, WatchEvent::Opened { .. })).await;
            // Use different numbers for each endpoint: rewriting the same value would produce no event.
            let numbers = 100 + 20 * turn;
            let expected = write_through_endpoints(cluster, numbers..numbers + 10).await;
            let last = *expected.last().unwrap();
            let caught_up = |news: &WatchEvent| matches!(news, WatchEvent::Changed { revisions } if revisions.contains(&last));
            timeout(EVENT_TIMEOUT, log.wait_for("the last write", caught_up)).await.unwrap();
            expected
        };
        let expected = tokio::select! {
            ended = cluster.watch(&through, None, &notify) => panic!("the watch through {through} ended: {ended:?}"),
            expected = writing => expected,
        };
        assert_eq!(log.revisions(), expected, "through {through}");
        let news = log.news();
        let WatchEvent::Listed { revision } = news[0] else { panic!("a list first: {news:?}") };
        assert_eq!(news[1], WatchEvent::Opened { after: revision }, "through {through}");
        assert!(revision < expected[0], "through {through}");
    }
}

/// Killing a watcher's API server ends the watch. A later watch resumes or reports that it cannot.
pub async fn a_watcher_survives_its_server(cluster: &dyn Cluster, nodes: &dyn Nodes) {
    let node = cluster.fingerprint().with_role(NodeRole::ControlPlane).last().unwrap().name.clone();
    let through = Endpoint::Node(node.clone());
    let log = WatchLog::default();
    let notify = |news| log.record(news);
    let before = Mutex::new(Vec::new());
    let killing = async {
        log.wait_for("an open watch", |news| matches!(news, WatchEvent::Opened { .. })).await;
        let expected = write_through_endpoints(cluster, 300..303).await;
        let last = *expected.last().unwrap();
        log.wait_for(
            "the last write",
            |news| matches!(news, WatchEvent::Changed { revisions } if revisions.contains(&last)),
        )
        .await;
        before.lock().unwrap().extend(expected);
        let kill = NodeAction::Signal { process: Process::KubeApiserver, signal: Signal::Kill, only: None };
        assert!(nodes.act(&node, &kill).await.unwrap().changed);
    };
    let (ended, ()) = timeout(Duration::from_secs(60), async {
        tokio::join!(cluster.watch(&through, None, &notify), killing)
    })
    .await
    .expect("a watch through a killed API server ends");
    assert!(ended.is_err_and(|failure| failure.class != FailureClass::Observer), "the watch must fail");
    assert_eq!(log.revisions(), *before.lock().unwrap());

    crate::healthy(cluster).await;
    let after = write_through_endpoints(cluster, 310..313).await;
    let last = *after.last().unwrap();
    let mut known = log.revisions();
    let mut lists = Vec::new();
    let mut from = known.last().copied();
    // Normally this takes at most two rounds: an expired watch, then a relist.
    for _ in 0..20 {
        let again = WatchLog::default();
        let notify = |news| again.record(news);
        let caught_up = |news: &WatchEvent| match news {
            WatchEvent::Changed { revisions } => revisions.contains(&last),
            WatchEvent::Listed { revision } => *revision >= last,
            _ => false,
        };
        let ended = tokio::select! {
            ended = cluster.watch(&through, from, &notify) => Some(ended),
            () = again.wait_for("all writes", caught_up) => None,
        };
        known.extend(again.revisions());
        let listed = |news: &WatchEvent| match news {
            WatchEvent::Listed { revision } => Some(*revision),
            _ => None,
        };
        lists.extend(again.news().iter().filter_map(listed));
        match ended {
            None => break,
            Some(Ok(())) if again.news().last() == Some(&WatchEvent::Expired) => from = None,
            // The server may still be starting.
            Some(_) => sleep(Duration::from_millis(500)).await,
        }
    }
    assert!(known.is_sorted_by(|a, b| a < b), "each once and in order: {known:?}");
    let covered = |revision: &u64| known.contains(revision) || lists.iter().any(|list| list >= revision);
    assert!(after.iter().all(covered), "{after:?} against {known:?} and lists up to {lists:?}");
}

/// Every kubelet's Lease renewals are visible through every etcd member.
pub async fn node_leases_are_renewed(cluster: &dyn Cluster) {
    let renewed = async |node: &str, number| {
        let response =
            cluster.observe(&Observation::NodeLease { node: node.to_owned() }, attempt(number)).await;
        match response {
            Ok(Observed::Renewed { revision }) => revision,
            other => panic!("nodelease/{node}: {other:?}"),
        }
    };
    let names: Vec<String> = cluster.fingerprint().nodes.iter().map(|node| node.name.clone()).collect();
    for node in names {
        let mut last = renewed(&node, 0).await;
        let mut seen = BTreeSet::from([last]);
        // Leases are renewed every 10 s, so any member must see two renewals within half a minute:
        // <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>
        for number in 1..=120 {
            let revision = renewed(&node, number).await;
            assert!(revision >= last, "{node}: {revision} after {last}");
            last = revision;
            seen.insert(revision);
            if seen.len() == 3 {
                break;
            }
            sleep(Duration::from_millis(250)).await;
        }
        assert!(seen.len() == 3, "{node} was renewed at {seen:?} within half a minute");
    }
    let unknown_node = Observation::NodeLease { node: "nobody".into() };
    assert_eq!(cluster.observe(&unknown_node, attempt(0)).await.unwrap_err().class, FailureClass::Observer);
}

/// The audit log attributes the scheduler's and controller-manager's writes to their Lease holders.
pub async fn audited_writes_name_the_lease_holder(cluster: &dyn Cluster) {
    if !cluster.capabilities().contains(&Capability::AuditLog) {
        let Failure { class, message, .. } = cluster.component_writes(EVENT_TIMEOUT).await.unwrap_err();
        assert_eq!(class, FailureClass::Observer, "{message}");
        note(format!("skipped: the audit log: {message}"));
        return;
    }
    sleep(Duration::from_secs(3)).await;
    let long = Attempt { number: 0, timeout: Duration::from_secs(60) };
    for number in [1, 2] {
        cluster.observe(&Observation::Converge, Attempt { number, ..long }).await.unwrap();
    }
    let began = tokio::time::Instant::now();
    cluster.observe(&Observation::Schedule, Attempt { number: 7, ..long }).await.unwrap();
    let writes = cluster.component_writes(Duration::from_secs(60)).await.unwrap();
    let within =
        |act: &&recoup_clusters::AuditedWrite| act.ago <= began.elapsed() + Duration::from_millis(500);
    for (lease, verb, object) in [
        ("kube-scheduler", "create", "pods/binding recoup/"),
        ("kube-controller-manager", "create", "pods recoup"),
    ] {
        let response = cluster.observe(&Observation::Lease { name: lease.into() }, attempt(0)).await;
        let Ok(Observed::Lease { holder, .. }) = response else { panic!("{response:?}") };
        let node = holder_node(&holder);
        let by: Vec<_> = writes.iter().filter(|act| act.lease == lease).collect();
        assert!(
            by.iter().any(|act| act.verb == verb && act.object.starts_with(object)),
            "{lease}: {writes:#?}"
        );
        let latest = by.last().unwrap();
        assert_eq!(latest.node, node, "{latest:?}");
    }
    let binding = writes.iter().filter(|act| act.object.starts_with("pods/binding")).find(within);
    assert!(binding.is_some(), "the pod that was just scheduled is among the latest: {writes:#?}");
    assert!(writes.is_sorted_by(|a, b| a.ago >= b.ago), "the writes must be in chronological order");
    assert!(
        cluster.component_writes(Duration::ZERO).await.unwrap().is_empty(),
        "older writes must be omitted"
    );
}
