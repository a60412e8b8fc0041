//! Creates, adopts, locks and heals the clusters of a session.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use recoup_clusters::{
    Attempt, Cluster, ClusterCreation, ClusterError, ClusterLock, Holder, Profile, Provider, ownership::Role,
};
use recoup_model::{
    cluster::{
        observation::{Observation, Observed},
        topology::Fingerprint,
    },
    plan::Plan,
    record::event::Event,
    remedy::Remedy,
};
use tokio::time::timeout;

use super::{
    settings::ClusterKey,
    state::{KnownCluster, Session},
};
use crate::{
    error::EngineError,
    experiment::{leftovers::find_remaining_leftovers, setup_failures::SetupFailures},
    signals::unless_cancelled,
    undo::{
        heal::{self, Own, heal_cluster},
        undo_log::{Scope, UndoLog},
    },
};

/// Time between two attempts to lock a cluster that is being created.
const LOCK_PERIOD: Duration = Duration::from_millis(500);
const LIST_LIMIT: Duration = Duration::from_secs(5);
/// How long recoup waits for a cluster's lock before it says so.
const SILENT_LOCK_WAIT: Duration = Duration::from_secs(5);

impl Session {
    /// The cluster of a profile, created or adopted on the first call. Faults left by dead runs are undone
    /// first.
    pub async fn cluster(&mut self, profile: &str) -> Result<Arc<dyn Cluster>, EngineError> {
        let key: &ClusterKey = &self.settings.cluster_key(profile);
        self.setup_failures_of(key).check()?;
        if self.current.as_ref() != Some(key) {
            self.remove_shared().await;
            self.stop_relays().await;
        }
        self.notice_changed_nodes(key).await;
        let known = self.clusters.get(key).filter(|known| !known.reconnect);
        let (cluster, created) = match known.map(|known| Arc::clone(&known.handle)) {
            Some(cluster) if self.current.as_ref() == Some(key) => return Ok(cluster),
            Some(cluster) => (cluster, false),
            None => self
                .obtain(profile)
                .await
                .inspect_err(|error| self.setup_failures_of(key).note_error(error))?,
        };
        let leftovers = self.clusters.get(key).and_then(|known| known.leftovers.clone());
        if let Some(snapshots) = leftovers.filter(|_| !created) {
            let checking = find_remaining_leftovers(&cluster, snapshots);
            let left = unless_cancelled(&self.settings.cancel, checking).await?;
            if !left.is_empty() {
                let remedy = self.describe_remedy(cluster.fingerprint());
                let cluster = cluster.fingerprint().cluster.clone();
                let what = left.join("; ");
                return Err(ClusterError::LeftBehind { cluster, what, remedy }.into());
            }
        }
        let nodes = self.list_nodes(&cluster).await;
        let known = KnownCluster { handle: Arc::clone(&cluster), reconnect: false, nodes, leftovers: None };
        self.clusters.insert(key.clone(), known);
        self.current = Some(key.clone());
        let fingerprint = Box::new(cluster.fingerprint().clone());
        let configuration = Some(Box::new(cluster.configuration().clone()));
        self.recorder.record(Event::ClusterReady { fingerprint, created, configuration });
        Ok(cluster)
    }

    /// Deletes the cluster that was used last, so that the next experiment gets a new one.
    ///
    /// # Errors
    /// If recoup did not create the cluster, or another run has locked it.
    pub async fn delete_cluster(&mut self) -> Result<(), EngineError> {
        let Some((key, known)) = self.current.as_ref().and_then(|key| self.clusters.get_key_value(key))
        else {
            return Ok(());
        };
        let (key, name) = (key.clone(), known.handle.fingerprint().cluster.clone());
        // A broken node may be unable to hold the lock.
        if let Err(error @ EngineError::Cluster(ClusterError::InUse { .. })) = self.lock(&name).await {
            return Err(error);
        }
        self.stop_relays().await;
        let recorder = self.recorder.clone();
        match self.provider.delete(&name, &move |message| recorder.progress(message)).await {
            Ok(()) | Err(ClusterError::NoSuchCluster(_)) => {}
            Err(error) => return Err(error.into()),
        }
        self.current = None;
        self.clusters.remove(&key);
        self.setup_failures.remove(&key);
        self.locks.remove(&name);
        self.shared.forget();
        self.stand_ins.set_scope(Scope::Experiment);
        self.stand_ins.end();
        let settle = move |log: &UndoLog| {
            log.pending()
                .iter()
                .filter(|entry| entry.cluster == name)
                .try_for_each(|entry| log.done(entry.id))?;
            log.clusters()
                .iter()
                .filter(|created| created.cluster == name)
                .try_for_each(|_| log.settled(&name))
        };
        Ok(self.undo_log.write_within_limit(settle).await?)
    }

