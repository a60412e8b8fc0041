//! Sends an [`Action`] to what it addresses: a node, the API or a driver.

use std::{sync::Arc, time::Duration};

use recoup_clusters::{Cluster, ClusterError, Objects, Poll, kubernetes::is_refusal};
use recoup_model::{
    actions::{Action, ApiAction, ApiReport, Outcome},
    cluster::observation::Failure,
};
use tokio::time::Instant;

/// For how long a read before an injection, or a note, waits for an API that does not answer.
pub(crate) const BRIEFLY: Duration = Duration::from_secs(10);
/// The same for an undo. The API may have been down until the undos on the nodes, and etcd's restart has a back-off.
pub(crate) const PATIENTLY: Duration = Duration::from_secs(90);
const PERIOD: Duration = Duration::from_millis(500);
/// An API server that has just started answers with 403 until it has read the role bindings.
const STARTING: Duration = Duration::from_secs(15);

/// Carries out an action once. `node` is only for an action on a node.
pub(crate) async fn perform(
    cluster: &Arc<dyn Cluster>,
    node: &str,
    action: &Action,
) -> Result<Outcome, ClusterError> {
    match action {
        Action::Node(action) => cluster.act(node, action).await.map(Outcome::from),
        Action::Api(action) => {
            request_with_retries(&**cluster, action, Duration::ZERO).await.map(Outcome::from)
        }
        Action::Driver(action) => cluster.operate(action).await.map(Outcome::from),
    }
}

/// Carries out an action through the API, again and again for at most `limit`, until it succeeds or is refused. The
/// action must be idempotent.
pub(crate) async fn request_with_retries(
    api: &dyn Objects,
    action: &ApiAction,
    limit: Duration,
) -> Result<ApiReport, ClusterError> {
    retry_since(api, action, limit, None).await
}

/// As [`request_with_retries`], if the API server may have started just now.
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
    mut last_away: Option<Instant>,
) -> Result<ApiReport, ClusterError> {
    let is_final = |failure: &Failure| {
        if !is_refusal(failure) {
            last_away = Some(Instant::now());
            return false;
        }
        failure.status != Some(403) || last_away.is_none_or(|at| at.elapsed() > STARTING)
    };
    let answer = Poll::new(PERIOD, limit).retry(|| api.request(action), is_final).await;
    answer.map_err(|failure| ClusterError::Api { doing: action.name(), failure })
}

/// True if the API has not answered, so that the next request would wait in vain as well.
pub(crate) fn is_unanswered(error: &ClusterError) -> bool {
    matches!(error, ClusterError::Api { failure, .. } if !is_refusal(failure))
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;

    use super::*;

    /// An API that is away for `down` seconds, and then refuses everything until the second `forbidden`.
    struct Starting {
        began: Instant,
        down: u64,
        forbidden: u64,
    }

    #[async_trait]
    impl Objects for Starting {
        async fn request(&self, _: &ApiAction) -> Result<ApiReport, Failure> {
            match self.began.elapsed().as_secs() {
                second if second < self.down => Err(Failure::answered(503, "away")),
                second if second < self.forbidden => Err(Failure::answered(403, "forbidden")),
                _ => Ok(ApiReport::default()),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_403_is_final_unless_the_api_has_just_come_back() {
        for (down, forbidden, expected) in [(30, 33, (true, 33)), (30, 99, (false, 45)), (0, 3, (false, 0))] {
            let api = Starting { began: Instant::now(), down, forbidden };
            let answer = request_with_retries(&api, &ApiAction::Notes, PATIENTLY).await;
            assert_eq!((answer.is_ok(), api.began.elapsed().as_secs()), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_an_outage_even_the_first_403_is_not_final() {
        for (forbidden, succeeds) in [(2, true), (100, false)] {
            let api = Starting { began: Instant::now(), down: 0, forbidden };
            let answer = retry_after_outage(&api, &ApiAction::Revision, Duration::from_secs(180)).await;
            assert_eq!(answer.is_ok(), succeeds);
        }
    }
}
