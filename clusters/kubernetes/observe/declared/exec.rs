//! Runs a command in a pod: directly on the node if the provider supports it, and otherwise through the API.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use k8s_openapi::api::core::v1::Pod;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    streams::{Exec, ExpectedEnd, Statuses},
    time::Span,
};
use recoup_node::pod_command::{ExecResult, Finished, PodCommand};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, timeout_at},
};

use super::stream::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::{Api, REQUEST_TIMEOUT},
            failure::{observer, timed_out, unusable},
            remote_command,
        },
        host::Hosts,
        objects::states::pod_state,
        observe::{
            addresses::{PodList, Reader},
            last_known::{LastKnown, REFRESH_TIMEOUT},
        },
    },
};

const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// A sample is invalid if the overhead of reaching the container exceeds the lowest overhead so far by this
/// much, and also exceeds the command's own duration.
const MAX_OVERHEAD: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Ready,
    Running,
    /// Not running according to the API, whose status may lag behind the node.
    Stopped,
}

/// The last known state of a container.
#[derive(Clone)]
struct TargetContainer {
    state: State,
    node: String,
    pod: String,
    container: String,
    /// The ID that the container runtime assigned.
    id: String,
}

pub(super) struct ExecStream {
    settings: Exec,
    /// After this time, an attempt without a response counts as an outage.
    outage_threshold: Duration,
    hosts: Option<Arc<dyn Hosts>>,
    servers: Reader,
    pods: Arc<PodList>,
    /// The candidate containers, sorted by state with ready containers first.
    targets: LastKnown<Vec<TargetContainer>>,
    min_overhead: Mutex<Duration>,
    /// Limits the number of concurrent commands through the API, keyed by container ID.
    permits: Mutex<BTreeMap<String, Arc<Semaphore>>>,
    /// Tasks that each hold a permit until a timed-out command exits.
    overdue: Mutex<JoinSet<()>>,
}

fn target(pod: &Pod, requested: Option<&String>) -> Option<Result<TargetContainer, Failure>> {
    let spec = pod.spec.as_ref()?;
    let status = pod.status.as_ref()?;
    let names: Vec<&str> =
        spec.containers.iter().chain(spec.init_containers.iter().flatten()).map(|one| &*one.name).collect();
    let usual = || {
        pod.metadata
            .annotations
            .as_ref()?
            .get(DEFAULT_CONTAINER)
            .filter(|name| names.contains(&name.as_str()))
    };
    let container = requested.or_else(usual).unwrap_or(&spec.containers.first()?.name).clone();
    if !names.contains(&&*container) {
        return Some(Err(unusable(format!(
            "`container` must be one of the pod's containers: {}",
            names.join(", ")
        ))));
    }
    let mut all = status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
    let found = all.find(|one| one.name == container);
    let runs = found.and_then(|one| one.state.as_ref()?.running.as_ref());
    let pod = pod_state(pod);
    let state = runs.map_or(State::Stopped, |_| if pod.serves() { State::Ready } else { State::Running });
    let id = found.and_then(|one| one.container_id.clone()).unwrap_or_default();
    Some(Ok(TargetContainer { state, node: pod.node?, pod: pod.name, container, id }))
}

async fn lookup(
    pods: Arc<PodList>,
    container: Option<String>,
    limit: Duration,
) -> Result<Vec<TargetContainer>, Failure> {
    let pods = pods.all(limit).await?;
    let mut targets: Vec<TargetContainer> =
        pods.iter().filter_map(|pod| target(pod, container.as_ref())).collect::<Result<_, _>>()?;
    targets.sort_by_key(|target| target.state);
    Ok(targets)
}

/// Compares the exit status and the output of a command with `expect`.
fn check(
    Finished { status, stdout, stderr, .. }: &Finished,
    expect: &ExpectedEnd,
) -> Result<Observed, Failure> {
    let failure = |class, what: String, said: &str| {
        // The output of the user's command may contain anything, so it stays out of the record.
        tracing::info!(output = said.trim(), "{what}");
        let hint: &str = if said.trim().is_empty() { "" } else { " (RECOUP_LOG=info shows its output)" };
        Err(Failure::new(class, format!("{what}{hint}")))
    };
    let Some(status) = *status else {
        return failure(FailureClass::Timeout, "the command timed out".to_owned(), stderr);
    };
    if !expect.status.as_ref().map_or(&[0][..], Statuses::all).iter().any(|one| i32::from(*one) == status) {
        let said = if stderr.trim().is_empty() { stdout } else { stderr };
        return failure(FailureClass::Unavailable, format!("exit status {status}"), said);
    }
    match expect.output.as_ref().filter(|requested| !stdout.contains(*requested)) {
        Some(requested) => {
            failure(FailureClass::Unavailable, format!("the output does not contain {requested:?}"), stdout)
        }
        None => Ok(Observed::Answered),
    }
}

