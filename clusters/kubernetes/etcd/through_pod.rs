//! Lists etcd's members with only a kubeconfig, by running `etcdctl` in one of etcd's static pods.

use std::time::Duration;

use recoup_model::cluster::{membership::ListedMember, observation::Failure};
use recoup_node::pod_command::{ExecResult, PodCommand};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use crate::kubernetes::{
    client::{api::REQUEST_TIMEOUT, failure::observer, remote_command},
    objects::json::{items, text},
    settings::node::Flags,
    state::KubernetesCluster,
    workload::names::pods_in,
};

/// The time limit of one command. `etcdctl` itself gives up on a member after 3 s.
const LIMIT: Duration = Duration::from_secs(8);

/// Why recoup cannot ask etcd.
#[derive(Debug, thiserror::Error)]
pub enum MembersError {
    #[error("the API shows no ready etcd pod with its certificates as flags")]
    NoPod,
    #[error("recoup cannot run `etcdctl` in an etcd pod: {}", .0.message)]
    Exec(#[from] Failure),
}

#[derive(Deserialize)]
struct MemberList {
    members: Vec<Member>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Member {
    #[serde(rename = "ID")]
    id: u64,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    client_urls: Vec<String>,
    #[serde(rename = "isLearner")]
    is_learner: bool,
}

#[derive(Deserialize)]
struct EndpointHealth {
    endpoint: String,
    health: bool,
}

impl KubernetesCluster {
    /// Reads the member list from the first etcd pod that responds.
    pub async fn members_through_pod(&self) -> Result<Vec<ListedMember>, MembersError> {
        let path: String = format!("{}?labelSelector=component%3Detcd", pods_in("kube-system"));
        let pods: Vec<Value> = self.api.lb.list(path, REQUEST_TIMEOUT).await?;
        let mut error = MembersError::NoPod;
        for etcdctl in pods.iter().filter_map(etcdctl_in) {
            match self.ask_etcd(&etcdctl).await {
                Ok(members) => return Ok(members),
                Err(failure) if failure.status == Some(403) => return Err(failure.into()),
                Err(failure) => error = failure.into(),
            }
        }
        Err(error)
    }

    async fn ask_etcd(&self, etcdctl: &PodCommand) -> Result<Vec<ListedMember>, Failure> {
        let (list, health) = tokio::try_join!(
            self.run_etcdctl::<MemberList>(etcdctl, &["member", "list"]),
            self.run_etcdctl::<Vec<EndpointHealth>>(etcdctl, &["endpoint", "health", "--cluster"]),
        )?;
        Ok(combine(list, &health))
    }

    /// `etcdctl` also prints its result if it exits with an error because a member is down.
    async fn run_etcdctl<T: DeserializeOwned>(
        &self,
        etcdctl: &PodCommand,
        words: &[&str],
    ) -> Result<T, Failure> {
        let mut command: PodCommand = etcdctl.clone();
        command.words.extend(words.iter().map(ToString::to_string));
        let starting = timeout(LIMIT, remote_command::start(&self.api.lb, &command));
        match starting.await.map_err(observer)??.wait(Instant::now() + LIMIT).await? {
            ExecResult::Finished(finished) => serde_json::from_str(&finished.stdout)
                .map_err(|_| observer(format!("`etcdctl {}` printed no result", words.join(" ")))),
            _ => Err(observer("the command did not start")),
        }
    }
}

/// The start of an `etcdctl` command for a ready pod, with the address and the certificates from its flags.
fn etcdctl_in(pod: &Value) -> Option<PodCommand> {
    items(&pod["status"]["conditions"])
        .find(|condition| condition["type"] == "Ready" && condition["status"] == "True")?;
    let container: &Value =
        items(&pod["spec"]["containers"]).find(|container| container["name"] == "etcd")?;
    let flags: Flags = Flags::of_container(container);
    let endpoint: &str = flags.get("listen-client-urls")?.split(',').next()?;
    let words: Vec<String> = vec![
        "etcdctl".to_owned(),
        format!("--endpoints={endpoint}"),
        format!("--cacert={}", flags.get("trusted-ca-file")?),
        format!("--cert={}", flags.get("cert-file")?),
        format!("--key={}", flags.get("key-file")?),
        "--command-timeout=3s".to_owned(),
        "--write-out=json".to_owned(),
    ];
    let [namespace, pod] = ["namespace", "name"].map(|key| text(&pod["metadata"][key]).to_owned());
    Some(PodCommand { namespace, pod, container: "etcd".to_owned(), words, ..PodCommand::default() })
}

fn combine(list: MemberList, health: &[EndpointHealth]) -> Vec<ListedMember> {
    let convert = |Member { id, name, peer_urls, client_urls, is_learner }: Member| {
        let is_healthy: bool =
            health.iter().any(|found| found.health && client_urls.contains(&found.endpoint));
        ListedMember {
            id: format!("{id:x}"),
            name,
            peer_urls,
            client_urls,
            learner: is_learner,
            reachable: Some(is_healthy),
        }
    };
    list.members.into_iter().map(convert).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_member_counts_only_if_it_has_started_and_is_healthy() {
        let list = json!({"members": [
            {"ID": 10, "name": "a", "clientURLs": ["https://a"]},
            {"ID": 11, "name": "b", "clientURLs": ["https://b"]},
            {"ID": u64::MAX, "peerURLs": ["https://c:2380"]},
        ]});
        let health =
            json!([{"endpoint": "https://a", "health": true}, {"endpoint": "https://b", "health": false}]);
        let members = combine(from_value(list).unwrap(), &from_value::<Vec<_>>(health).unwrap());
        let [None, Some(down), Some(stale)] = &Vec::from_iter(members.iter().map(ListedMember::outage))[..]
        else {
            panic!("{members:?}")
        };
        assert!(down.contains("member b") && down.contains("does not respond"), "{down}");
        assert!(
            stale.contains("never started") && stale.contains("member remove ffffffffffffffff"),
            "{stale}"
        );
    }
}
