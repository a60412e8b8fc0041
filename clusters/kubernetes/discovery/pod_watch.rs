//! Follows all pods with short watches, which cost little in a large cluster, and which can go to another API server
//! each time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use recoup_model::cluster::{
    observation::{Conn, Failure, FailureClass},
    workloads::{Workload, Workloads},
};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    listing::{DesiredCounts, Listing},
    pod::Pod,
    workloads::{ALL_PODS, group},
};
use crate::kubernetes::{
    client::{
        api::{REQUEST_TIMEOUT, Server},
        http::{Call, parse},
        lists::retried,
    },
    objects::json::text,
};

const WATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// The shortest time between two lists, for each pod. A list is needed if a watch is rejected.
const LIST_PERIOD_PER_POD: Duration = Duration::from_millis(15);

/// The last list, and what has changed since.
pub struct PodWatch {
    pub listing: Arc<Listing>,
    listed: Instant,
    /// The changed pods by namespace and name. A deleted pod is `None`.
    changes: BTreeMap<(String, String), Option<Pod>>,
    resource_version: String,
    /// The last state of the pods that the last watch saw deleted.
    pub deleted: Vec<Pod>,
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "object", rename_all = "UPPERCASE")]
enum WatchEvent {
    #[serde(alias = "ADDED")]
    Modified(Box<Pod>),
    Deleted(Box<Pod>),
    Error(Value),
}

impl PodWatch {
    pub async fn list(server: &Server) -> Result<PodWatch, Failure> {
        // A watch from an earlier version only repeats some changes.
        let page: Value = retried(|| server.read(format!("{ALL_PODS}?limit=1"), REQUEST_TIMEOUT)).await?;
        let resource_version: String = text(&page["metadata"]["resourceVersion"]).to_owned();
        Ok(PodWatch {
            listing: Arc::new(Listing::read(server).await?),
            listed: Instant::now(),
            changes: BTreeMap::new(),
            resource_version,
            deleted: Vec::new(),
        })
    }

    async fn watch(&mut self, server: &Server) -> Result<(), Failure> {
        self.deleted.clear();
        let path =
            format!("{ALL_PODS}?watch=true&timeoutSeconds=1&resourceVersion={}", self.resource_version);
        let body = server.call(Conn::Reused, Call::get(path), WATCH_TIMEOUT).await?;
        for line in body.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let (pod, exists): (Pod, bool) = match parse(line)? {
                WatchEvent::Modified(pod) => (*pod, true),
                WatchEvent::Deleted(pod) => (*pod, false),
                WatchEvent::Error(status) => {
                    return Err(Failure::new(FailureClass::Rejected, text(&status["message"])));
                }
            };
            self.resource_version.clone_from(&pod.metadata.resource_version);
            let key: (String, String) = (pod.metadata.namespace.clone(), pod.metadata.name.clone());
            if exists {
                self.changes.insert(key, Some(pod));
            } else {
                self.changes.insert(key, None);
                self.deleted.push(pod);
            }
        }
        Ok(())
    }

    /// The pods as of the last update.
    pub fn pods(&self) -> impl Iterator<Item = &Pod> {
        let changed: BTreeSet<(&str, &str)> =
            self.changes.keys().map(|(namespace, name)| (&**namespace, &**name)).collect();
        let listed = self.listing.pods.iter();
        let unchanged = listed.filter(move |pod| !changed.contains(&(pod.namespace(), &*pod.metadata.name)));
        unchanged.chain(self.changes.values().flatten())
    }

    /// Watches for a second, and returns the current workloads. `first` has those before the fault.
    pub async fn update(&mut self, server: &Server, first: &Workloads) -> Result<Workloads, Failure> {
        let may_list: bool = self.listed.elapsed()
            >= LIST_PERIOD_PER_POD * u32::try_from(self.listing.pods.len()).unwrap_or(u32::MAX);
        match self.watch(server).await {
            Err(failure) if failure.class == FailureClass::Rejected && may_list => {
                *self = PodWatch::list(server).await?
            }
            watched => watched?,
        }
        let mut all: Workloads = group(self.pods());
        // Only its controller shows whether a workload was scaled down, or cannot create a pod.
        let has_shrunk = |(name, before): &(&String, &Workload)| {
            before.desired.is_some() && all.get(*name).map_or(0, Workload::existing) < before.ready().count()
        };
        let namespaces: BTreeSet<&String> =
            first.iter().filter(has_shrunk).map(|(_, before)| &before.namespace).collect();
        for namespace in namespaces {
            DesiredCounts::read(server, &format!("/namespaces/{namespace}")).await?.add_to(&mut all);
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{path, query_param},
    };

    use super::*;
    use crate::kubernetes::example::server;

    #[tokio::test]
    async fn changes_are_applied_to_the_list_until_the_watch_has_expired() {
        let pod = |name: &str, node: &str| json!({"metadata": {"namespace": "a", "name": name, "resourceVersion": "2"}, "spec": {"nodeName": node}});
        let events = [
            json!({"type": "DELETED", "object": pod("x", "w1")}),
            json!({"type": "MODIFIED", "object": pod("y", "w2")}),
        ];
        let expired = json!({"type": "ERROR", "object": {"code": 410}});
        let list = json!({"metadata": {"resourceVersion": "1"}, "items": [pod("x", "w1"), pod("y", "w1")]});
        let api = MockServer::start().await;
        for (version, body) in
            [("1", events.map(|event| format!("{event}\n")).concat()), ("2", expired.to_string())]
        {
            Mock::given(query_param("resourceVersion", version))
                .respond_with(ResponseTemplate::new(200).set_body_string(body))
                .mount(&api)
                .await;
        }
        Mock::given(path(ALL_PODS))
            .respond_with(ResponseTemplate::new(200).set_body_json(list))
            .mount(&api)
            .await;
        let server = server(&api.uri());
        let mut pods = PodWatch::list(&server).await.unwrap();
        for expected in [&["w2"][..], &["w1", "w1"]] {
            pods.listed -= Duration::from_secs(1);
            let all = pods.update(&server, &Workloads::new()).await.unwrap();
            assert_eq!(
                Vec::from_iter(all.values().flat_map(|workload| &workload.pods).map(|pod| &pod.node)),
                expected
            );
        }
    }
}
