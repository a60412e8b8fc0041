//! etcd's member list is compared with the nodes before any fault is injected.

use std::sync::{Arc, Mutex};

use recoup_clusters::{ClusterRequest, ProfileNode, Provider};
use recoup_engine::Session;
use recoup_model::{
    action::NodeAction,
    cluster::{membership::ListedMember, topology::NodeRole},
    record::event::Event,
    result::{ExperimentResult, Verdict},
};
use recoup_tests::{
    faulty::{FaultyProvider, Interception},
    offline::{CLUSTER, TestEnvironment, plan},
};

/// A stale member: its node was removed, but it is still in the member list.
fn surplus() -> ListedMember {
    ListedMember {
        id: "dead".into(),
        name: "recoup-ha-control-plane4".into(),
        peer_urls: vec!["https://172.18.0.99:2380".into()],
        client_urls: vec!["https://172.18.0.99:2379".into()],
        learner: false,
        reachable: Some(false),
    }
}

/// Runs an experiment on a cluster with these extra etcd members. Also returns the node actions.
async fn run(
    environment: &mut TestEnvironment,
    id: &str,
    besides: &[ListedMember],
) -> (ExperimentResult, Vec<NodeAction>) {
    let done = Arc::new(Mutex::new(Vec::new()));
    let noting = Arc::clone(&done);
    environment.provider = Some(FaultyProvider::new(&environment.sim, move |action| {
        noting.lock().unwrap().push(action.clone());
        Interception::None
    }));
    let plan = plan(id).unwrap();
    let mut session: Session = environment.session(std::slice::from_ref(&plan), 1, |_| {}).unwrap();
    session.cluster("ha").await.unwrap();
    for member in besides {
        environment.sim.cluster("recoup-ha").unwrap().list_member(member.clone());
    }
    let result = session.experiment(&plan).await.unwrap();
    let done = done.lock().unwrap().clone();
    (result, done)
}

#[tokio::test(start_paused = true)]
async fn no_etcd_fault_is_injected_if_a_member_has_no_node() {
    // The second experiment would change etcd's flags before its baseline. That must be skipped too.
    for id in ["etcd/leader-loss/kill", "etcd/full-disk"] {
        let mut environment = TestEnvironment::new().unwrap();
        let (result, done) = run(&mut environment, id, &[surplus()]).await;
        assert_eq!(result.verdict, Verdict::Inconclusive, "{id}: {:?}", result.reason_texts());
        let [reason] = &result.reason_texts()[..] else { panic!("{:?}", result.reason_texts()) };
        for words in [
            "recoup-ha-control-plane4",
            "does not belong to any node",
            "etcd has 4 voting members",
            "a quorum needs 3",
        ] {
            assert!(reason.contains(words), "{id}: {reason}");
        }
        let records = environment.records();
        assert!(!records.iter().any(|record| matches!(record.event, Event::StepStarted { .. })), "{id}");
        let looks = |action: &NodeAction| matches!(action, NodeAction::Snapshot);
        assert!(done.iter().all(looks), "{id}: {done:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_learner_and_a_member_that_never_started_are_named() {
    let learner = ListedMember { learner: true, ..surplus() };
    let unstarted = ListedMember { name: String::new(), client_urls: Vec::new(), ..surplus() };
    for (member, words) in
        [(learner, "does not belong to any node"), (unstarted, "was added but never started")]
    {
        let (result, _) = run(&mut TestEnvironment::new().unwrap(), "etcd/member-loss", &[member]).await;
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert!(result.reason_texts()[0].contains(words), "{:?}", result.reason_texts());
    }
}

#[tokio::test(start_paused = true)]
async fn an_experiment_independent_of_quorum_runs_with_a_note() {
    let (result, _) =
        run(&mut TestEnvironment::new().unwrap(), "kubelet/crash-patterns/one", &[surplus()]).await;
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    assert!(
        result.notes.iter().any(|note| note.contains("does not belong to any node")),
        "{:?}",
        result.notes
    );
}

#[tokio::test(start_paused = true)]
async fn a_correct_member_list_is_recorded_without_a_note() {
    let mut environment = TestEnvironment::new().unwrap();
    let (result, _) = run(&mut environment, "etcd/leader-loss/kill", &[]).await;
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    assert!(!result.notes.iter().any(|note| note.contains("member list")), "{:?}", result.notes);
    let listed = environment.records().into_iter().find_map(|record| match record.event {
        Event::MembersListed(listed) => Some(listed.members.len()),
        _ => None,
    });
    assert_eq!(listed, Some(3));
}

/// Regression: only two of five members were stopped, so quorum was not lost and the experiment failed.
#[tokio::test(start_paused = true)]
async fn enough_members_are_stopped_to_lose_quorum() {
    for (control_planes, stopped) in [(5, 3), (4, 2), (2, 1)] {
        let environment = TestEnvironment::new().unwrap();
        let mut expected = ClusterRequest::new("ha", Some(CLUSTER.into())).unwrap();
        let mut nodes = vec![ProfileNode { role: NodeRole::ControlPlane, zone: None }; control_planes];
        nodes.extend(expected.profile.nodes.into_iter().filter(|node| node.role == NodeRole::Worker));
        expected.profile.nodes = nodes;
        environment.sim.obtain(&expected, &|_| ()).await.unwrap();
        let mut plan = plan("etcd/quorum-loss").unwrap();
        // Keep only the step that breaks the quorum.
        plan.steps.truncate(1);
        plan.milestones.clear();
        plan.assertions.clear();
        let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| {}).unwrap();
        let result = session.experiment(&plan).await.unwrap();
        let fault = result.faults.first().unwrap_or_else(|| panic!("{:?}", result.reason_texts()));
        assert_eq!(fault.targets.len(), stopped, "{control_planes} control plane nodes");
        let is_lost =
            |(check, held, _): &(String, bool, String)| check.starts_with("quorum was lost") && *held;
        assert!(
            fault.evidence.iter().any(is_lost),
            "{control_planes} control plane nodes: {:?}",
            fault.evidence
        );
    }
}