    /// Returns the effective profile for the profile name in a suite. Loads it on first use.
    pub(super) fn profile(&mut self, named: &str) -> Result<Profile, ClusterError> {
        let name = self.settings.profile(named);
        let profile = self.profiles.remove(&name).map_or_else(|| self.settings.load_profile(&name), Ok)?;
        self.profiles.insert(name, profile.clone());
        Ok(profile)
    }

    /// Fails if the user's kind configuration needs a CNI plugin and none is installed, because the nodes
    /// would never become Ready.
    pub(super) async fn check_pod_network(
        &mut self,
        plan: &Plan,
        cluster: &dyn Cluster,
    ) -> Result<(), ClusterError> {
        if !plan.setup.is_empty() || !self.profile(&plan.profile)?.has_own_pod_network() {
            return Ok(());
        }
        let attempt = Attempt { number: 0, timeout: LIST_LIMIT };
        match cluster.observe(&Observation::Nodes, attempt).await {
            Ok(Observed::Nodes(nodes)) if nodes.iter().all(|node| node.ready != "True") => {
                let what = format!("cluster {} has no pod network", cluster.fingerprint().cluster);
                let file = &plan.profile;
                let why = format!(
                    "{file} sets disableDefaultCNI, so apply a CNI plugin with `setup:` in the suite \
                     or with --setup FILE"
                );
                Err(ClusterError::Blocked { what, why })
            }
            _ => Ok(()),
        }
    }

    fn setup_failures_of(&mut self, key: &ClusterKey) -> &mut SetupFailures {
        self.setup_failures.entry(key.clone()).or_default()
    }

    /// Marks the cluster for reconnection if nodes have joined or left.
    async fn notice_changed_nodes(&mut self, key: &ClusterKey) {
        let Some(known) = self.clusters.get(key).filter(|known| !known.reconnect) else { return };
        let (Some(before), Some(now)) = (&known.nodes, self.list_nodes(&known.handle).await) else { return };
        let joined = now.difference(before).map(|node| format!("{node} joined"));
        let changes: Vec<String> =
            joined.chain(before.difference(&now).map(|node| format!("{node} left"))).collect();
        if changes.is_empty() {
            return;
        }
        self.recorder.note(format!("the cluster's nodes changed: {}", changes.join(", ")));
        if let Some(known) = self.clusters.get_mut(key) {
            known.reconnect = true;
        }
    }

    /// Lists the nodes of an adopted cluster through its API; `None` for other clusters or if the request
    /// fails.
    async fn list_nodes(&self, cluster: &Arc<dyn Cluster>) -> Option<BTreeSet<String>> {
        if !self.settings.adopt {
            return None;
        }
        let attempt = Attempt { number: 0, timeout: LIST_LIMIT };
        match cluster.observe(&Observation::Nodes, attempt).await {
            Ok(Observed::Nodes(nodes)) => Some(nodes.into_iter().map(|node| node.name).collect()),
            _ => None,
        }
    }

    pub(super) fn heal_command(&self, cluster: &Fingerprint) -> Remedy {
        if cluster.provider.needs_context() {
            Remedy::HealContext(cluster.cluster.clone())
        } else {
            Remedy::heal_run(&self.dir)
        }
    }

    /// Advice for a cluster with leftovers. Only clusters that recoup created may be deleted.
    fn describe_remedy(&self, cluster: &Fingerprint) -> String {
        let heal = self.heal_command(cluster);
        if cluster.provider.needs_context() || cluster.profile.is_empty() {
            format!("heal the cluster (`{heal}`)")
        } else {
            format!(
                "heal the cluster (`{heal}`), or delete it (`{}`)",
                Remedy::cluster_down(&cluster.cluster)
            )
        }
    }

