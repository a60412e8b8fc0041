//! The write probes. Each stream writes its attempt numbers into *slots*, which are keys in a set of small
//! ConfigMaps.
//!
//! With all slots in one ConfigMap, every write would send 64 KiB through Raft. With several ConfigMaps, a
//! write has a typical size, and overlapping attempts do not conflict. Experiments write only on keep-alive
//! connections.
//!
//! `recoup observe`, which is a *guest* in the user's namespace, prepares nothing and reads nothing back. Its
//! writes create their ConfigMaps with server-side apply.

use std::{collections::BTreeMap, sync::PoisonError, time::Duration};

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::ConfigMap;
use recoup_model::cluster::observation::{
    Conn, Endpoint, Failure, FailureClass, Observation, Observed, SLOTS,
};
use serde::Deserialize;
use serde_json::json;

use crate::{
    Attempt, ReadBack,
    kubernetes::{
        CleanupError,
        client::{
            api::{Api, Server},
            http::{APPLY, Call, MERGE, METADATA_LIST, METADATA_ONLY, parse},
        },
        objects::states::name,
        state::KubernetesCluster,
        workload::names::core,
    },
};

/// The number of ConfigMaps per stream. Each ConfigMap has 128 slots and takes about 2 KiB.
const SHARDS: u64 = 32;
/// The number of concurrent requests that prepare the ConfigMaps.
const AT_ONCE: usize = 8;
/// The label of the write probes' ConfigMaps.
const LABEL: &str = "recoup.dev/writes";
/// The annotation with the stream's name.
const STREAM: &str = "recoup.dev/stream";
/// The label of the ConfigMaps of `recoup observe`, whose value is the stream's name. Two processes in one
/// namespace may share the ConfigMaps.
const GUEST_LABEL: &str = "recoup.dev/observed-stream";
/// The number of ConfigMaps per stream in `recoup observe`. Attempts overlap if a write takes longer than the
/// stream's interval. Writes to a single object would then block each other, and the API would seem slower
/// than it is.
const GUEST_SHARDS: u64 = 4;

/// The name of the ConfigMap that contains a slot.
fn shard_name(via: &Endpoint, slot: u64) -> String {
    let via = match via {
        Endpoint::Lb => "lb".to_owned(),
        Endpoint::Node(node) => format!("node-{node}"),
    };
    format!("w-{via}-reused-{}", slot % SHARDS)
}

/// An object or a list, of which only the resource version is parsed.
#[derive(Deserialize)]
pub struct Versioned {
    metadata: Version,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    resource_version: String,
}

impl Versioned {
    pub fn revision(&self) -> Result<u64, Failure> {
        let version = &self.metadata.resource_version;
        let malformed = |_| Failure::new(FailureClass::Malformed, format!("resourceVersion {version:?}"));
        version.parse().map_err(malformed)
    }
}

/// The request that writes a number into its slot.
fn slot_call(via: &Endpoint, number: u64) -> Call {
    let slot = number % SLOTS;
    let path = format!("{}/{}", core("configmaps"), shard_name(via, slot));
    // `[{}]` resets `managedFields`, which would otherwise list every slot and outgrow the data. See
    // `isResetManagedFields` in
    // <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/managedfields/internal/fieldmanager.go>.
    let body = format!(r#"{{"metadata":{{"managedFields":[{{}}]}},"data":{{"k{slot}":"{number}"}}}}"#);
    Call::patch(path, MERGE, body)
}

/// The request with which a stream of `recoup observe` writes a number.
pub(super) fn guest_call(namespace: &str, stream: &str, number: u64) -> Call {
    let name = format!("recoup-observe-{stream}-{}", number % GUEST_SHARDS);
    let path = format!("/api/v1/namespaces/{namespace}/configmaps/{name}?force=true&fieldManager=recoup");
    let object = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": name, "labels": { GUEST_LABEL: stream } },
        "data": { "attempt": number.to_string() },
    });
    Call::patch(path, APPLY, object.to_string())
}

/// The path that lists the ConfigMaps of `recoup observe` in a namespace. Append `%3D` and a label value to
/// select one stream.
pub fn guest_collection(namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/configmaps?labelSelector={GUEST_LABEL}")
}

/// Sends a write. The outer result says whether the server acknowledged the write, and the inner result holds
/// the revision from the response.
pub(super) async fn send(
    server: &Server,
    conn: Conn,
    call: Call,
    timeout: Duration,
) -> Result<Result<u64, Failure>, Failure> {
    let response = server.call(conn, call.accept(METADATA_ONLY), timeout).await?;
    Ok(parse::<Versioned>(&response).and_then(|written| written.revision()))
}

/// Deletes the ConfigMaps that `recoup observe` created in a namespace.
///
/// # Errors
/// If the delete request fails.
pub async fn remove_guest_objects(server: &Server, namespace: &str) -> Result<(), CleanupError> {
    let call = Call::delete(guest_collection(namespace)).accept(METADATA_LIST);
    let deleted = server.call(Conn::Reused, call, Duration::from_secs(10)).await;
    deleted.map(drop).map_err(|source| CleanupError::ConfigMaps { label: GUEST_LABEL, source })
}

