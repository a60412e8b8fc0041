//! Behaviour of the model that no experiment would notice. All tests run under a paused clock.

use std::time::Duration;

use recoup_model::{
    action::{HoldMethod, NodeAction, Process, Signal, StaticPod, Unit},
    suite::WorkloadSpec,
};
use tokio::time::sleep;

use super::{SimCluster, SimProvider, Truth, model::timing::secs};
use crate::{ClusterHealth, ClusterRequest, Fixtures, Nodes, Observer, PROFILES, Provider};

fn requested(profile: &str, seed: u64) -> ClusterRequest {
    ClusterRequest { seed, ..ClusterRequest::new(profile, Some("t".into())).unwrap() }
}

fn signal(process: Process, signal: Signal) -> NodeAction {
    NodeAction::Signal { process, signal, only: None }
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_is_healthy_whatever_its_seed_and_stays_as_it_is() {
    for seed in 0..12 {
        for profile in PROFILES {
            let cluster = SimCluster::new(&requested(profile, seed), 1);
            assert_eq!(cluster.health().await, [""; 0], "{profile} {seed}");
            cluster.fixture(&WorkloadSpec::default()).await.unwrap();
            sleep(secs(120)).await;
            assert_eq!(cluster.truth(), [], "{profile} {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn failures_are_detected_and_recovered_within_the_configured_times() {
    for seed in 0..20 {
        let cluster = SimCluster::new(&requested("ha", seed), 1);
        let after = async |node: usize, action: NodeAction, happens: fn(&Truth) -> bool| {
            let name = cluster.fingerprint().nodes[node].name.clone();
            let began = cluster.lock_world().now;
            cluster.act(&name, &action).await.unwrap();
            sleep(secs(70)).await;
            let world = cluster.lock_world();
            let found = world.truth.iter().find(|(at, truth)| *at > began && happens(truth));
            (found.expect("it happens").0 - began).as_secs_f64()
        };
        let leader = cluster.lock_world().leader().unwrap();
        let manager = Process::KubeControllerManager;
        let elected: fn(&Truth) -> bool = |truth| matches!(truth, Truth::LeaderElected(..));
        let acquired: fn(&Truth) -> bool = |truth| matches!(truth, Truth::HolderAcquired(..));
        let not_ready: fn(&Truth) -> bool = |truth| matches!(truth, Truth::NodeNotReady(_));
        let took = after(leader, signal(Process::Etcd, Signal::Kill), elected).await;
        assert!((0.9..=2.2).contains(&took), "seed {seed}: raft leader {took}");
        let holder = cluster.lock_world().holder(0).unwrap();
        let took = after(holder, signal(manager, Signal::Kill), acquired).await;
        assert!((13.0..=20.0).contains(&took), "seed {seed}: lease {took}");
        let holder = cluster.lock_world().holder(1).unwrap();
        let took = after(holder, signal(Process::KubeScheduler, Signal::Term), acquired).await;
        assert!(took < 4.6, "seed {seed}: released lease {took}");
        let took = after(4, NodeAction::UnitStop { unit: Unit::Kubelet }, not_ready).await;
        assert!((39.5..=60.0).contains(&took), "seed {seed}: node {took}");
    }
}

/// A terminating scheduler must not renew the Lease that it just released, even if a renewal is due in the 50
/// ms before it exits.
#[tokio::test(start_paused = true)]
async fn a_released_lease_is_acquired_and_not_renewed() {
    for turn in 0..60 {
        let cluster = SimCluster::new(&requested("ha", 3), 1);
        // Renewals are 2 s apart. Cover that interval in steps of 35 ms.
        sleep(Duration::from_millis(35 * turn)).await;
        let holder = cluster.lock_world().holder(1).unwrap();
        let began = cluster.lock_world().now;
        let name = cluster.fingerprint().nodes[holder].name.clone();
        cluster.act(&name, &signal(Process::KubeScheduler, Signal::Term)).await.unwrap();
        sleep(secs(5)).await;
        let world = cluster.lock_world();
        let taken = |(at, truth): &&(_, Truth)| *at > began && matches!(truth, Truth::HolderAcquired(..));
        assert!(world.truth.iter().any(|event| taken(&event)), "turn {turn}: the lease is still free");
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_cluster_is_replaced() {
    let provider = SimProvider::default();
    let (first, made) = provider.obtain(&requested("ha", 1), &|_| ()).await.unwrap();
    let (same, again) = provider.obtain(&requested("ha", 1), &|_| ()).await.unwrap();
    assert!(made && !again && same.fingerprint().instance == first.fingerprint().instance);
    let hold = NodeAction::StaticPodHold { pod: StaticPod::Etcd, kill: true, by: HoldMethod::Manifest };
    first.act("t-control-plane", &hold).await.unwrap();
    let (other, made) = provider.obtain(&requested("ha", 2), &|_| ()).await.unwrap();
    assert!(made && other.fingerprint().instance != first.fingerprint().instance);
}