/// Classifies the container runtime's error. If the container cannot execute the binary, the request counts
/// as rejected. Any other error is an observer failure.
fn not_started(message: &str) -> Failure {
    match message.split_once("container process: exec: ") {
        Some((_, why)) => Failure::new(FailureClass::Rejected, why.replace(['\\', '"'], "").trim()),
        None => observer(message.trim()),
    }
}

impl ExecStream {
    pub async fn open(
        settings: &Exec,
        outage_threshold: Duration,
        api: &Arc<Api>,
        hosts: Option<Arc<dyn Hosts>>,
    ) -> Result<ExecStream, Failure> {
        let pods = Arc::new(PodList::open(&settings.pods, api).await?);
        Ok(ExecStream {
            settings: settings.clone(),
            outage_threshold,
            hosts,
            servers: Reader::new(api),
            targets: LastKnown::new(
                lookup(Arc::clone(&pods), settings.container.clone(), REQUEST_TIMEOUT).await?,
            ),
            pods,
            min_overhead: Mutex::new(Duration::MAX),
            permits: Mutex::default(),
            overdue: Mutex::default(),
        })
    }

    /// Runs the command in one container. Every error is an observer failure, which does not count against
    /// the application.
    async fn run(
        &self,
        target: &TargetContainer,
        began: Instant,
        limit: Duration,
    ) -> Result<ExecResult, Failure> {
        // The last tenth of the timeout is reserved for transferring the result.
        let deadline = began + limit * 9 / 10;
        let command = PodCommand {
            namespace: self.settings.pods.namespace.clone(),
            pod: target.pod.clone(),
            container: target.container.clone(),
            words: self.settings.command.clone(),
            millis: deadline.saturating_duration_since(Instant::now()).as_millis() as u64,
        };
        if let Some(hosts) = &self.hosts {
            let ran = timeout_at(began + limit, hosts.run_in_pod(&target.node, &command)).await;
            let ran = ran
                .map_err(|_| observer(format!("the node {} did not respond", target.node)))?
                .map_err(observer)?;
            if ran != ExecResult::Unsupported {
                return Ok(ran);
            }
        }
        let ran = self
            .run_by_api(target, &command, deadline.min(began + self.outage_threshold * 9 / 10), deadline)
            .await;
        ran.map_err(|failure| observer(format!("exec through the API server failed: {}", failure.message)))
    }

    async fn run_by_api(
        &self,
        target: &TargetContainer,
        command: &PodCommand,
        start_by: Instant,
        end_by: Instant,
    ) -> Result<ExecResult, Failure> {
        if target.state == State::Stopped {
            return self.targets.check_current().map(|()| ExecResult::NoContainer);
        }
        let permits = {
            let mut all = self.permits.lock().unwrap_or_else(PoisonError::into_inner);
            all.retain(|_, permits| Arc::strong_count(permits) > 1);
            let permits =
                all.entry(target.id.clone()).or_insert_with(|| Semaphore::new(Exec::AT_ONCE as usize).into());
            Arc::clone(permits).try_acquire_owned()
        };
        let permits = permits.map_err(|_| {
            observer(format!("{} earlier commands are still running in {}", Exec::AT_ONCE, target.pod))
        })?;
        let start = |server| async move {
            timeout_at(start_by, remote_command::start(server, command))
                .await
                .map_err(|_| timed_out(self.outage_threshold))?
        };
        let mut running = self.servers.ask(start).await?;
        let ran = running.wait(end_by).await;
        let mut overdue = self.overdue.lock().unwrap_or_else(PoisonError::into_inner);
        while overdue.try_join_next().is_some() {}
        overdue.spawn(async move {
            running.wait_for_exit().await;
            drop(permits);
        });
        ran
    }

    /// Evaluates the result of a command. `took` is the duration of the entire attempt. A wrong result counts
    /// as a failure even if it arrived late.
    fn judge(&self, ended: &Finished, took: Duration) -> Result<Observed, Failure> {
        let overhead = took.saturating_sub(ended.took);
        let checked = check(ended, &self.settings.expect);
        let mut shortest = self.min_overhead.lock().unwrap_or_else(PoisonError::into_inner);
        *shortest = overhead.min(*shortest);
        if (checked.is_ok() || ended.status.is_none()) && overhead > ended.took.max(*shortest + MAX_OVERHEAD)
        {
            return Err(observer(format!(
                "reaching the pod took {}, so the sample is invalid",
                Span(overhead)
            )));
        }
        checked
    }
}

