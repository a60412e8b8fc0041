//! A long-lived watch, like a controller's, used to measure when a change is delivered.

use std::{io, sync::Arc, time::Duration};

use futures::TryStreamExt;
use http_body_util::BodyExt;
use kube::core::WatchEvent;
use recoup_model::cluster::observation::{Conn, Failure, FailureClass};
use tokio::{
    io::AsyncBufReadExt,
    sync::watch,
    task::AbortHandle,
    time::{sleep, timeout},
};
use tokio_util::io::StreamReader;

use crate::kubernetes::{
    client::{
        api::{REQUEST_TIMEOUT, Requests},
        failure::{from_transport, timed_out},
        http::{Call, parse, successful},
    },
    observe::writes::Versioned,
};

/// Between the end of a watch and the next one.
const PAUSE: Duration = Duration::from_millis(200);

/// The last revision that the watch has shown, or why there is no watch.
type State = Result<u64, Failure>;

/// Watches a collection until it is dropped.
pub(super) struct KeptWatch {
    state: watch::Receiver<State>,
    task: AbortHandle,
}

impl KeptWatch {
    /// Follows the selected objects on a connection of its own. `path` ends with a selector.
    pub(super) fn start(requests: &dyn Requests, path: &str) -> KeptWatch {
        let path = format!("{path}&watch=true&resourceVersion=0");
        let (state, receiver) =
            watch::channel(Err(Failure::new(FailureClass::Timeout, "the watch has not begun")));
        let task = tokio::spawn(follow(requests.with_own_connections(), path, state)).abort_handle();
        KeptWatch { state: receiver, task }
    }

    /// Waits until the watch shows this revision or a later one.
    ///
    /// # Errors
    /// If the server refuses the watch, or the time is over.
    pub(super) async fn shows(&self, revision: u64, limit: Duration) -> Result<(), Failure> {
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
async fn follow(requests: Arc<dyn Requests>, path: String, state: watch::Sender<State>) {
    loop {
        if let Err(failure) = watch_once(&*requests, &path, &state).await {
            state.send_modify(|state| *state = Err(failure));
        }
        sleep(PAUSE).await;
    }
}

async fn watch_once(
    requests: &dyn Requests,
    path: &str,
    state: &watch::Sender<State>,
) -> Result<(), Failure> {
    let opened = async { successful(requests.send(Conn::Reused, Call::get(path)).await?).await };
    let body = timeout(REQUEST_TIMEOUT, opened).await.map_err(|_| timed_out(REQUEST_TIMEOUT))??;
    let mut lines = StreamReader::new(body.into_data_stream().map_err(io::Error::other)).lines();
    while let Some(line) = lines.next_line().await.map_err(from_transport)? {
        let (WatchEvent::Added(object) | WatchEvent::Modified(object)) =
            parse::<WatchEvent<Versioned>>(line.as_bytes())?
        else {
            continue;
        };
        let revision = object.revision()?;
        // The initial events list the existing objects, in any order.
        state.send_modify(|state| *state = Ok(revision.max(*state.as_ref().unwrap_or(&0))));
    }
    Ok(())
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
            KeptWatch::start(&*server.requests, &path)
        };
        let (ours, limit) = (watch("ours"), Duration::from_secs(10));
        assert_eq!(ours.shows(7, limit).await, Ok(()));
        assert_eq!(ours.shows(8, PAUSE).await.unwrap_err().class, FailureClass::Timeout);
        assert_eq!(watch("theirs").shows(1, limit).await.unwrap_err().class, FailureClass::Rejected);
    }
}
