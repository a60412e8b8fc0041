//! A cluster's owner, lock and pending undos are stored on the cluster, not in a run's folder.

use std::{path::Path, sync::Arc, time::Duration};

use recoup_clusters::{
    ClusterAccess, ClusterCreation, ClusterError, Holder, Nodes, ownership::Role, sim::SimProvider,
};
use recoup_engine::{
    EngineError,
    heal::{heal, heal_cluster},
    reaper::reap,
    undo_log::{FILE, UndoLog, peek},
};
use recoup_model::{
    action::{NodeAction, Unit},
    cluster::topology::ProviderKind,
    record::event::{Event, Record},
    time::Span,
};
use recoup_tests::offline::{CLUSTER, TestEnvironment, plan, plans};
use tokio::time::{Instant, sleep};

/// The undo log of a dead run that had begun to create the cluster with this token.
fn dead_creator_undo_log(
    environment: &TestEnvironment,
    token: &str,
    delete: bool,
    recorded_complete: bool,
) -> std::path::PathBuf {
    let dir = environment.runs().join("dead");
    std::fs::create_dir(&dir).unwrap();
    let undo_log = UndoLog::open(&dir).unwrap();
    undo_log.begin_creation(ProviderKind::Sim, CLUSTER, token, delete).unwrap();
    if recorded_complete {
        undo_log.made(CLUSTER).unwrap();
    }
    dir
}

