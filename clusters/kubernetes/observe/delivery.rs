//! Writes that count once a long-lived watch, like a controller's, has delivered them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use recoup_model::{
    cluster::observation::{Conn, Endpoint, Failure, FailureClass, Observation, Observed},
    record::event::WatchEvent,
};
use tokio::{
    sync::watch,
    task::AbortHandle,
    time::{Instant, sleep, timeout},
};

use super::{
    watch::watch_collection,
    writes::{guest_call, guest_collection, send},
};
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            failure::{observer, timed_out},
        },
        state::KubernetesCluster,
    },
};

/// Between the end of a watch and the next one.
const PAUSE: Duration = Duration::from_millis(200);

/// The last revision that the watch has shown, or why there is no watch.
type State = Result<u64, Failure>;

/// One watch per server, opened on first use.
pub(super) type KeptWatches = Mutex<BTreeMap<Endpoint, Arc<KeptWatch>>>;

impl KubernetesCluster {
    /// Writes the attempt's number, and waits until the watch through the same server delivers the change.
    pub(super) async fn write_and_watch(
        &self,
        via: &Endpoint,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let namespace = self.observer.guest_of.as_ref();
        let namespace = namespace.ok_or_else(|| observer("experiments have watchers instead"))?;
        let (server, stream) =
            (self.api.at(via)?, self.label(via, &Observation::ApiWatch { via: via.clone() }));
        let watch = {
            let mut watches = self.observer.watches.lock().unwrap_or_else(PoisonError::into_inner);
            let start =
                || Arc::new(KeptWatch::start(server, format!("{}%3D{stream}", guest_collection(namespace))));
            Arc::clone(watches.entry(via.clone()).or_insert_with(start))
        };
        let (Attempt { number, timeout }, began) = (attempt, Instant::now());
        let revision = send(server, Conn::Reused, guest_call(namespace, &stream, number), timeout).await??;
        watch.shows(revision, timeout.saturating_sub(began.elapsed())).await?;
        Ok(Observed::Acknowledged { number, revision: None })
    }
}

/// Watches a collection until it is dropped.
pub(super) struct KeptWatch {
    state: watch::Receiver<State>,
    task: AbortHandle,
}

impl KeptWatch {
    /// Follows the selected objects on a connection of its own. `path` ends with a selector.
    fn start(server: &Server, path: String) -> KeptWatch {
        let (state, receiver) =
            watch::channel(Err(Failure::new(FailureClass::Timeout, "the watch has not begun")));
        let task = tokio::spawn(follow(server.clone(), path, state)).abort_handle();
        KeptWatch { state: receiver, task }
    }

    /// Waits until the watch shows this revision or a later one.
    ///
    /// # Errors
    /// If the server refuses the watch, or the time is over.
    async fn shows(&self, revision: u64, limit: Duration) -> Result<(), Failure> {
        let mut state = self.state.clone();
        let refused = |failure: &Failure| failure.class == FailureClass::Rejected;
        let decided = state.wait_for(|state| match state {
            Ok(seen) => *seen >= revision,
            Err(failure) => refused(failure),
        });
        if let Ok(Ok(decided)) = timeout(limit, decided).await {
            return decided.clone().map(drop);
        }
        let last = self.state.borrow().clone();
        last.and(Err(timed_out(limit)))
    }
}

impl Drop for KeptWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Opens the watch again whenever it ends.
async fn follow(server: Server, path: String, state: watch::Sender<State>) {
    let tell = |event| {
        let WatchEvent::Changed { revisions } = event else { return };
        // The first events list the existing objects, in any order.
        state.send_modify(|state| {
            *state = Ok(revisions.into_iter().fold(*state.as_ref().unwrap_or(&0), u64::max))
        });
    };
    loop {
        // From revision 0, it needs no right to list.
        if let Err(failure) = watch_collection(&server, &path, Some(0), REQUEST_TIMEOUT, &tell).await {
            state.send_modify(|state| *state = Err(failure));
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::serde_json::json;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::kubernetes::example::server;

    #[tokio::test]
    async fn a_change_counts_once_the_watch_delivers_it_and_a_refusal_fails_at_once() {
        let mock = MockServer::start().await;
        let event = json!({ "type": "MODIFIED", "object": { "metadata": { "resourceVersion": "7" } } });
        for (namespace, answer) in [
            ("ours", ResponseTemplate::new(200).set_body_string(format!("{event}\n"))),
            ("theirs", ResponseTemplate::new(403)),
        ] {
            let path = path(format!("/api/v1/namespaces/{namespace}/configmaps"));
            Mock::given(path).respond_with(answer).mount(&mock).await;
        }
        let server = server(&mock.uri());
        let watch = |namespace| {
            let path = format!("/api/v1/namespaces/{namespace}/configmaps?labelSelector=k");
            KeptWatch::start(&server, path)
        };
        let (ours, limit) = (watch("ours"), Duration::from_secs(10));
        assert_eq!(ours.shows(7, limit).await, Ok(()));
        assert_eq!(ours.shows(8, PAUSE).await.unwrap_err().class, FailureClass::Timeout);
        assert_eq!(watch("theirs").shows(1, limit).await.unwrap_err().class, FailureClass::Rejected);
    }
}
