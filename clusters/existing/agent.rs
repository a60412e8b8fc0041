//! Access to the nodes of any cluster, through a privileged DaemonSet that runs recoup's node agent
//! (harness/node).
//!
//! Requests to the node agent carry a nonce and an HMAC, but are not encrypted. The key is stored in a Secret for one
//! run. recoup prefers a direct connection, which works during any API outage. Its fallback is `pods/proxy`, because
//! `exec` and port forwarding need the kubelet.

use std::{net::IpAddr, time::Duration};

use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use hyper::body::Bytes;
use k8s_openapi::api::core::v1::Secret;
use recoup_model::{
    action::{ActionReport, Capability, NodeAction},
    cluster::{
        configuration::Configuration,
        observation::Failure,
        topology::{Node, NodeRole},
    },
};
use recoup_node::{AGENT_PORT, CommandOutput, NOTED_UNDOS, Response, to_hex};
use ring::hmac;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::{
    ClusterError, Nodes, NotedUndo, Poll,
    agent::{self, hash},
    error::while_doing,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            http::parse,
            node_pods::NodePods,
        },
        etcd::Member,
        host::{API_SERVER_MANIFEST, Hosts},
        objects::{diagnosis::Diagnosis, waiting::wait_for},
        observe::sender_client::new_secret,
        settings::merge::{NodeSettings, merge},
        workload::{
            image::Image,
            manifests,
            names::{AGENT, apps},
            skipped_nodes::SkippedNodes,
        },
    },
};

const COMMAND_LIMIT: Duration = Duration::from_secs(60);
/// How long a command waits for an API server that reaches the agent.
const API_OUTAGE_LIMIT: Duration = Duration::from_secs(25);
/// Long enough for a node to pull the image.
const START_LIMIT: Duration = Duration::from_secs(90);

/// Prints the name and, in the next line, the content of each note about a pending undo.
const NOTES: &str = r#"for note in "$1"/*.json; do
    [ ! -s "$note" ] || { echo "${note##*/}" && cat "$note" && echo; }
done"#;

pub struct AgentHosts {
    client: NodePods,
    key: hmac::Key,
    /// The cluster's nodes as of the last wait for the agents.
    pub nodes: Vec<Node>,
    minor: u32,
}

impl AgentHosts {
    /// Finds the agents that a killed run left on the nodes. Returns `None` if their key is missing.
    pub async fn find(lb: &Server, nodes: Vec<Node>, minor: u32) -> Result<Option<AgentHosts>, ClusterError> {
        let Some(key) = read_key(lb).await? else { return Ok(None) };
        let agents = AgentHosts::new(&key, nodes, minor)?;
        // A node may be down. The commands for that node then report the error.
        agents.client.choose_route(lb, &agents.nodes, "/nonce").await.ok();
        Ok(Some(agents))
    }

