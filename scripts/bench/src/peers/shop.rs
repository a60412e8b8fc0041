//! The application that the experiments break: the shop of examples/web-app, on a kind cluster.

use std::{
    fs,
    io::{BufRead, BufReader},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};

/// The shop's namespace.
pub const NAMESPACE: &str = "shop";
/// The label selector for the shop's pods.
pub const SELECTOR: &str = "app=web";
/// The shop's replica count.
pub const REPLICAS: u32 = 2;
const ACCOUNT: &str = "recoup-bench";
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/web-app");

/// Whether the shop can tolerate the loss of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The shop has a second replica, and a replacement can be scheduled.
    Healthy,
    /// The shop has only one replica.
    OneReplica,
    /// All nodes are cordoned, so no replacement can be scheduled.
    Cordoned,
}

/// The deployed shop, which is deleted on drop.
pub struct Shop {
    /// The cluster's kubeconfig.
    pub kubeconfig: PathBuf,
    /// A kubeconfig for a service account that can change only the shop. PowerfulSeal calls an API that
    /// Kubernetes has removed, and continues only if that call is forbidden.
    pub restricted: PathBuf,
    /// The cluster's kubeconfig context.
    pub context: String,
}

/// Runs a command and returns its stdout. Fails if the command fails.
pub fn output(command: &mut Command) -> Result<String> {
    let out = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(out.status.success(), "{command:?}: {}: {}", out.status, String::from_utf8_lossy(&out.stderr));
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

impl Shop {
    /// Builds and deploys the shop, and writes the kubeconfigs to `dir`.
    pub fn deploy(cluster: &str, dir: &Path) -> Result<Shop> {
        let kubeconfig = dir.join("kubeconfig");
        fs::write(&kubeconfig, output(Command::new("kind").args(["get", "kubeconfig", "--name", cluster]))?)?;
        output(&mut Command::new(format!("{EXAMPLE}/build-image")))?;
        output(Command::new("kind").args(["load", "docker-image", "shop:dev", "--name", cluster]))?;
        let shop =
            Shop { kubeconfig, restricted: dir.join("restricted"), context: format!("kind-{cluster}") };
        output(shop.kubectl("apply --filename").arg(format!("{EXAMPLE}/deploy")))?;
        output(&mut shop.kubectl(r#"patch service web --patch {"spec":{"type":"NodePort"}}"#))?;
        shop.create_account()?;
        Ok(shop)
    }

    fn create_account(&self) -> Result<()> {
        let account = format!("--serviceaccount {NAMESPACE}:{ACCOUNT}");
        for words in [
            format!("create serviceaccount {ACCOUNT}"),
            format!("create rolebinding {ACCOUNT} --clusterrole edit {account}"),
            format!("create clusterrole {ACCOUNT} --verb list --resource nodes,namespaces"),
            format!("create clusterrolebinding {ACCOUNT} --clusterrole {ACCOUNT} {account}"),
        ] {
            output(&mut self.kubectl(&words))?;
        }
        let token = output(&mut self.kubectl(&format!("create token {ACCOUNT}")))?;
        fs::copy(&self.kubeconfig, &self.restricted)?;
        for words in [
            format!("set-credentials {ACCOUNT} --token {}", token.trim()),
            format!("set-context --current --user {ACCOUNT}"),
        ] {
            output(self.kubectl(&format!("config {words}")).env("KUBECONFIG", &self.restricted))?;
        }
        Ok(())
    }

    fn kubectl(&self, words: &str) -> Command {
        let mut command = Command::new("kubectl");
        command.env("KUBECONFIG", &self.kubeconfig).args(["--namespace", NAMESPACE]).args(words.split(' '));
        command
    }

    /// The address of the shop's NodePort.
    pub fn address(&self) -> Result<SocketAddr> {
        let node =
            output(&mut self.kubectl("get nodes --output jsonpath={.items[0].status.addresses[0].address}"))?;
        let port = output(&mut self.kubectl("get service web --output jsonpath={.spec.ports[0].nodePort}"))?;
        Ok(SocketAddr::new(node.parse()?, port.parse()?))
    }

    /// Puts the shop into `state`, with all replicas ready and no terminating pods.
    pub fn prepare(&self, state: State) -> Result<()> {
        let replicas = if state == State::OneReplica { 1 } else { REPLICAS };
        output(&mut self.kubectl("uncordon --selector kubernetes.io/hostname"))?;
        output(&mut self.kubectl(&format!("scale deployment web --replicas {replicas}")))?;
        output(&mut self.kubectl("rollout status deployment web --timeout 2m"))?;
        let ending = "get pods --output jsonpath={.items[?(@.metadata.deletionTimestamp)].metadata.name}";
        for pod in output(&mut self.kubectl(ending))?.split_whitespace() {
            output(&mut self.kubectl(&format!("delete pod {pod} --ignore-not-found")))?;
        }
        if state == State::Cordoned {
            output(&mut self.kubectl("cordon --selector kubernetes.io/hostname"))?;
        }
        Ok(())
    }

    /// Waits until a pod of the shop changes, which happens when the tool deletes it.
    pub fn wait_for_fault(&self) -> Result<()> {
        let mut watch = self.kubectl("get pods --watch-only --output name --request-timeout 2m");
        let mut watch = watch.stdout(Stdio::piped()).spawn().context("kubectl")?;
        let changed = watch.stdout.take().and_then(|out| BufReader::new(out).lines().next());
        watch.kill().and_then(|()| watch.wait())?;
        changed.context("the tool deleted no pod")?.map(drop).context("kubectl")
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        let delete = format!(
            "delete --ignore-not-found namespace/{NAMESPACE} clusterrole/{ACCOUNT} clusterrolebinding/{ACCOUNT}"
        );
        for words in ["uncordon --selector kubernetes.io/hostname", &delete] {
            if let Err(error) = output(&mut self.kubectl(words)) {
                eprintln!("warning: {error:#}");
            }
        }
    }
}
