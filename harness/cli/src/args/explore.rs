//! The options of `recoup explore`.

use recoup_explore::Part;
use recoup_model::{plan::shard::Shard, time::Span};

use super::options::{RunOptions, hidden};

#[derive(Debug, clap::Args)]
#[command(mut_args(hidden([
    "repeat", "retries", "fail_fast", "keep_failed", "upgrade_to", "driver", "ingress_class", "adopt", "disrupt",
    "kubeconfig", "workload_image", "node_agent", "image_pull_secret", "deliver_binary", "allow_no_workers", "allow_api_outage",
    "allow_node_loss", "allow_drain", "delete_emptydir_data", "full_failover", "accept_risks", "add_nodes", "allow_host_access", "cluster",
])))]
pub struct Args {
    /// How long to search, including cluster creation.
    ///
    /// Confirming and shrinking the findings may take 10 more minutes.
    #[arg(long = "for", value_name = "DURATION", default_value = "1h")]
    pub time: Span,
    /// Run only the trials of the complete pass, or only random scenarios.
    ///
    /// By default, scenarios follow the trials. With --scenarios or --app, only scenarios run.
    #[arg(long, value_name = "trials|scenarios", value_parser = part)]
    pub only: Option<Part>,
    /// Stop after N scenarios, even if there is time left.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub scenarios: Option<u32>,
    /// Run the trials of this component, and start every scenario with a fault in it (repeatable).
    ///
    /// The components are kubelet, containerd, node, kube-proxy, kube-scheduler, kube-controller-manager,
    /// kube-apiserver and etcd. By default, recoup uses all of them.
    #[arg(long, value_name = "COMPONENT", value_delimiter = ',', value_parser = component)]
    pub focus: Vec<String>,
    /// Run trials and scenarios on N clusters in parallel.
    ///
    /// The default is one cluster for every two CPU cores, up to 4. It is 1 with --app, --name or
    /// --kind-config.
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub jobs: Option<u8>,
    /// Run part K of N of the trials and scenarios. Use the same --seed for all shards.
    #[arg(long, value_name = "K/N")]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub options: RunOptions,
}

#[derive(Debug, thiserror::Error)]
#[error("the components are {}", recoup_explore::component_names().join(", "))]
struct UnknownComponent;

/// Also accepts the names of the built-in experiments, such as `scheduler` for `kube-scheduler`.
fn component(text: &str) -> Result<String, UnknownComponent> {
    let mut names = recoup_explore::component_names().into_iter();
    names
        .find(|name| *name == text || name.strip_prefix("kube-") == Some(text))
        .map(str::to_owned)
        .ok_or(UnknownComponent)
}

#[derive(Debug, thiserror::Error)]
#[error("the parts of a search are trials and scenarios")]
struct UnknownPart;

fn part(text: &str) -> Result<Part, UnknownPart> {
    match text {
        "trials" => Ok(Part::Trials),
        "scenarios" => Ok(Part::Scenarios),
        _ => Err(UnknownPart),
    }
}
