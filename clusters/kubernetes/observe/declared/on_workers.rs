//! Creates a Service or a pod for a worker, and waits until the worker has acted on it.

use std::{net::IpAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    cluster::{
        observation::{Conn, Failure, FailureClass, Observed},
        topology::Node,
    },
    streams::OnWorkers,
    suite::Routing,
};
use serde_json::{Value, json};

use super::{route::Network, stream::DeclaredStream};
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::Api,
            failure::observer,
            http::{Call, parse},
        },
        observe::{sender_client::SenderClient, wait::Wait},
        state::parse_address,
        workload::{manifests, names::core},
    },
};

/// The timeout is short, because a request to a Service without a route hangs.
const REQUEST_LIMIT: Duration = Duration::from_millis(300);

/// The annotation with the number of the attempt that has created an object.
const ATTEMPT: &str = "recoup.dev/attempt";

pub(super) struct NewObjects {
    what: OnWorkers,
    api: Arc<Api>,
    sender_pods: SenderClient,
    nodes: Vec<Node>,
    /// The manifest, whose name is replaced in each attempt.
    template: Value,
}

impl NewObjects {
    /// Opens the stream. `pod` is the manifest of the pods that the stream creates.
    pub fn open(what: OnWorkers, pod: Value, network: Network<'_>) -> NewObjects {
        let template = match what {
            OnWorkers::Service => manifests::service("", Routing::Even).object,
            OnWorkers::Pod => pod,
        };
        let Network { api, nodes, sender_pods } = network;
        NewObjects {
            what,
            api: Arc::clone(api),
            sender_pods: sender_pods.clone(),
            nodes: nodes.to_vec(),
            template,
        }
    }

    /// Checks once whether the worker has acted on the object, and creates the object if it does not exist.
    /// An etcd restore may have removed the object, or brought back the object of an earlier attempt.
    async fn has_acted(
        &self,
        node: &Node,
        collection: &str,
        name: &str,
        number: u64,
        limit: Duration,
    ) -> Result<(), Failure> {
        let path = format!("{collection}/{name}");
        let mark = json!(number.to_string());
        let found = match self.api.lb.read::<Value>(path.clone(), limit).await {
            Err(failure) if failure.status == Some(404) => {
                let mut object = self.template.clone();
                object["metadata"]["name"] = json!(name);
                object["metadata"]["annotations"][ATTEMPT] = mark.clone();
                if self.what == OnWorkers::Pod {
                    object["spec"]["nodeName"] = json!(node.name);
                }
                parse(&self.api.lb.call(Conn::Reused, Call::post(collection, &object), limit).await?)?
            }
            found => found?,
        };
        if found["metadata"]["annotations"][ATTEMPT] != mark {
            self.api.lb.delete(&format!("{path}?gracePeriodSeconds=0"), limit).await?;
            return Err(Failure::new(
                FailureClass::Unavailable,
                format!("{name} was left over from an earlier attempt"),
            ));
        }
        match self.what {
            OnWorkers::Service => {
                let address = parse_address(found["spec"]["clusterIP"].as_str()).map_err(observer)?;
                self.sender_pods.identify(node.address, address, REQUEST_LIMIT).await.map(drop)
            }
            OnWorkers::Pod if found["status"]["phase"] == "Running" => Ok(()),
            OnWorkers::Pod => {
                Err(Failure::new(FailureClass::Unavailable, format!("{name} is not running yet")))
            }
        }
    }
}

#[async_trait]
impl DeclaredStream for NewObjects {
    /// Rotates through several names. A Service with the same name as its predecessor would reuse the old
    /// endpoints, and work without any controller.
    async fn attempt(&self, sender_pod: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let found = (0..).zip(&self.nodes).find(|(_, node)| Some(node.address) == sender_pod);
        let (index, node) = found.ok_or_else(|| observer("this stream can only run on a worker node"))?;
        let collection = core(if self.what == OnWorkers::Pod { "pods" } else { "services" });
        let name = format!("new-{index}-{}", attempt.number % 8);
        let wait = Wait::new(&self.api, attempt);
        let path = format!("{collection}/{name}?gracePeriodSeconds=0");
        wait.repeat(|limit| self.api.lb.delete(&path, limit)).await?;
        wait.repeat(|limit| self.has_acted(node, &collection, &name, attempt.number, limit)).await?;
        self.api.lb.delete(&path, REQUEST_LIMIT).await.ok();
        Ok(Observed::Answered)
    }
}
