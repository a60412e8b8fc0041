//! etcd's member list, recorded before the first fault.

use recoup_model::{
    cluster::{
        membership::{ListedMember, Membership},
        observation::{Failure, FailureClass},
    },
    record::event::Event,
    result::Verdict,
};

use super::common::Scenario;

const ETCD: &str = "signal: {process: etcd, on: raftLeader, signal: KILL}";
const KUBELET: &str = "signal: {process: kubelet, on: worker, signal: KILL}";

fn member(name: &str) -> ListedMember {
    let url = |port: u16| vec![format!("https://{name}.example:{port}")];
    ListedMember {
        id: format!("id-{name}"),
        name: name.into(),
        peer_urls: url(2380),
        client_urls: url(2379),
        learner: false,
        reachable: Some(true),
    }
}

/// An otherwise passing scenario with the given etcd member list.
fn listed(step: &str, target: &str, members: Vec<ListedMember>, failure: Option<Failure>) -> Scenario {
    let lines = "  assertions:\n    - gap: {of: api/write/lb/reused, max: 1s}";
    Scenario::new(step, lines, target).and(0.0, Event::MembersListed(Membership { members, failure }))
}

fn three() -> Vec<ListedMember> {
    ["cp1", "cp2", "cp3"].map(member).into()
}

/// Each kind of mismatch in the member list, with its message.
fn differing() -> Vec<(Vec<ListedMember>, &'static str)> {
    let with = |change: fn(&mut Vec<ListedMember>)| {
        let mut members = three();
        change(&mut members);
        members
    };
    vec![
        (with(|members| members.push(ListedMember { name: String::new(), ..member("x") })), "never started"),
        (with(|members| members[2].learner = true), "is a learner and cannot vote"),
        (with(|members| members.push(member("gone"))), "does not belong to any node of the cluster"),
        (with(|members| members[0].reachable = Some(false)), "does not accept connections"),
        (with(|members| drop(members.remove(1))), "cp2 has no etcd member"),
    ]
}

#[test]
fn a_member_list_mismatch_makes_quorum_experiments_inconclusive() {
    assert_eq!(listed(ETCD, "cp1", three(), None).judged().verdict, Verdict::Pass);
    for (members, words) in differing() {
        let result = listed(ETCD, "cp1", members, None).judged();
        assert_eq!(result.verdict, Verdict::Inconclusive, "{words}");
        let [reason] = &result.reason_texts()[..] else { panic!("{:?}", result.reason_texts()) };
        assert!(reason.starts_with("no fault was injected, because") && reason.contains(words), "{reason}");
        assert!(!result.notes.iter().any(|note| note.contains(words)), "reported twice: {:?}", result.notes);
    }
    let failure = Failure::new(FailureClass::Timeout, "no response within 2s");
    let result = listed(ETCD, "cp1", Vec::new(), Some(failure)).judged();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert!(
        result.reason_texts()[0].contains("etcd's member list cannot be read"),
        "{:?}",
        result.reason_texts()
    );
}

#[test]
fn a_member_list_mismatch_only_adds_a_note_to_other_experiments() {
    let plain = listed(KUBELET, "w1", three(), None).judged();
    assert_eq!(plain.verdict, Verdict::Pass, "{:?}", plain.reason_texts());
    assert!(!plain.notes.iter().any(|note| note.contains("member list")), "{:?}", plain.notes);
    for (members, words) in differing() {
        let result = listed(KUBELET, "w1", members, None).judged();
        assert_eq!(result.verdict, Verdict::Pass, "{words}: {:?}", result.reason_texts());
        assert!(result.notes.iter().any(|note| note.contains(words)), "{words}: {:?}", result.notes);
    }
}
