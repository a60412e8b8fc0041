//! Tracks symptoms while recoup waits for its pods, and aborts the wait when a symptom is permanent.

use std::collections::BTreeMap;

use recoup_model::{cluster::topology::Node, probes::node_list_factor};
use tokio::time::{Instant, sleep};

use super::symptoms::{NamespaceSnapshot, StartupProblem};
use crate::{
    ClusterError,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        etcd::Member,
        objects::states::pod_state,
        workload::names::{SENDER_POD, WORKLOAD},
    },
};

/// The interval between checks, as a multiple of the server's polling interval. This is normally one second.
const PERIODS: u32 = 5;

/// A permanent symptom, which makes further waiting pointless.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PermanentProblem {
    /// The name of the Deployment or DaemonSet, if the API server rejects the creation of its pods.
    pub rejected: Option<String>,
    /// A summary of the problem.
    pub what: String,
    /// The message from the cluster.
    pub why: String,
    /// Whether some pods are ready, so that an experiment with fewer pods may still run.
    pub is_partial: bool,
}

impl From<PermanentProblem> for ClusterError {
    fn from(PermanentProblem { what, why, is_partial, .. }: PermanentProblem) -> ClusterError {
        match is_partial {
            true => ClusterError::Kubernetes { doing: what, source: why.into() },
            false => ClusterError::Blocked { what, why },
        }
    }
}

/// Watches the symptoms of a cluster during one or several waits.
pub struct Diagnosis<'a> {
    lb: &'a Server,
    members: &'a [Member],
    nodes: &'a [Node],
    history: ProblemHistory,
}

impl<'a> Diagnosis<'a> {
    /// A diagnosis of recoup's pods on these nodes, and of etcd if it has `members`.
    pub fn new(lb: &'a Server, members: &'a [Member], nodes: &'a [Node]) -> Diagnosis<'a> {
        Diagnosis { lb, members, nodes, history: ProblemHistory::default() }
    }

    /// Awaits `wait`, which depends on recoup's pods. If `wait` times out, the oldest symptom is appended to
    /// its error.
    ///
    /// # Errors
    /// Returns a [`PermanentProblem`] and cancels `wait` as soon as a symptom is permanent.
    pub async fn during<T>(
        &mut self,
        wait: impl Future<Output = Result<T, ClusterError>>,
    ) -> Result<Result<T, ClusterError>, PermanentProblem> {
        let ended = tokio::select! {
            ended = wait => ended,
            cause = self.find_cause() => return Err(cause),
        };
        Ok(ended.map_err(|error| match (&error, self.history.oldest()) {
            (ClusterError::TimedOut { .. }, Some(StartupProblem { what, why, .. })) => {
                error.with_notes(&format!("; {what}: {why}"))
            }
            _ => error,
        }))
    }

    async fn find_cause(&mut self) -> PermanentProblem {
        // Each check lists all nodes, so large clusters are checked less often.
        let mut pauses = node_list_factor(self.nodes.len());
        loop {
            sleep(self.lb.period * PERIODS * pauses).await;
            let is_used = |name: &str| self.nodes.iter().any(|node| node.name == name);
            let (alarms, objects) =
                tokio::join!(check_alarms(self.members), NamespaceSnapshot::read(self.lb, is_used));
            pauses = pauses.max(node_list_factor(objects.listed_nodes));
            if let Some(cause) = alarms.err().or_else(|| self.history.update(&objects, Instant::now())) {
                return cause;
            }
        }
    }
}

/// Fails if etcd has an active alarm. etcd then rejects writes until the alarm is disarmed, which recoup
/// leaves to the cluster's owner. See <https://etcd.io/docs/v3.6/op-guide/maintenance/>.
pub async fn check_alarms(members: &[Member]) -> Result<(), PermanentProblem> {
    for member in members {
        let Ok(alarms) = member.alarms(REQUEST_TIMEOUT).await else { continue };
        if alarms.is_empty() {
            break;
        }
        return Err(PermanentProblem {
            rejected: None,
            what: "etcd rejects writes".to_owned(),
            why: format!(
                "the alarm {} is active; fix the cause, then run `etcdctl alarm disarm`",
                alarms.join(" and ")
            ),
            is_partial: false,
        });
    }
    Ok(())
}

/// The current symptoms by their keys, each with the time at which it was first seen.
#[derive(Default)]
pub(super) struct ProblemHistory(BTreeMap<String, (Instant, StartupProblem)>);

impl ProblemHistory {
    /// Records the symptoms of `objects` at the time `now`, and returns a permanent symptom if there is one.
    /// Symptoms of the sender pods have the lowest priority, because recoup can run without sender pods.
    pub(super) fn update(&mut self, objects: &NamespaceSnapshot, now: Instant) -> Option<PermanentProblem> {
        let before = std::mem::take(&mut self.0);
        let mut finals = Vec::new();
        for symptom in objects.symptoms() {
            let known = before.get(&symptom.key);
            let since = known.map_or(now, |(since, _)| *since);
            let has_failed_again = known.is_some_and(|(_, last)| symptom.failures > last.failures);
            if now - since >= symptom.permanent_after && (symptom.failures.is_none() || has_failed_again) {
                finals.push(symptom.clone());
            }
            self.0.insert(symptom.key.clone(), (since, symptom));
        }
        let StartupProblem { app, what, why, is_rejection, .. } =
            finals.into_iter().min_by_key(|one| one.app == SENDER_POD)?;
        let is_partial = app == WORKLOAD && objects.pods_of(&app).any(|pod| pod_state(pod).serves());
        Some(PermanentProblem { rejected: is_rejection.then_some(app), what, why, is_partial })
    }

    fn oldest(&self) -> Option<&StartupProblem> {
        self.0.values().min_by_key(|(since, _)| *since).map(|(_, symptom)| symptom)
    }
}