async fn reaped(environment: &TestEnvironment, dir: &Path) -> usize {
    let sim = Arc::clone(&environment.sim);
    reap(dir, move |_| Arc::<SimProvider>::clone(&sim), &|line| println!("{line}")).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_a_runs_own_unfinished_or_temporary_cluster_is_deleted() {
    // Columns: created with the undo log's token, complete, to be deleted, recorded as complete, expected to stay.
    let cases = [
        (true, true, true, true, false),
        (true, true, true, false, false),
        (true, true, false, true, true),
        (true, false, false, false, false),
        // The creator died just before it recorded completion, so the cluster is healthy.
        (true, true, false, false, true),
        // Somebody else has since created a cluster with the same name.
        (false, true, false, false, true),
        (false, true, true, true, true),
        (false, false, false, false, true),
    ];
    for (ours, complete, delete, recorded_complete, stays) in cases {
        for how in ["reaper", "heal", "next run"] {
            let environment = TestEnvironment::new().unwrap();
            environment
                .make(ClusterCreation::new(if ours { "t-1" } else { "t-2" }, |_| async { Ok(()) }))
                .await
                .unwrap();
            let dir = dead_creator_undo_log(&environment, "t-1", delete, recorded_complete);
            if !complete {
                environment.sim.leave_unfinished(CLUSTER);
            }
            match how {
                "reaper" => assert_eq!(reaped(&environment, &dir).await, 0),
                // Inspecting the cluster shows that it is incomplete, regardless of who created it.
                _ if !ours && !complete => continue,
                "heal" => drop(heal(environment.runs(), &*environment.sim).await.unwrap()),
                _ => drop(
                    heal_cluster(
                        environment.runs(),
                        &*environment.sim,
                        CLUSTER,
                        None,
                        false,
                        recoup_engine::heal::Own::Keep(&[]),
                    )
                    .await
                    .unwrap(),
                ),
            }
            let case = format!(
                "{how}: ours {ours}, complete {complete}, delete {delete}, recorded {recorded_complete}"
            );
            assert_eq!(environment.sim.cluster(CLUSTER).is_some(), stays, "{case}");
            assert!(
                !UndoLog::open(&dir).unwrap().has_pending_work()
                    || how == "reaper" && stays && recorded_complete && !delete,
                "{case}"
            );
        }
    }
}

/// The cluster's creator was killed before it could delete it, and another run has now adopted it.
#[tokio::test(start_paused = true)]
async fn an_adopted_cluster_is_never_deleted() {
    for (delete, recorded_complete, complete) in [(true, true, true), (false, false, false)] {
        let environment = TestEnvironment::new().unwrap();
        environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
        let dir = dead_creator_undo_log(&environment, "t-1", delete, recorded_complete);
        if !complete {
            environment.sim.leave_unfinished(CLUSTER);
        }
        heal_cluster(
            environment.runs(),
            &*environment.sim,
            CLUSTER,
            None,
            true,
            recoup_engine::heal::Own::Keep(&[]),
        )
        .await
        .unwrap();
        assert!(environment.sim.cluster(CLUSTER).is_some(), "delete {delete}, complete {complete}");
        // The dead run's pending deletion is cancelled too.
        assert!(!UndoLog::open(&dir).unwrap().has_pending_work(), "delete {delete}, complete {complete}");
    }
}

/// Pending undos run on a complete cluster even if its creator recorded it as incomplete. A newer cluster with
/// the same name never had the fault and is left alone.
#[tokio::test(start_paused = true)]
async fn the_reaper_rolls_back_on_a_kept_cluster_but_not_on_its_replacement() {
    for (token, undone) in [("t-1", true), ("t-2", false)] {
        let environment = TestEnvironment::new().unwrap();
        environment.make(ClusterCreation::new(token, |_| async { Ok(()) })).await.unwrap();
        let before = environment.snapshots().await.unwrap();
        let dir = dead_creator_undo_log(&environment, "t-1", false, false);
        let unit = Unit::Kubelet;
        let worker = "recoup-ha-worker";
        let undo_log = UndoLog::open(&dir).unwrap();
        undo_log
            .register_undo(ProviderKind::Sim, CLUSTER, worker, 1, NodeAction::UnitStart { unit })
            .unwrap();
        drop(undo_log);
        environment.sim.cluster(CLUSTER).unwrap().act(worker, &NodeAction::UnitStop { unit }).await.unwrap();
        assert_eq!(reaped(&environment, &dir).await, 0);
        assert_eq!(environment.snapshots().await.unwrap() == before, undone, "made under {token}");
        assert!(peek(&dir).unwrap().is_empty(), "made under {token}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_log_without_tokens_deletes_nothing() {
    let environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
    let dir = environment.runs().join("older");
    std::fs::create_dir(&dir).unwrap();
    let line = format!(r#"{{"making":{{"provider":"sim","cluster":"{CLUSTER}","delete":true}}}}"#);
    std::fs::write(dir.join(FILE), format!("{line}\n")).unwrap();
    let report = heal(environment.runs(), &*environment.sim).await.unwrap();
    assert!(
        report.healed[0].what.contains("kept, because that run did not create the cluster"),
        "{report:?}"
    );
    assert!(environment.sim.cluster(CLUSTER).is_some());
}

/// A cancelled CI job: harness and reaper are dead, and the next checkout has wiped the folder of the run.
#[tokio::test(start_paused = true)]
async fn pending_undos_are_found_on_the_cluster_if_the_run_folder_is_gone() {
    for by_run in [false, true] {
        for id in [
            "controller-manager/lease-expiry/stop",
            "etcd/quorum-loss",
            "kubelet/down",
            "kubelet/partition",
            "node/loss/paused",
            "controller-manager/lease-tuning/short",
        ] {
            let environment = TestEnvironment::new().unwrap();
            environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
            let before = environment.snapshots().await.unwrap();
            let dir = environment
                .killed(&plans(&[id]).unwrap().remove(0), |event| matches!(event, Event::Evidence { .. }))
                .await
                .unwrap();
            let pending = peek(&dir).unwrap().len();
            std::fs::remove_dir_all(&dir).unwrap();
            assert_ne!(environment.snapshots().await.unwrap(), before, "{id}: nothing was left");
            if by_run {
                let next = plan("scheduler/lease-expiry/kill").unwrap();
                let mut session = environment.session(std::slice::from_ref(&next), 1, |_| ()).unwrap();
                session.cluster(&next.profile).await.unwrap();
                let healed = |record: &Record| matches!(&record.event, Event::Note { message } if message.starts_with("left by run "));
                assert_eq!(
                    environment.records().iter().filter(|record| healed(record)).count(),
                    pending,
                    "{id}"
                );
            } else {
                let report = heal(environment.runs(), &*environment.sim).await.unwrap();
                assert_eq!(report.healed.len(), pending, "{id}: {report:?}");
                assert!(report.healed.iter().all(|one| matches!(one.outcome, Ok(true))), "{id}: {report:?}");
                assert!(
                    heal(environment.runs(), &*environment.sim).await.unwrap().healed.is_empty(),
                    "{id}: healed twice"
                );
            }
            assert_eq!(environment.snapshots().await.unwrap(), before, "{id}");
        }
    }
}

/// A command was in flight when its run was killed, and arrives after healing has begun.
#[tokio::test(start_paused = true)]
async fn an_action_that_arrives_after_a_crash_is_healed() {
    let environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
    let before = environment.snapshots().await.unwrap();
    let held =
        environment.sim.lock(CLUSTER, &Holder::this_process(Role::Run, environment.runs())).await.unwrap();
    let late = environment.sim.cluster(CLUSTER).unwrap();
    let unit = Unit::Kubelet;
    tokio::spawn(async move {
        sleep(Duration::from_secs(1)).await;
        let undo = Box::new(NodeAction::UnitStart { unit });
        let after = Span(Duration::from_secs(600));
        let set = NodeAction::DeadlineSet { id: "late-1".into(), after, undo, step: 1 };
        late.act("recoup-ha-worker", &set).await.unwrap();
        late.act("recoup-ha-worker", &NodeAction::UnitStop { unit }).await.unwrap();
    });
    drop(held);
    let report = heal(environment.runs(), &*environment.sim).await.unwrap();
    assert!(matches!(&report.healed[..], [one] if matches!(one.outcome, Ok(true))), "{report:?}");
    assert_eq!(environment.snapshots().await.unwrap(), before);
}

#[tokio::test(start_paused = true)]
async fn an_unfinished_cluster_is_found_without_any_undo_log() {
    let environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
    environment.sim.leave_unfinished(CLUSTER);
    let report = heal(environment.runs(), &*environment.sim).await.unwrap();
    assert!(matches!(&report.healed[..], [one] if one.what.contains("incomplete cluster")), "{report:?}");
    assert!(environment.sim.cluster(CLUSTER).is_none());
}

#[tokio::test(start_paused = true)]
async fn two_runs_from_two_folders_do_not_break_one_cluster_at_once() {
    let first = TestEnvironment::new().unwrap();
    let mut second = TestEnvironment::new().unwrap();
    second.sim = Arc::clone(&first.sim);
    let plan = plan("scheduler/lease-expiry/kill").unwrap();
    let mut one = first.session(std::slice::from_ref(&plan), 1, |_| ()).unwrap();
    one.cluster(&plan.profile).await.unwrap();
    let mut other = second.session(std::slice::from_ref(&plan), 2, |_| ()).unwrap();
    let rejected = other.cluster(&plan.profile).await.map(drop).unwrap_err();
    assert!(matches!(&rejected, EngineError::Cluster(ClusterError::InUse { .. })), "{rejected}");
    let dir = one.dir().canonicalize().unwrap();
    let text = rejected.to_string();
    assert!(
        text.contains("is in use by a run since 20") && text.ends_with(&dir.display().to_string()),
        "{text}"
    );
    let report = heal(second.runs(), &*second.sim).await.unwrap();
    assert!(matches!(&report.in_use[..], [one] if one.contains("is in use by a run")), "{report:?}");
    assert!(report.healed.is_empty());
    drop(one);
    other.cluster(&plan.profile).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_run_waits_for_an_undo_in_progress() {
    let environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
    let plan = plan("scheduler/lease-expiry/kill").unwrap();
    for (role, within) in [(Role::Reaper, 31), (Role::Run, 3)] {
        let holder = Holder::this_process(role, environment.runs());
        let held = environment.sim.lock(CLUSTER, &holder).await.unwrap();
        let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| ()).unwrap();
        let began = Instant::now();
        session.cluster(&plan.profile).await.map(drop).unwrap_err();
        assert!(began.elapsed() < Duration::from_secs(within), "{role}: {:?}", began.elapsed());
        let waiting = tokio::spawn(async move { session.cluster(&plan_of_run()).await.map(drop) });
        sleep(Duration::from_secs(1)).await;
        drop(held);
        waiting.await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn heal_does_not_finish_before_a_slow_reaper() {
    let environment = TestEnvironment::new().unwrap();
    environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
    let reaper = Holder::this_process(Role::Reaper, environment.runs());
    let held = environment.sim.lock(CLUSTER, &reaper).await.unwrap();
    tokio::spawn(async move {
        sleep(Duration::from_secs(120)).await;
        drop(held);
    });
    let began = Instant::now();
    let report = heal(environment.runs(), &*environment.sim).await.unwrap();
    assert!(report.in_use.is_empty() && began.elapsed() >= Duration::from_secs(120), "{report:?}");
}

#[tokio::test(start_paused = true)]
async fn a_run_reports_only_a_long_wait_for_the_lock() {
    for (seconds, messages) in [(1, 0), (20, 1)] {
        let environment = TestEnvironment::new().unwrap();
        environment.make(ClusterCreation::new("t-1", |_| async { Ok(()) })).await.unwrap();
        let holder = Holder::this_process(Role::Reaper, environment.runs());
        let held = environment.sim.lock(CLUSTER, &holder).await.unwrap();
        let plan = plan("scheduler/lease-expiry/kill").unwrap();
        let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| ()).unwrap();
        tokio::spawn(async move {
            sleep(Duration::from_secs(seconds)).await;
            drop(held);
        });
        session.cluster(&plan.profile).await.unwrap();
        let is_wait = |record: &&Record| matches!(&record.event, Event::ClusterProgress { message, .. } if message.contains("the lock"));
        assert_eq!(environment.records().iter().filter(is_wait).count(), messages);
    }
}

fn plan_of_run() -> String {
    plan("scheduler/lease-expiry/kill").unwrap().profile
}

#[tokio::test(start_paused = true)]
async fn an_undo_log_of_another_version_does_not_block_an_unrelated_run() {
    let environment = TestEnvironment::new().unwrap();
    let plan = plan("scheduler/lease-expiry/kill").unwrap();
    let armed = |cluster: &str| {
        let entry =
            format!(r#"{{"id":1,"provider":"sim","cluster":"{cluster}","undo":{{"do":"unheardOf"}}}}"#);
        format!("{{\"format\":{{\"version\":9,\"recoup\":\"9.1.0\"}}}}\n{{\"armed\":{entry}}}\n")
    };
    let dir = environment.runs().join("later");
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join(FILE), armed("another")).unwrap();
    let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| ()).unwrap();
    session.cluster(&plan.profile).await.unwrap();
    let passed = |record: &Record| matches!(&record.event, Event::Note { message } if message.contains("ignoring an unreadable undo log") && message.contains("later/ledger.jsonl:1"));
    assert!(environment.records().iter().any(passed), "{:?}", environment.records());
    drop(session);

    std::fs::write(dir.join(FILE), armed(CLUSTER)).unwrap();
    let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| ()).unwrap();
    let rejected = session.cluster(&plan.profile).await.map(drop).unwrap_err().to_string();
    assert!(rejected.contains("may list undos for cluster \"recoup-ha\""), "{rejected}");
    let report = heal(environment.runs(), &*environment.sim).await.unwrap();
    assert_eq!(report.unreadable.len(), 1, "{report:?}");
}