    pub fn new(key: &str, nodes: Vec<Node>, minor: u32) -> Result<AgentHosts, ClusterError> {
        let client = NodePods::new(AGENT, AGENT_PORT)?;
        Ok(AgentHosts { client, key: hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), nodes, minor })
    }

    /// Returns the nodes whose agents respond.
    pub async fn responding(&self) -> Vec<Node> {
        let asked = self.nodes.iter().map(|node| self.run(&node.name, &["true"]));
        let responses = self.nodes.iter().zip(join_all(asked).await);
        responses.filter(|(_, response)| response.is_ok()).map(|(node, _)| node.clone()).collect()
    }

    /// Removes the agents from the cluster.
    pub async fn remove(lb: &Server) -> Result<(), Failure> {
        lb.delete(apps("daemonsets", AGENT), REQUEST_TIMEOUT).await?;
        lb.delete(manifests::agent_key_path(), REQUEST_TIMEOUT).await
    }

    /// Deploys an agent on every node, and waits until all agents respond. Replaces any agents of a killed
    /// run.
    ///
    /// # Errors
    /// Fails within seconds with the error from admission control, a kubelet or the network.
    pub async fn start(
        lb: &Server,
        image: &Image,
        nodes: Vec<Node>,
        skipped_nodes: &SkippedNodes,
        minor: u32,
    ) -> Result<AgentHosts, ClusterError> {
        let key = new_secret();
        let deadline = Instant::now() + START_LIMIT;
        image.provide(lb, deadline).await?;
        manifests::agent_key(&key).apply(lb, deadline).await?;
        let mut agents = manifests::agents(image, &hash(key.as_bytes())[..12]);
        skipped_nodes.keep_off(&mut agents.object);
        agents.apply(lb, deadline).await?;
        AgentHosts::new(&key, nodes, minor)?.wait(lb, deadline).await
    }

    /// Returns a handle for the cluster's current nodes, after waiting for the agents on new nodes.
    ///
    /// # Errors
    /// Fails like [`AgentHosts::start`].
    pub async fn follow(&self, lb: &Server, nodes: Vec<Node>) -> Result<AgentHosts, ClusterError> {
        let client = self.client.clone();
        let key = self.key.clone();
        let minor = self.minor;
        let hosts = AgentHosts { client, key, nodes, minor };
        hosts.wait(lb, Instant::now() + START_LIMIT).await
    }

    /// Waits until all agents respond.
    async fn wait(self, lb: &Server, deadline: Instant) -> Result<AgentHosts, ClusterError> {
        let ask = || async {
            self.client
                .choose_route(lb, &self.nodes, "/nonce")
                .await
                .map_err(while_doing("reach the node agents"))?;
            try_join_all(self.nodes.iter().map(|node| self.run(&node.name, &["true"])).collect::<Vec<_>>())
                .await
        };
        let responses = wait_for("recoup's node agents to respond", deadline, ask);
        Diagnosis::new(lb, &[], &self.nodes).during(responses).await??;
        Ok(self)
    }

    /// Requests a nonce. Through the API server, this also waits for a route on which to send the command.
    async fn nonce(&self, address: IpAddr) -> Result<Bytes, Failure> {
        if !self.client.is_proxied() {
            return self.client.get(address, "/nonce", COMMAND_LIMIT).await;
        }
        let once = || self.client.get(address, "/nonce", Duration::from_secs(1));
        Poll::new(Duration::from_millis(200), API_OUTAGE_LIMIT)
            .retry(once, |failure| failure.status == Some(403))
            .await
    }

    async fn run(&self, node: &str, argv: &[&str]) -> Result<String, ClusterError> {
        let found = self.nodes.iter().find(|known| known.name == node);
        let found = found.ok_or_else(|| ClusterError::NoSuchNode(node.to_owned()))?;
        let doing = || format!("run `{}` through the node agent on {node}", argv.join(" "));
        let failed = || while_doing(doing());
        let address = found.address;
        let nonce = self.nonce(address).await.map_err(failed())?;
        let nonce = String::from_utf8_lossy(&nonce).into_owned();
        let command = to_hex(serde_json::to_string(argv).unwrap_or_default().as_bytes());
        let mac = hmac::sign(&self.key, format!("{nonce}{command}").as_bytes());
        let path = format!("/run?nonce={nonce}&command={command}&mac={}", to_hex(mac.as_ref()));
        let response = self.client.get(address, &path, COMMAND_LIMIT).await.map_err(failed())?;
        let output: CommandOutput = parse(&response).map_err(failed())?;
        if output.status == 0 {
            return Ok(output.stdout);
        }
        let text = if output.stderr.is_empty() { output.stdout } else { output.stderr };
        let status = format!("exit status {}", output.status);
        Err(ClusterError::Command { command: doing(), status, output: text.trim().to_owned() })
    }

    async fn ask<T: DeserializeOwned>(&self, node: &str, arguments: &[&str]) -> Result<T, ClusterError> {
        let text = self.run(node, &[[agent::path()?].as_slice(), arguments].concat()).await?;
        parse(text.as_bytes()).map_err(while_doing(format!("parse the response of the node agent on {node}")))
    }

    /// Reads the pending undos that are recorded on the nodes. Fails if any node is unreachable.
    pub async fn noted_undos(&self) -> Result<Vec<NotedUndo>, ClusterError> {
        let read = self.nodes.iter().map(|node| async move {
            let text = self.run(&node.name, &["sh", "-c", NOTES, "notes", NOTED_UNDOS]).await?;
            Ok::<_, ClusterError>(parse_notes(&node.name, &text))
        });
        Ok(try_join_all(read).await?.concat())
    }

    /// Returns the capabilities that all nodes share.
    pub async fn capabilities(&self) -> Result<Vec<Capability>, ClusterError> {
        let asked = self.nodes.iter().map(|node| self.ask::<Vec<Capability>>(&node.name, &["capabilities"]));
        let found = try_join_all(asked).await?;
        let mut common = found.first().cloned().unwrap_or_default();
        common.retain(|capability| found.iter().all(|of_node| of_node.contains(capability)));
        // A paused node cannot unpause itself.
        common.retain(|capability| *capability != Capability::Pause);
        // Some distributions run a control plane without static pods.
        let planes = self.nodes.iter().filter(|node| node.role == NodeRole::ControlPlane);
        let manifests = planes.map(|node| self.run(&node.name, &["ls", API_SERVER_MANIFEST]));
        let manifests = join_all(manifests).await;
        // Faults of static pods need direct connections to the components, and an undo without the API.
        if self.needs_api() || manifests.is_empty() || manifests.iter().any(Result::is_err) {
            common.retain(|capability| !super::KUBEADM_CAPABILITIES.contains(capability));
        }
        Ok(common)
    }

    /// Opens a client for the etcd member on each control plane node. Returns an empty list if any of them
    /// fails.
    pub async fn members(&self) -> Vec<Member> {
        if self.needs_api() {
            return Vec::new();
        }
        let planes = self.nodes.iter().filter(|node| node.role == NodeRole::ControlPlane);
        let opened = planes.map(|node| async move {
            let read = |path: String| async move {
                self.run(&node.name, &["cat", &path]).await.map(String::into_bytes)
            };
            Member::open(&node.name, node.address, read).await
        });
        try_join_all(opened).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "etcd's members cannot be queried");
            Vec::new()
        })
    }
}

