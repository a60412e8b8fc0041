//! Sends an [`Action`] to a node, the API server or a driver.

use std::{sync::Arc, time::Duration};

use recoup_clusters::{Cluster, ClusterError, Objects, Poll, kubernetes::is_rejection};
use recoup_model::{
    actions::{Action, ActionOutput, ApiAction, ApiReport},
    cluster::observation::Failure,
};
use tokio::time::Instant;

/// How long to retry a read before an injection, or the write that stores an undo in the API.
pub(crate) const SHORT_RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to retry an undo. The API may be down until the undos on the nodes have run, and the kubelet may
/// delay etcd's restart with a back-off.
pub(crate) const UNDO_RETRY_TIMEOUT: Duration = Duration::from_secs(90);
const PERIOD: Duration = Duration::from_millis(500);
/// How long HTTP 403 is retried after an outage. An API server that has just started denies requests until it
/// has loaded the RBAC bindings.
const STARTING: Duration = Duration::from_secs(15);

/// Runs an action once. `node` is used only for an [`Action::Node`].
pub(crate) async fn perform(
    cluster: &Arc<dyn Cluster>,
    node: &str,
    action: &Action,
) -> Result<ActionOutput, ClusterError> {
    match action {
        Action::Node(action) => cluster.act(node, action).await.map(ActionOutput::from),
        Action::Api(action) => {
            request_with_retries(&**cluster, action, Duration::ZERO).await.map(ActionOutput::from)
        }
        Action::Driver(action) => cluster.operate(action).await.map(ActionOutput::from),
    }
}

/// Sends `action` to the API server and retries transient errors every 500 ms. Returns the last error if it
/// is not retryable or `limit` has elapsed. The action must be idempotent.
pub(crate) async fn request_with_retries(
    api: &dyn Objects,
    action: &ApiAction,
    limit: Duration,
) -> Result<ApiReport, ClusterError> {
    retry_since(api, action, limit, None).await
}

/// Like [`request_with_retries`], but also retries an initial HTTP 403, because the API server may have just
/// started.
pub(crate) async fn retry_after_outage(
    api: &dyn Objects,
    action: &ApiAction,
    limit: Duration,
) -> Result<ApiReport, ClusterError> {
    retry_since(api, action, limit, Some(Instant::now())).await
}

async fn retry_since(
    api: &dyn Objects,
    action: &ApiAction,
    limit: Duration,
    mut last_unavailable: Option<Instant>,
) -> Result<ApiReport, ClusterError> {
    let is_final = |failure: &Failure| {
        if !is_rejection(failure) {
            last_unavailable = Some(Instant::now());
            return false;
        }
        failure.status != Some(403) || last_unavailable.is_none_or(|at| at.elapsed() > STARTING)
    };
    let response = Poll::new(PERIOD, limit).retry(|| api.request(action), is_final).await;
    response.map_err(|failure| ClusterError::Api { doing: action.name(), failure })
}

/// Returns true if an API request failed without a final rejection, so the next request would probably time
/// out too.
pub(crate) fn lacks_response(error: &ClusterError) -> bool {
    matches!(error, ClusterError::Api { failure, .. } if !is_rejection(failure))
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;

    use super::*;

    /// An API server that responds with 503 until second `down`, and then with 403 until second `forbidden`.
    struct Starting {
        began: Instant,
        down: u64,
        forbidden: u64,
    }

    #[async_trait]
    impl Objects for Starting {
        async fn request(&self, _: &ApiAction) -> Result<ApiReport, Failure> {
            match self.began.elapsed().as_secs() {
                second if second < self.down => Err(Failure::answered(503, "unavailable")),
                second if second < self.forbidden => Err(Failure::answered(403, "forbidden")),
                _ => Ok(ApiReport::default()),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_403_is_final_unless_the_api_has_just_come_back() {
        for (down, forbidden, expected) in [(30, 33, (true, 33)), (30, 99, (false, 45)), (0, 3, (false, 0))] {
            let api = Starting { began: Instant::now(), down, forbidden };
            let response = request_with_retries(&api, &ApiAction::Notes, UNDO_RETRY_TIMEOUT).await;
            assert_eq!((response.is_ok(), api.began.elapsed().as_secs()), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_an_outage_even_the_first_403_is_not_final() {
        for (forbidden, succeeds) in [(2, true), (100, false)] {
            let api = Starting { began: Instant::now(), down: 0, forbidden };
            let response = retry_after_outage(&api, &ApiAction::Revision, Duration::from_secs(180)).await;
            assert_eq!(response.is_ok(), succeeds);
        }
    }
}
