//! Sends the probes' own requests through any API server that works, so that a broken load balancer does not
//! look like a failure of every other function.

use std::{sync::Arc, time::Duration};

use recoup_model::cluster::observation::{Conn, Endpoint, Failure, FailureClass};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    Attempt, Poll,
    kubernetes::{
        client::{
            api::{Api, REQUEST_TIMEOUT, Server},
            failure::{is_final, observer, timed_out},
            http::{Call, parse},
        },
        observe::{addresses::Reader, wait::READ_TIMEOUT},
        workload::names::{NAMESPACE, core},
    },
};

/// The label of the objects that the probes create.
pub(super) const LABEL: &str = "recoup.dev/function-probe";
/// The polling interval.
const PERIOD: Duration = Duration::from_millis(300);

/// The timeout of the request that shows whether an API server is down.
const READY_LIMIT: Duration = Duration::from_millis(1500);

/// A client that switches to the next API server after a failure.
pub(super) struct AnyServer(Reader);

impl AnyServer {
    pub fn new(api: &Arc<Api>) -> Arc<AnyServer> {
        Arc::new(AnyServer(Reader::new(api)))
    }

    /// Starts the timeout of an attempt.
    pub fn attempt(self: &Arc<Self>, attempt: Attempt) -> AttemptApi {
        AttemptApi {
            servers: Arc::clone(self),
            timeout: attempt.timeout,
            deadline: Instant::now() + attempt.timeout,
        }
    }
}

/// The requests of one attempt, which share a deadline.
pub struct AttemptApi {
    servers: Arc<AnyServer>,
    timeout: Duration,
    deadline: Instant,
}

/// The failure for a change that has not had its effect.
pub(super) fn pending(message: impl std::fmt::Display) -> Failure {
    Failure::new(FailureClass::Unavailable, message)
}

/// Awaits a request that tests something behind `server`. If the server itself is down, the result is unknown.
pub(super) async fn through<T>(
    server: &Server,
    request: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let failure: Failure = match request.await {
        Ok(response) => return Ok(response),
        Err(failure) => failure,
    };
    match server.call(Conn::Reused, Call::get("/readyz"), READY_LIMIT).await {
        // A server that has just started rejects every request until it has loaded the RBAC rules.
        Err(down) => Err(observer(format!("the API server is not ready: {}", down.message))),
        _ if server.endpoint == Endpoint::Lb => Err(failure),
        _ => {
            let message = format!("through the API server of {}: {}", server.endpoint, failure.text());
            Err(Failure { message, ..failure }.shortened())
        }
    }
}

impl AttemptApi {
    /// Calls `once` until it succeeds. At the deadline, returns the last failure.
    pub async fn retry<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        mut once: impl FnMut() -> F,
    ) -> Result<T, Failure> {
        let mut last = timed_out(self.timeout);
        loop {
            match timeout_at(self.deadline, once()).await {
                Ok(Ok(result)) => return Ok(result),
                Ok(Err(failure)) => last = failure,
                Err(_) => return Err(last),
            }
            if timeout_at(self.deadline, sleep(PERIOD)).await.is_err() {
                return Err(last);
            }
        }
    }

    /// Like [`Self::retry`], but returns at once if the user lacks a permission or the request is invalid.
    pub async fn retry_unless_denied<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        mut once: impl FnMut() -> F,
    ) -> Result<T, Failure> {
        self.retry(|| {
            let request: F = once();
            async {
                match request.await {
                    Err(failure) if !is_final(&failure) => Err(failure),
                    result => Ok(result),
                }
            }
        })
        .await?
    }

    /// Sends one read.
    pub async fn read(&self, path: &str) -> Result<Value, Failure> {
        self.servers.0.read(path, READ_TIMEOUT).await
    }

    /// Sends one write.
    pub async fn write(&self, call: Call) -> Result<Value, Failure> {
        parse(&self.servers.0.ask(|server| server.call(Conn::Reused, call, REQUEST_TIMEOUT)).await?)
    }

    /// Creates an object in recoup's namespace, under a name that no cache knows.
    pub async fn create(&self, collection: &str, object: Value) -> Result<Temporary, Failure> {
        self.create_at(core(collection), "probe", object).await
    }

    /// Creates an object without a namespace. recoup's namespace owns it, so it does not outlive a killed run.
    pub async fn create_global(&self, collection: &str, mut object: Value) -> Result<Temporary, Failure> {
        let owner: Value = self.read(&format!("/api/v1/namespaces/{NAMESPACE}")).await?;
        object["metadata"]["ownerReferences"] = json!([{"apiVersion": "v1", "kind": "Namespace", "name": NAMESPACE, "uid": owner["metadata"]["uid"]}]);
        self.create_at(collection.to_owned(), "recoup-probe", object).await
    }

    async fn create_at(
        &self,
        collection: String,
        prefix: &str,
        mut object: Value,
    ) -> Result<Temporary, Failure> {
        let name = format!("{prefix}-{:08x}", rand::random::<u32>());
        object["metadata"]["name"] = json!(name);
        object["metadata"]["labels"][LABEL] = json!("true");

        // The guard exists before the request, which may take effect although it fails.
        let mut created = Temporary {
            servers: Arc::clone(&self.servers),
            path: format!("{collection}/{name}"),
            name,
            object: Value::Null,
        };
        created.object = self.write(Call::post(collection, &object)).await?;
        Ok(created)
    }
}

/// An object that is deleted when this value is dropped, also if its attempt is cancelled.
pub(super) struct Temporary {
    servers: Arc<AnyServer>,
    pub name: String,
    pub path: String,
    /// The object as the API server created it.
    pub object: Value,
}

impl Drop for Temporary {
    fn drop(&mut self) {
        let servers = Arc::clone(&self.servers);
        let path = format!("{}?gracePeriodSeconds=0", self.path);
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        // If this fails, the next experiment or the removal of recoup's namespace deletes the object.
        runtime.spawn(async move {
            let delete = || servers.0.ask(|server| server.delete(path.clone(), REQUEST_TIMEOUT));
            Poll::retry_times(3, READ_TIMEOUT, delete).await
        });
    }
}
