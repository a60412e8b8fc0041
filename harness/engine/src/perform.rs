//! Sends an [`Action`] to what it addresses: a node, the API or a driver.

use std::{sync::Arc, time::Duration};

use recoup_clusters::{Cluster, ClusterError, Objects, Poll, kubernetes::is_refusal};
use recoup_model::actions::{Action, ApiAction, ApiReport, Outcome};

/// For how long a read before an injection, or a note, waits for an API that does not answer.
pub(crate) const BRIEFLY: Duration = Duration::from_secs(10);
/// The same for an undo. The API may have been down until the undos on the nodes, and etcd's restart has a back-off.
pub(crate) const PATIENTLY: Duration = Duration::from_secs(90);
const PERIOD: Duration = Duration::from_millis(500);

/// Carries out an action once. `node` is only for an action on a node.
pub(crate) async fn perform(
    cluster: &Arc<dyn Cluster>,
    node: &str,
    action: &Action,
) -> Result<Outcome, ClusterError> {
    match action {
        Action::Node(action) => cluster.act(node, action).await.map(Outcome::from),
        Action::Api(action) => insist(&**cluster, action, Duration::ZERO).await.map(Outcome::from),
        Action::Driver(action) => cluster.operate(action).await.map(Outcome::from),
    }
}

/// Carries out an action through the API, again and again for at most `limit`, until it succeeds or is refused. The
/// action must be idempotent.
pub(crate) async fn insist(
    api: &dyn Objects,
    action: &ApiAction,
    limit: Duration,
) -> Result<ApiReport, ClusterError> {
    let answer = Poll::new(PERIOD, limit).retry(|| api.request(action), is_refusal).await;
    answer.map_err(|failure| ClusterError::Api { doing: action.name(), failure })
}

/// True if the API has not answered, so that the next request would wait in vain as well.
pub(crate) fn is_unanswered(error: &ClusterError) -> bool {
    matches!(error, ClusterError::Api { failure, .. } if !is_refusal(failure))
}