/// Parses the output of [`NOTES`] from a node.
fn parse_notes(node: &str, text: &str) -> Vec<NotedUndo> {
    let lines: Vec<&str> = text.lines().filter(|line| !line.is_empty()).collect();
    let (notes, _) = lines.as_chunks();
    notes.iter().filter_map(|[name, note]| NotedUndo::read(node, name, note.as_bytes())).collect()
}

/// Reads the agents' HMAC key from its Secret. Returns `None` if no agents are deployed.
async fn read_key(lb: &Server) -> Result<Option<String>, ClusterError> {
    match lb.read::<Secret>(manifests::agent_key_path(), REQUEST_TIMEOUT).await {
        Ok(secret) => {
            let key = secret.data.and_then(|mut data| data.remove("key"));
            Ok(key.and_then(|key| String::from_utf8(key.0).ok()))
        }
        Err(failure) if failure.status == Some(404) => Ok(None),
        Err(failure) => Err(while_doing("look for agents that a killed run left")(failure)),
    }
}

#[async_trait]
impl Nodes for AgentHosts {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        let json = serde_json::to_string(action).unwrap_or_default();
        let once =
            || async { self.ask::<Response>(node, &["act", &json]).await.map(|response| response.report) };
        // The load balancer may still choose the API server of an isolated node. These actions are safe to repeat.
        if self.needs_api() && matches!(action, NodeAction::DropCount { .. } | NodeAction::DropRemove { .. })
        {
            for _ in 0..3 {
                if let Ok(Ok(report)) = tokio::time::timeout(REQUEST_TIMEOUT, once()).await {
                    return Ok(report);
                }
            }
        }
        once().await
    }
}

#[async_trait]
impl Hosts for AgentHosts {
    async fn shell(&self, node: &str, script: &str) -> Result<String, ClusterError> {
        self.run(node, &["sh", "-c", script]).await
    }

    fn needs_api(&self) -> bool {
        self.client.is_proxied()
    }

    fn needs_objects(&self) -> bool {
        true
    }

    async fn configuration(&self) -> Result<Configuration, ClusterError> {
        let read = self.nodes.iter().map(|node| async move {
            let settings = self.ask(&node.name, &["settings"]).await;
            NodeSettings {
                name: node.name.clone(),
                control_plane: node.role == NodeRole::ControlPlane,
                settings,
            }
        });
        Ok(merge(&join_all(read).await, self.minor))
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::action::NodeAction;
    use serde_json::json;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::path};

    use super::*;
    use crate::{Note, kubernetes::example::server};

    #[test]
    fn the_notes_of_a_node_are_read_as_they_are_printed() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("run-0.json"), "").unwrap();
        let printed = || {
            let sh = std::process::Command::new("sh").args(["-c", NOTES, "notes"]).arg(dir.path()).output();
            parse_notes("n", &String::from_utf8(sh.unwrap().stdout).unwrap())
        };
        assert_eq!(printed(), []);
        let note = Note::new(1, &NodeAction::Unpause);
        for name in ["run-1.json", "run-2.json", "run-3.json.new"] {
            std::fs::write(dir.path().join(name), serde_json::to_vec(&note).unwrap()).unwrap();
        }
        let found = printed();
        assert_eq!(found.iter().map(|undo| &*undo.id).collect::<Vec<_>>(), ["run-1", "run-2"]);
        assert!(found.iter().all(|undo| undo.node == "n" && undo.note.as_ref() == Some(&note)));
    }

    #[tokio::test]
    async fn agents_are_found_by_the_key_that_a_killed_run_left() {
        let mock = MockServer::start().await;
        let lb = server(&mock.uri());
        assert!(AgentHosts::find(&lb, Vec::new(), 33).await.unwrap().is_none(), "404: no key");
        let secret = json!({ "metadata": {}, "data": { "key": "a2V5" } });
        let response = ResponseTemplate::new(200).set_body_json(secret);
        Mock::given(path("/api/v1/namespaces/recoup/secrets/agent"))
            .respond_with(response)
            .mount(&mock)
            .await;
        assert_eq!(read_key(&lb).await.unwrap().as_deref(), Some("key"));
        assert!(AgentHosts::find(&lb, Vec::new(), 33).await.unwrap().is_some());
    }
}
