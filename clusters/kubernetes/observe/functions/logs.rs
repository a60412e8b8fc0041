//! Tests the connections from the API servers to a kubelet, as `kubectl logs` and `kubectl exec` use them.

use std::time::Duration;

use futures::future::join_all;
use recoup_model::cluster::observation::{Conn, Failure, FailureClass};
use recoup_node::pod_command::{ExecResult, Finished, PodCommand};
use tokio::time::{Instant, timeout};

use super::{
    any_server::{AttemptApi, pending, through},
    client_pods::ClientPods,
};
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::Server,
            failure::{observer, timed_out},
            http::Call,
            remote_command,
        },
        state::KubernetesCluster,
        workload::names::{CLIENT, NAMESPACE, core},
    },
};

const LOG_LIMIT: Duration = Duration::from_secs(2);
const EXEC_LIMIT: Duration = Duration::from_secs(5);

/// Reads the log of the client pod on `node` through every API server that is up, and runs a command through one.
pub(super) async fn read_and_exec(
    cluster: &KubernetesCluster,
    api: &AttemptApi,
    clients: &ClientPods,
    node: &str,
    attempt: Attempt,
) -> Result<(), Failure> {
    let servers: Vec<&Server> = (0..cluster.api.servers.len().max(1) as u64)
        .map(|turn| cluster.api.in_turn(attempt.number + turn))
        .collect();
    api.retry_unless_denied(|| async {
        let pod: String = clients.name_on(node)?;
        let call = Call::get(format!("{}/{pod}/log?tailLines=1", core("pods")));
        let reads: Vec<_> = servers
            .iter()
            .map(|server| through(server, server.call(Conn::Reused, call.clone(), LOG_LIMIT)))
            .collect();
        let mut working: Option<&Server> = None;
        for (server, read) in servers.iter().zip(join_all(reads).await) {
            match read {
                Ok(_) => working = working.or(Some(server)),
                Err(failure) if failure.class == FailureClass::Observer => {}
                Err(failure) => return Err(failure),
            }
        }
        let server: &Server = working.ok_or_else(|| observer("no API server is ready"))?;
        through(server, exec(cluster, server, pod)).await
    })
    .await
}

async fn exec(cluster: &KubernetesCluster, server: &Server, pod: String) -> Result<(), Failure> {
    let image = cluster.image.as_ref().ok_or_else(|| observer("recoup's own pods have no image"))?;
    let command = PodCommand {
        namespace: NAMESPACE.to_owned(),
        pod,
        container: CLIENT.to_owned(),
        words: vec![image.command(), "alive".to_owned()],
        millis: 0,
    };
    let deadline = Instant::now() + EXEC_LIMIT;
    let started = timeout(EXEC_LIMIT, remote_command::start(server, &command)).await;
    match started.map_err(|_| timed_out(EXEC_LIMIT))??.wait(deadline).await? {
        ExecResult::Finished(Finished { status: Some(0), .. }) => Ok(()),
        ExecResult::NotStarted(why) => Err(pending(format!("exec failed: {why}"))),
        _ => Err(pending("the command of an exec did not complete")),
    }
}