#[async_trait]
impl DeclaredStream for ExecStream {
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let began = Instant::now();
        let again = || lookup(Arc::clone(&self.pods), self.settings.container.clone(), REFRESH_TIMEOUT);
        self.targets.refresh(Duration::from_millis(200), again);
        let mut targets = self.targets.get();
        let best = targets.iter().take_while(|target| target.state == targets[0].state).count();
        targets[..best].rotate_left(attempt.number as usize % best.max(1));
        if targets.is_empty() {
            self.targets.check_current()?;
        }
        for target in &targets {
            match self.run(target, began, attempt.timeout).await? {
                ExecResult::Finished(ended) => return self.judge(&ended, began.elapsed()),
                ExecResult::NotStarted(message) => return Err(not_started(&message)),
                ExecResult::NoContainer | ExecResult::Unsupported => {}
            }
        }
        Err(Failure::new(FailureClass::Unavailable, "none of the selected pods is running"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::kubernetes::example::cluster;

    #[test]
    fn exit_status_and_output_are_compared() {
        for (status, expect, failure) in [
            (Some(0), json!({ "output": "0 1" }), None),
            (Some(2), json!({ "status": [0, 2] }), None),
            (Some(2), json!({}), Some("exit status 2")),
            (Some(0), json!({ "output": "read" }), Some("the output does not contain \"read\"")),
            (None, json!({}), Some("the command timed out")),
        ] {
            let ended = Finished {
                status,
                stdout: "INSERT 0 1\n".into(),
                stderr: "read\n only".into(),
                ..Finished::default()
            };
            let found = check(&ended, &from_value(expect).unwrap());
            let expected = failure.map(|text| format!("{text} (RECOUP_LOG=info shows its output)"));
            assert_eq!(found.err().map(|failure| failure.message), expected);
        }
    }

    #[tokio::test]
    async fn an_api_that_fails_hangs_or_is_slow_is_no_outage() {
        let status = json!({ "containerStatuses": [{ "name": "c", "state": { "running": {} } }] });
        let pod = json!({ "metadata": { "name": "p" }, "spec": { "nodeName": "n", "containers": [{ "name": "c" }] }, "status": status });
        let settings = from_value(json!({ "in": { "namespace": "db" }, "command": ["true"] })).unwrap();
        let timeout = Duration::from_secs(1);
        for response in [ResponseTemplate::new(503), ResponseTemplate::new(200).set_delay(timeout * 60)] {
            let api = MockServer::start().await;
            let pods = ResponseTemplate::new(200).set_body_json(json!({ "metadata": {}, "items": [pod] }));
            Mock::given(path("/api/v1/namespaces/db/pods")).respond_with(pods).mount(&api).await;
            Mock::given(path("/api/v1/namespaces/db/pods/p/exec")).respond_with(response).mount(&api).await;
            let stream =
                ExecStream::open(&settings, timeout, &cluster(&api.uri(), true).api, None).await.unwrap();
            let failure = stream.attempt(None, Attempt { number: 0, timeout }).await.unwrap_err();
            assert_eq!(failure.class, FailureClass::Observer, "{failure}");
            let class = |status, millis| {
                let ended = Finished { status: Some(status), ..Finished::default() };
                stream.judge(&ended, Duration::from_millis(millis)).err().map(|failure| failure.class)
            };
            let expected = [None, Some(FailureClass::Observer), Some(FailureClass::Unavailable)];
            assert_eq!([class(0, 700), class(0, 1300), class(1, 1300)], expected);
        }
    }

    #[tokio::test]
    async fn a_command_needs_consent_on_a_cluster_that_recoup_did_not_create() {
        let api = MockServer::start().await;
        let mut exec = json!({ "in": { "namespace": "db" }, "command": ["true"] });
        let declared = from_value(json!({ "a": { "exec": exec } })).unwrap();
        let error = cluster(&api.uri(), false).open_streams(&declared, &[]).await.unwrap_err().to_string();
        assert!(error.contains("--allow-programs"), "{error}");
        exec["isAllowed"] = json!(true);
        assert!(from_value::<Exec>(exec).is_err(), "a suite file must not be able to grant consent");
    }
}
