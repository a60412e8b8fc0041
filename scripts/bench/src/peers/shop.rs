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
/// The label of its pods.
pub const SELECTOR: &str = "app=web";
/// The number of its pods.
pub const REPLICAS: u32 = 2;
const ACCOUNT: &str = "recoup-bench";
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/web-app");

/// How well the shop can bear the loss of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It can.
    Healthy,
    /// It has no second pod.
    OneReplica,
    /// No node takes a new pod.
    Cordoned,
}

/// The shop on its cluster. It is removed when this is dropped.
pub struct Shop {
    /// The cluster's kubeconfig.
    pub kubeconfig: PathBuf,
    /// One for an account that may change only the shop. PowerfulSeal asks for an API that Kubernetes has removed, and goes on
    /// only if it is forbidden to.
    pub restricted: PathBuf,
    /// Its context.
    pub context: String,
}

/// What a command printed, if it succeeded.
pub fn output(command: &mut Command) -> Result<String> {
    let out = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(out.status.success(), "{command:?}: {}: {}", out.status, String::from_utf8_lossy(&out.stderr));
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

impl Shop {
    /// Builds and deploys it. The kubeconfig is written into `dir`.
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

    /// Its node port.
    pub fn address(&self) -> Result<SocketAddr> {
        let node =
            output(&mut self.kubectl("get nodes --output jsonpath={.items[0].status.addresses[0].address}"))?;
        let port = output(&mut self.kubectl("get service web --output jsonpath={.spec.ports[0].nodePort}"))?;
        Ok(SocketAddr::new(node.parse()?, port.parse()?))
    }

    /// Brings it into a state, with all of its pods ready and no other left.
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

    /// Returns when one of its pods changes, which it does when it is deleted.
    pub fn wait_for_fault(&self) -> Result<()> {
        let mut watch = self.kubectl("get pods --watch-only --output name --request-timeout 2m");
        let mut watch = watch.stdout(Stdio::piped()).spawn().context("kubectl")?;
        let changed = watch.stdout.take().and_then(|out| BufReader::new(out).lines().next());
        watch.kill().and_then(|()| watch.wait())?;
        changed.context("the tool has deleted no pod")?.map(drop).context("kubectl")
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
