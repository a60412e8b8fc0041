//! Follows the symptoms while recoup waits, and ends the wait when one of them is final.

use std::collections::BTreeMap;

use recoup_model::{cluster::topology::Node, probes::node_list_factor};
use tokio::time::{Instant, sleep};

use super::symptoms::{Objects, Symptom};
use crate::{
    ClusterError,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        etcd::Member,
        objects::states::pod_state,
        workload::manifests::{PROBER, WORKLOAD},
    },
};

/// Between two checks, in polling periods of the server: a second.
const PERIODS: u32 = 5;

/// A symptom that is final.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The Deployment or DaemonSet, if its pods cannot even be created.
    pub refused: Option<String>,
    /// What does not happen.
    pub what: String,
    /// The cluster's own words.
    pub why: String,
    /// An experiment with fewer pods may still run.
    pub is_partial: bool,
}

impl From<Cause> for ClusterError {
    fn from(Cause { what, why, is_partial, .. }: Cause) -> ClusterError {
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
    history: History,
}

impl<'a> Diagnosis<'a> {
    /// A diagnosis of recoup's pods on these nodes, and of etcd if it has `members`.
    pub fn new(lb: &'a Server, members: &'a [Member], nodes: &'a [Node]) -> Diagnosis<'a> {
        Diagnosis { lb, members, nodes, history: History::default() }
    }

    /// Waits for something that needs recoup's pods. If it times out, its error gets the symptom that lasted longest.
    ///
    /// # Errors
    /// The cause, as soon as it is final; the wait is dropped then.
    pub async fn during<T>(
        &mut self,
        wait: impl Future<Output = Result<T, ClusterError>>,
    ) -> Result<Result<T, ClusterError>, Cause> {
        let ended = tokio::select! {
            ended = wait => ended,
            cause = self.find_cause() => return Err(cause),
        };
        Ok(ended.map_err(|error| match (&error, self.history.oldest()) {
            (ClusterError::TimedOut { .. }, Some(Symptom { what, why, .. })) => {
                error.with_notes(&format!("; {what}: {why}"))
            }
            _ => error,
        }))
    }

    async fn find_cause(&mut self) -> Cause {
        // Each check lists all nodes.
        let mut pauses = node_list_factor(self.nodes.len());
        loop {
            sleep(self.lb.period * PERIODS * pauses).await;
            let is_used = |name: &str| self.nodes.iter().any(|node| node.name == name);
            let (alarms, objects) = tokio::join!(check_alarms(self.members), Objects::read(self.lb, is_used));
            pauses = pauses.max(node_list_factor(objects.listed_nodes));
            if let Some(cause) = alarms.err().or_else(|| self.history.update(&objects, Instant::now())) {
                return cause;
            }
        }
    }
}

/// Fails if etcd has an alarm: it accepts no writes until somebody disarms it, which recoup leaves to the owner.
pub async fn check_alarms(members: &[Member]) -> Result<(), Cause> {
    for member in members {
        let Ok(alarms) = member.alarms(REQUEST_TIMEOUT).await else { continue };
        if alarms.is_empty() {
            break;
        }
        return Err(Cause {
            refused: None,
            what: "etcd accepts no writes".to_owned(),
            why: format!(
                "it has the alarm {}; remove the cause, then run `etcdctl alarm disarm`",
                alarms.join(" and ")
            ),
            is_partial: false,
        });
    }
    Ok(())
}

/// The current symptoms by their keys, each with the time at which it was first seen.
#[derive(Default)]
pub(super) struct History(BTreeMap<String, (Instant, Symptom)>);

impl History {
    /// Takes in what the objects say `now`. Returns a symptom that is final; one of the probers only if there is no
    /// other, because recoup can do without them.
    pub(super) fn update(&mut self, objects: &Objects, now: Instant) -> Option<Cause> {
        let before = std::mem::take(&mut self.0);
        let mut finals = Vec::new();
        for symptom in objects.symptoms() {
            let known = before.get(&symptom.key);
            let since = known.map_or(now, |(since, _)| *since);
            let has_failed_again = known.is_some_and(|(_, last)| symptom.failures > last.failures);
            if now - since >= symptom.patience && (symptom.failures.is_none() || has_failed_again) {
                finals.push(symptom.clone());
            }
            self.0.insert(symptom.key.clone(), (since, symptom));
        }
        let Symptom { app, what, why, is_refusal, .. } =
            finals.into_iter().min_by_key(|one| one.app == PROBER)?;
        let is_partial = app == WORKLOAD && objects.pods_of(&app).any(|pod| pod_state(pod).serves());
        Some(Cause { refused: is_refusal.then_some(app), what, why, is_partial })
    }

    fn oldest(&self) -> Option<&Symptom> {
        self.0.values().min_by_key(|(since, _)| *since).map(|(_, symptom)| symptom)
    }
}
