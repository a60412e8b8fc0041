//! The soak on simulated clusters, under virtual time. A kill drops the session's future, which undoes nothing, and the
//! reaper has only the undo log file to work from.

use std::{ops::Range, sync::Arc, time::Duration};

use anyhow::Result;
use recoup_clusters::{Cluster, ClusterRequest, Nodes, PROFILES, Provider, sim::SimProvider};
use recoup_engine::{Listener, Session, Settings, reaper, undo_log};
use recoup_model::record::event::Event;
use std::sync::Mutex;
use tokio::{runtime::Builder, time::Instant};

use super::{
    Soak,
    choose::{Candidate, candidates, choose, length, supported},
    kill::{Heal, Kill, OVER},
    snapshot::{Snapshot, differences, snapshot},
};

/// The approximate duration of the simulation's setup, in seconds.
const SETUP_S: f64 = 3.0;
/// A node's own deadline is this long after the end of the fault.
const DEADLINE_GRACE: Duration = Duration::from_secs(15 + 5);
/// Faults cause restarts, which may be backed off; the kubelet checks static pod manifests every 20 s.
const HEALTHY_LIMIT: Duration = Duration::from_secs(900);

/// Kills runs until the requested number is reached.
///
/// # Errors
/// If a session cannot be started.
pub fn soak(soak: &Soak, mut numbers: Range<u64>, on_kill: &mut dyn FnMut(Kill) -> Result<()>) -> Result<()> {
    let mut all = Vec::new();
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build()?;
    for profile in PROFILES {
        let cluster = runtime.block_on(create_cluster(&SimProvider::default(), profile, soak.seed))?;
        all.extend(supported(candidates(profile, &soak.only)?, &*cluster));
    }
    anyhow::ensure!(!all.is_empty(), "no experiment begins with {:?}", soak.only);
    while let Some(number) = numbers.next() {
        let runtime = Builder::new_current_thread().enable_all().start_paused(true).build()?;
        let kill = runtime.block_on(kill_run(soak, number, &all))?;
        // The run finished before the kill, so add another.
        numbers.end += u64::from(!kill.happened());
        on_kill(kill)?;
        if (number + 1).is_multiple_of(100) {
            eprintln!("{} kills", number + 1);
        }
    }
    Ok(())
}

async fn create_cluster(provider: &SimProvider, profile: &str, seed: u64) -> Result<Arc<dyn Cluster>> {
    let requested = ClusterRequest { seed, ..ClusterRequest::new(profile, None)? };
    Ok(provider.obtain(&requested, &|_| ()).await?.0)
}