impl KubernetesCluster {
    /// Writes the attempt's number.
    pub(super) async fn write(
        &self,
        via: &Endpoint,
        conn: Conn,
        attempt: Attempt,
    ) -> Result<Observed, Failure> {
        let (Attempt { number, timeout }, guest_of) = (attempt, &self.observer.guest_of);
        let call = match guest_of {
            Some(namespace) => guest_call(
                namespace,
                &self.label(via, &Observation::ApiWrite { via: via.clone(), conn }),
                number,
            ),
            None => slot_call(via, number),
        };
        let revision = send(self.api.at(via)?, conn, call, timeout).await?.ok();
        *self.observer.last_write.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((via.clone(), number % SLOTS));
        // Only experiments compare revisions with what watchers saw.
        Ok(Observed::Acknowledged { number, revision: revision.filter(|_| guest_of.is_none()) })
    }

    /// Reads the slot of the last acknowledged write. The request has no `resourceVersion`, so it is a quorum
    /// read.
    pub(super) async fn read_last_write(&self, via: &Endpoint, limit: Duration) -> Result<Observed, Failure> {
        let last = self.observer.last_write.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let (writer, slot) = last.unwrap_or((Endpoint::Lb, 0));
        let path = format!("{}/{}", core("configmaps"), shard_name(&writer, slot));
        let found: ConfigMap = self.api.at(via)?.read(path, limit).await?;
        let number =
            found.data.unwrap_or_default().get(&format!("k{slot}")).and_then(|text| text.parse().ok());
        Ok(Observed::Slot { writer, slot, number })
    }

    /// Converts the name of a stream into a label value. Servers are identified by number, because a node
    /// name alone may use up the 63 characters of a label value.
    pub(super) fn label(&self, via: &Endpoint, observation: &Observation) -> String {
        let number = self.api.all().position(|server| server.endpoint == *via).unwrap_or_default();
        observation.stream().replace(&format!("/{via}/"), &format!("-{number}-")).replace('/', "-")
    }
}

/// Reads back the slots of all write streams through one API server.
pub async fn read_back(server: &Server, timeout: Duration) -> Result<ReadBack, Failure> {
    let mut found = ReadBack::new();
    for map in list(server, timeout).await? {
        let malformed =
            |what: &str| Failure::new(FailureClass::Malformed, format!("{}: {what}", name(&map.metadata)));
        let stream = map.metadata.annotations.as_ref().and_then(|all| all.get(STREAM));
        let stream = stream.ok_or_else(|| malformed("the annotation with the stream's name is missing"))?;
        for (key, value) in map.data.iter().flatten() {
            let slot = key.strip_prefix('k').and_then(|slot| slot.parse().ok());
            let slot = slot.ok_or_else(|| malformed(key))?;
            let value = value.parse().map_err(|_| malformed(value))?;
            found.entry(stream.clone()).or_default().insert(slot, value);
        }
    }
    Ok(found)
}

/// The path that lists the ConfigMaps of all write probes.
pub fn collection() -> String {
    format!("{}?labelSelector={}", core("configmaps"), LABEL.replace('/', "%2F"))
}

async fn list(server: &Server, timeout: Duration) -> Result<Vec<ConfigMap>, Failure> {
    server.list(collection(), timeout).await
}

/// Creates every stream's missing ConfigMaps, and empties the others.
pub async fn prepare(api: &Api, timeout: Duration) -> Result<(), Failure> {
    let existing = list(&api.lb, timeout).await?;
    let existing: BTreeMap<&str, &ConfigMap> =
        existing.iter().map(|map| (name(&map.metadata), map)).collect();
    let mut calls = Vec::new();
    for Server { endpoint, .. } in api.all() {
        let stream = Observation::ApiWrite { via: endpoint.clone(), conn: Conn::Reused }.stream();
        for shard in 0..SHARDS {
            let name = shard_name(endpoint, shard);
            let path = format!("{}/{name}", core("configmaps"));
            match existing.get(name.as_str()) {
                None => {
                    let map = json!({
                        "apiVersion": "v1", "kind": "ConfigMap",
                        "metadata": { "name": name, "labels": { (LABEL): "true" }, "annotations": { (STREAM): stream } },
                    });
                    let path = format!("{path}?fieldManager=recoup&force=true");
                    calls.push(Call::patch(path, APPLY, map.to_string()));
                }
                Some(map) if map.data.as_ref().is_some_and(|data| !data.is_empty()) => {
                    calls.push(Call::patch(path, MERGE, r#"{"data":null}"#));
                }
                Some(_) => {}
            }
        }
    }
    for some in calls.chunks(AT_ONCE) {
        let calls = some.iter().map(|call| call.clone().accept(METADATA_ONLY));
        let calls: Vec<_> = calls.map(|call| api.lb.call(Conn::Reused, call, timeout)).collect();
        try_join_all(calls).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn streams_and_consecutive_writes_do_not_share_an_object() {
        let mut names = BTreeSet::new();
        for via in [Endpoint::Lb, Endpoint::Node("lb".into()), Endpoint::Node("cp".into())] {
            for slot in 0..SHARDS {
                assert!(names.insert(shard_name(&via, slot)), "{via} {slot}");
            }
        }
        assert_eq!(shard_name(&Endpoint::Lb, 3), shard_name(&Endpoint::Lb, 3 + SHARDS));
    }
}
