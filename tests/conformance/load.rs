//! Request load: every verb is sent on schedule, and the created objects are cleaned up.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use recoup_clusters::{Cluster, LoadSettings};
use recoup_engine::{
    load::{Generator, Totals},
    recorder::Clock,
};
use recoup_model::{
    action::NodeAction,
    actions::ApiAction,
    cluster::topology::NodeRole,
    faults::{LoadStep, LoadVerb},
    plan::load_schedule::Schedule,
    record::load_slice::{Slice, VerbSlice},
    snapshot::NAMESPACE,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Twenty requests a second for five seconds, with every verb.
const LOAD: &str = r#"{
    "mix": {"list": 1, "get": 1, "watch": 1, "create": 2, "update": 1, "delete": 1},
    "rate": "20/s", "for": "5s", "connections": 4
}"#;

async fn run(cluster: &dyn Cluster, load: &LoadStep) -> (Totals, BTreeMap<LoadVerb, VerbSlice>, u64) {
    let expected = LoadSettings::of(load);
    let target = cluster.load(&expected).await.unwrap();
    let slices: Arc<Mutex<Vec<Slice>>> = Arc::default();
    let collected = Arc::clone(&slices);
    let generator = Generator {
        target: Arc::clone(&target),
        schedule: Schedule::new(load, 1),
        connections: load.connections,
        timeout: load.timeout.0,
        step: 1,
        clock: Clock::start(),
        cancel: CancellationToken::new(),
        end: Arc::new(usize::MAX.into()),
    };
    let totals =
        generator.run(Instant::now(), move |slice| collected.lock().unwrap().push(slice)).await.unwrap();
    let mut verbs: BTreeMap<LoadVerb, VerbSlice> = BTreeMap::new();
    let slices = slices.lock().unwrap().clone();
    assert_eq!(slices.len(), 5, "a slice per second");
    for (verb, slice) in slices.iter().flat_map(|slice| &slice.verbs) {
        verbs.entry(*verb).or_default().merge(slice);
    }
    let left = target.left().await.unwrap();
    (totals, verbs, left)
}

pub async fn every_verb_succeeds_and_leaves_no_objects(cluster: &dyn Cluster) {
    let load: LoadStep = serde_json::from_str(LOAD).unwrap();
    let (totals, verbs, left) = run(cluster, &load).await;
    assert_eq!((totals.due, totals.sent, totals.answered), (100, 100, 100), "{verbs:?}");
    let kinds: Vec<LoadVerb> = verbs.keys().copied().collect();
    assert_eq!(
        kinds,
        [
            LoadVerb::List,
            LoadVerb::Get,
            LoadVerb::Watch,
            LoadVerb::Create,
            LoadVerb::Update,
            LoadVerb::Delete
        ]
    );
    // The 32 initial objects remain, plus those that were created and not deleted.
    let created = verbs[&LoadVerb::Create].answered;
    let deleted = verbs[&LoadVerb::Delete].answered;
    assert!((32 + created - deleted.min(created)..=32 + created).contains(&left), "{left} of {created} made");
    let node = cluster.fingerprint().with_role(NodeRole::ControlPlane).next().unwrap().name.clone();
    let clear = async || cluster.request(&ApiAction::RemoveLoad).await.unwrap().changed;
    let shows = async || {
        let snapshot = cluster.act(&node, &NodeAction::Snapshot).await.unwrap().snapshot;
        snapshot.iter().any(|line| line.starts_with(NAMESPACE))
    };
    assert!(shows().await, "the snapshot lacks the load's namespace");
    assert!(clear().await, "nothing was there to remove");
    assert!(!shows().await, "the snapshot still shows the load's namespace");
    let expected = LoadSettings::small();
    let target = cluster.load(&expected).await.unwrap();
    assert_eq!(target.left().await.unwrap(), 32, "objects of an earlier load remain");
    assert!(clear().await);
    assert_eq!(target.left().await.unwrap(), 0);
    assert!(!clear().await, "removed twice");
}
