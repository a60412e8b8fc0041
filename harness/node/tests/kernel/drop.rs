//! Tests of rules that drop packets.

use recoup_action::action::{Capability, Direction, DropRule, NodeAction};

use crate::fixture::{
    agent::{Undo, act, capabilities},
    network::{Network, OTHER_HOST, OTHER_PORT, PEER, TARGET, echoes, responds},
};

const TAG: &str = "run-1/2";

fn drop_packets(ports: &[u16], only: Option<Direction>) -> Undo {
    let undo = Undo::prepare(NodeAction::DropRemove { tag: TAG.into() });
    let rule = DropRule { tag: TAG.into(), peers: vec![PEER.into()], ports: ports.to_vec(), only };
    act(&NodeAction::DropAdd { rule });
    undo
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn one_port_of_a_peer_is_cut_off_from_the_node_and_its_pods() {
    let network = Network::new();
    assert!(capabilities().contains(&Capability::PacketFilter));
    let undo = drop_packets(&[2380], None);
    assert_eq!([TARGET, OTHER_PORT, OTHER_HOST].map(responds), [false, true, true]);
    assert_eq!([TARGET, OTHER_PORT].map(|server| network.handshakes_of_pod(server, 1).len()), [0, 1]);
    undo.assert_pending(&["--comment \"recoup:run-1/2\" -j DROP"]);
    undo.execute();
    assert!(responds(TARGET));
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn every_dropped_packet_is_counted() {
    let _network = Network::new();
    let undo = drop_packets(&[], Some(Direction::Incoming));
    let (returned, _) = echoes(TARGET, 50);
    let counted = act(&NodeAction::DropCount { tag: TAG.into() }).packets;
    undo.execute();
    let (after, _) = echoes(TARGET, 50);
    print!("{returned} of 50 return, {counted} counted, {after} return after: ");
    assert_eq!((returned, counted, after), (0, 50, 50));
}
