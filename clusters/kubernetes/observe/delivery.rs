//! Writes that succeed only when a long-lived watch, like that of a controller, delivers their event.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use recoup_model::{
    cluster::observation::{Conn, Endpoint, Failure, Observation, Observed},
    record::event::WatchEvent,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    long_lived_watch::{LongLivedWatch, State},
    watch::watch_collection,
    writes::{guest_call, guest_collection, send},
};
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            failure::observer,
        },
        state::KubernetesCluster,
    },
};

/// The delay before a closed watch is reopened.
const PAUSE: Duration = Duration::from_millis(200);

impl KubernetesCluster {
    /// Writes the attempt's number, and waits until the watch through the same server delivers the change.
    pub(super) async fn write_and_watch(
        &self,
        via: &Endpoint,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let namespace = self.observer.guest_of.as_ref();
        let namespace = namespace.ok_or_else(|| {
            observer("this stream is not available in experiments, which use watchers instead")
        })?;
        let server = self.api.at(via)?;
        let stream = self.label(via, &Observation::ApiWatch { via: via.clone() });
        let watch = {
            let mut watches = self.observer.watches.lock().unwrap_or_else(PoisonError::into_inner);
            let start =
                || Arc::new(spawn_watch(server, format!("{}%3D{stream}", guest_collection(namespace))));
            Arc::clone(watches.entry(via.clone()).or_insert_with(start))
        };
        let (Attempt { number, timeout }, began) = (attempt, Instant::now());
        let revision = send(server, Conn::Reused, guest_call(namespace, &stream, number), timeout).await??;
        watch.shows(revision, timeout.saturating_sub(began.elapsed())).await?;
        Ok(Observed::Acknowledged { number, revision: None })
    }
}

/// Watches the selected objects on a dedicated connection. `path` must end with a selector.
fn spawn_watch(server: &Server, path: String) -> LongLivedWatch {
    LongLivedWatch::spawn(|state| follow(server.clone(), path, state))
}

/// Runs the watch, and reopens it whenever it closes.
async fn follow(server: Server, path: String, state: watch::Sender<State>) {
    let tell = |event| {
        let WatchEvent::Changed { revisions } = event else { return };
        // The first events list the existing objects, in any order.
        state.send_modify(|state| {
            *state = Ok(revisions.into_iter().fold(*state.as_ref().unwrap_or(&0), u64::max))
        });
    };
    loop {
        // A watch from `resourceVersion=0` needs no permission to list.
        if let Err(failure) = watch_collection(&server, &path, Some(0), REQUEST_TIMEOUT, &tell).await {
            state.send_modify(|state| *state = Err(failure));
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::serde_json::json;
    use recoup_model::cluster::observation::FailureClass;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::kubernetes::example::server;

    #[tokio::test]
    async fn a_change_counts_once_the_watch_delivers_it_and_a_refusal_fails_at_once() {
        let mock = MockServer::start().await;
        let event = json!({ "type": "MODIFIED", "object": { "metadata": { "resourceVersion": "7" } } });
        for (namespace, response) in [
            ("ours", ResponseTemplate::new(200).set_body_string(format!("{event}\n"))),
            ("theirs", ResponseTemplate::new(403)),
        ] {
            let path = path(format!("/api/v1/namespaces/{namespace}/configmaps"));
            Mock::given(path).respond_with(response).mount(&mock).await;
        }
        let server = server(&mock.uri());
        let watch = |namespace| {
            let path = format!("/api/v1/namespaces/{namespace}/configmaps?labelSelector=k");
            spawn_watch(&server, path)
        };
        let ours = watch("ours");
        let limit = Duration::from_secs(10);
        assert_eq!(ours.shows(7, limit).await, Ok(()));
        assert_eq!(ours.shows(8, PAUSE).await.unwrap_err().class, FailureClass::Timeout);
        assert_eq!(watch("theirs").shows(1, limit).await.unwrap_err().class, FailureClass::Rejected);
    }
}