    /// Locks, heals and connects to the cluster of a profile, or creates it. Also returns whether the cluster
    /// was created.
    async fn obtain(&mut self, profile: &str) -> Result<(Arc<dyn Cluster>, bool), EngineError> {
        let profile = self.profile(profile)?;
        let mut requested = self.settings.request(profile);
        let undo_log = self.undo_log.clone();
        let kind = self.provider.kind();
        let delete = self.settings.delete;
        let token = ClusterCreation::unique_token(&self.undo_log.run());
        let noted = token.clone();
        requested.creation = ClusterCreation::new(token, move |cluster| {
            let undo_log = undo_log.clone();
            let token = noted.clone();
            async move {
                let path = format!(
                    "recoup did not create cluster {cluster}, because it could not write the undo log"
                );
                let creation =
                    move |undo_log: &UndoLog| undo_log.begin_creation(kind, &cluster, &token, delete);
                let written = undo_log.write_within_limit(creation).await;
                written.map_err(|error| ClusterError::File { path, source: std::io::Error::other(error) })
            }
        });
        self.undo_the_rest().await;
        self.check_undone()?;
        let cancel = self.settings.cancel.clone();
        let name = &requested.name;
        unless_cancelled(&cancel, self.lock(name)).await??;
        let mut lock = self.locks.get(name).cloned();
        let own = [self.shared.entries(), self.undo_log.pending_in(Scope::Relay..)].concat();
        let healing = heal_cluster(
            &self.settings.runs,
            &*self.provider,
            name,
            lock.as_deref(),
            requested.adopt,
            Own::Keep(&own),
        );
        for message in unless_cancelled(&cancel, healing).await?? {
            self.recorder.note(message);
        }
        let recorder = self.recorder.clone();
        let progress = move |message: String| recorder.progress(message);
        let holder = Holder::this_process(Role::Run, &self.dir);
        let obtaining = async {
            tokio::select! {
                obtained = self.provider.obtain(&requested, &progress) => obtained,
                lock_error = keep_locked(&*self.provider, name, &holder, &mut lock) => Err(lock_error),
            }
        };
        let obtained = unless_cancelled(&cancel, obtaining).await;
        self.locks.extend(lock.map(|lock| (name.clone(), lock)));
        let (cluster, created) = obtained??;
        if created {
            let name = name.clone();
            self.undo_log.write_within_limit(move |undo_log| undo_log.made(&name)).await?;
        }
        if let Some(identity) = unless_cancelled(&cancel, self.provider.identity(name)).await?? {
            let name = name.clone();
            self.undo_log
                .write_within_limit(move |undo_log| undo_log.identify(kind, &name, identity))
                .await?;
        }
        // The cluster may have been created since the last attempt to lock it.
        unless_cancelled(&cancel, self.lock(name)).await??;
        Ok((cluster, created))
    }

    /// Takes or renews a cluster's lock. Does nothing if there is no such cluster yet.
    pub(super) async fn lock(&mut self, cluster: &str) -> Result<(), EngineError> {
        if let Some(lock) = self.locks.get(cluster) {
            if lock.is_held() {
                return Ok(());
            }
            match lock.renew().await {
                Err(ClusterError::NoSuchCluster(_)) => drop(self.locks.remove(cluster)),
                renewed => return Ok(renewed?),
            }
        }
        let holder = Holder::this_process(Role::Run, &self.dir);
        let mut locking = pin!(heal::lock(&*self.provider, cluster, &holder));
        let lock: Option<Arc<dyn ClusterLock>> = match timeout(SILENT_LOCK_WAIT, &mut locking).await {
            Ok(lock) => lock?,
            Err(_) => {
                self.recorder.progress(format!(
                    "waiting for the lock of cluster {cluster}; after a killed run, this can take a minute"
                ));
                locking.await?
            }
        };
        self.locks.extend(lock.map(|lock| (cluster.to_owned(), lock)));
        Ok(())
    }
}

/// Locks a cluster during its creation, as soon as it has nodes, and again if the provider recreates it.
/// Returns only if another process holds the lock.
async fn keep_locked(
    provider: &dyn Provider,
    cluster: &str,
    holder: &Holder,
    lock: &mut Option<Arc<dyn ClusterLock>>,
) -> ClusterError {
    loop {
        let taken = match lock {
            Some(lock) if lock.is_held() => Ok(()),
            Some(lock) => lock.renew().await,
            None => provider.lock(cluster, holder).await.map(|taken| *lock = Some(taken)),
        };
        // A process that is healing the cluster releases the lock soon.
        if let Err(error @ ClusterError::InUse { briefly: false, .. }) = taken {
            return error;
        }
        tokio::time::sleep(LOCK_PERIOD).await;
    }
}