async fn kill_run(soak: &Soak, number: u64, candidates: &[Candidate]) -> Result<Kill> {
    let choice = choose(soak.seed, number, candidates.len());
    let candidate = &candidates[choice.index];
    let plan = candidate.plan.clone();
    let (whole_tree, alone) = soak.kill_scope(number, candidate);
    let runs = tempfile::tempdir()?;
    let provider = Arc::new(SimProvider::default());
    let cluster = create_cluster(&provider, &plan.profile, choice.seed).await?;
    let nodes: Vec<String> = cluster.fingerprint().nodes.iter().map(|node| node.name.clone()).collect();
    let before = snapshot(&*cluster, &nodes).await;

    let phase = Arc::new(Mutex::new("cluster".to_owned()));
    let mut session = start(runs.path(), choice.seed, &provider, &phase)?;
    let dir = session.dir().to_owned();
    let began = Instant::now();
    let at = Duration::from_secs_f64(choice.share * (SETUP_S + length(&plan)));
    let running = plan.clone();
    // A separate task, so that it can be aborted at any await point.
    let mut run = tokio::spawn(async move { session.experiment(&running).await.map(|_| ()) });
    let over = tokio::time::timeout(at, &mut run).await.is_ok();
    run.abort();
    if !over {
        // The task was cancelled, so its result is irrelevant.
        let _ = run.await;
    }
    // Child tasks are dropped when next scheduled. Virtual time advances only after that.
    tokio::time::sleep(Duration::from_millis(1)).await;
    let killed = Instant::now();
    let armed = undo_log::peek(&dir)?;
    let mut kill = Kill {
        kill: number,
        seed: choice.seed,
        experiment: plan.id.clone(),
        at_ms: millis(killed.duration_since(began)),
        phase: if over { OVER.into() } else { phase.lock().map(|phase| phase.clone()).unwrap_or_default() },
        armed: armed.len(),
        faults: armed.iter().map(|entry| format!("{} on {}", entry.undo.name(), entry.node)).collect(),
        alone,
        whole_tree,
        ..Kill::default()
    };
    if alone || whole_tree {
        if whole_tree {
            std::fs::remove_dir_all(&dir)?;
        } else {
            let limit = candidate.pending_for() + DEADLINE_GRACE;
            until_clean(&mut kill, &before, &*cluster, &nodes, killed, limit).await;
        }
        let healed = recoup_engine::heal::heal(runs.path(), &*provider).await?.healed;
        let count =
            |which: fn(&recoup_engine::heal::Healed) -> bool| healed.iter().filter(|one| which(one)).count();
        let heal = Heal {
            undone: count(|one| matches!(one.outcome, Ok(true))),
            nothing: count(|one| matches!(one.outcome, Ok(false))),
            failed: count(|one| one.outcome.is_err()),
        };
        kill.heal = (heal != Heal::default()).then_some(heal);
        if whole_tree {
            until_clean(&mut kill, &before, &*cluster, &nodes, killed, Duration::from_secs(15)).await;
        }
    } else {
        let shared: Arc<dyn Provider> = provider.clone();
        reaper::reap(&dir, move |_| Arc::clone(&shared), &|_| ()).await?;
        kill.reaper_ms = Some(millis(killed.elapsed()));
        until_clean(&mut kill, &before, &*cluster, &nodes, killed, Duration::from_secs(15)).await;
        kill.left = undo_log::peek(&dir)?.len();
    }
    while !cluster.health().await.is_empty() {
        anyhow::ensure!(
            killed.elapsed() < HEALTHY_LIMIT,
            "kill {number}: the cluster did not become healthy after {}",
            kill.experiment
        );
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    kill.healthy_ms = Some(millis(killed.elapsed()));
    kill.found_later(differences(&before, &snapshot(&*cluster, &nodes).await));
    Ok(kill)
}

fn start(
    runs: &std::path::Path,
    seed: u64,
    provider: &Arc<SimProvider>,
    phase: &Arc<Mutex<String>>,
) -> Result<Session> {
    let settings = Settings { runs: runs.to_owned(), seed, tries: 1, ..Settings::default() };
    let phase = Arc::clone(phase);
    let listener: Listener = Arc::new(move |record| {
        if let Event::PhaseStarted { phase: now } = &record.event
            && let Ok(mut phase) = phase.lock()
        {
            *phase = format!("{now:?}").to_lowercase();
        }
    });
    let provider: Arc<dyn Provider> = provider.clone();
    Ok(Session::start(settings, provider, &[], listener)?)
}

async fn until_clean(
    kill: &mut Kill,
    before: &Snapshot,
    nodes: &dyn Nodes,
    names: &[String],
    killed: Instant,
    limit: Duration,
) {
    loop {
        kill.leftovers = differences(before, &snapshot(nodes, names).await);
        if kill.leftovers.is_empty() {
            kill.clean_ms = Some(millis(killed.elapsed()));
            return;
        }
        if killed.elapsed() >= limit {
            return;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::{super::command::On, *};

    #[test]
    fn soak_experiments_have_no_leftovers_with_or_without_the_reaper() {
        let soak = Soak {
            kills: 120,
            cluster: On::Sim,
            seed: 1,
            name: String::new(),
            recoup: None,
            alone: 2,
            whole_tree: 3,
            out: None,
            resume: None,
            only: "soak/".into(),
        };
        let mut kills = Vec::new();
        let mut on_kill = |kill: Kill| {
            kills.push(kill);
            Ok(())
        };
        super::soak(&soak, 0..soak.kills, &mut on_kill).expect("it is simulated");
        for kill in &kills {
            assert_eq!(kill.failures(), [""; 0], "{kill:?}");
        }
        let runtime =
            Builder::new_current_thread().enable_all().start_paused(true).build().expect("a runtime");
        let cluster = runtime
            .block_on(create_cluster(&SimProvider::default(), "ha", soak.seed))
            .expect("it is simulated");
        for one in supported(candidates("ha", "soak/").expect("some"), &*cluster) {
            for how in [(false, false), (one.has_only_node_faults(), false), (false, true)] {
                let met = |kill: &&Kill| {
                    kill.experiment == one.plan.id && (kill.alone, kill.whole_tree) == how && kill.armed > 0
                };
                assert!(kills.iter().any(|kill| met(&kill)), "{}, alone, whole tree: {how:?}", one.plan.id);
            }
        }
    }
}
