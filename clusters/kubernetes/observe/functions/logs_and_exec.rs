//! Tests the connections from the API servers to a kubelet, as `kubectl logs` and `kubectl exec` use them.

use std::time::Duration;

use futures::future::join_all;
use recoup_model::cluster::observation::{Conn, FailureClass};
use recoup_node::pod_command::{ExecResult, Finished, PodCommand};
use tokio::time::{Instant, timeout};

use super::{any_server::through, prelude::*};
use crate::kubernetes::{
    client::{failure::timed_out, http::Call, remote_command},
    workload::names::{CLIENT, NAMESPACE, core},
};

const LOG_LIMIT: Duration = Duration::from_secs(2);
const EXEC_LIMIT: Duration = Duration::from_secs(5);

/// Reads the log of a client pod through every API server that is up, and runs a command through one.
pub struct LogsAndExec;

#[async_trait]
impl Probe for LogsAndExec {
    fn permissions() -> &'static [Permission] {
        const { &[Permission::new(OWN, "pods/exec", &["get", "create"])] }
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        let Tester { cluster, api, subject: node, attempt, .. } = tester;
        let servers: Vec<&Server> = (0..cluster.api.servers.len().max(1) as u64)
            .map(|turn| cluster.api.in_turn(attempt.number + turn))
            .collect();
        api.retry_unless_denied(|| async {
            let pod: String = tester.clients()?.name_on(node)?;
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
        .await?;
        Ok(Observed::Answered)
    }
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
