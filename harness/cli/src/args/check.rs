//! The options of `recoup check`.

use std::path::PathBuf;

use recoup_model::{plan::shard::Shard, time::Span};

use super::options::{RunOptions, hidden};

#[derive(Debug, clap::Args)]
#[command(mut_args(hidden(["repeat", "retries", "fail_fast", "strict", "known_issues", "accept_risks", "full_failover", "keep_failed", "app", "upgrade_to", "driver", "ingress_class", "cluster"])))]
pub struct Args {
    /// An operator project, manifests, a chart, or an Application file.
    ///
    /// Pass the directory of a kubebuilder or operator-sdk project, or one file of `kind: Application`.
    /// Alternatively, list manifest files, directories, kustomizations and Helm charts in installation order.
    ///
    /// Passing a project, a chart or a kustomization allows recoup to run `helm` or `kubectl` on this host.
    #[arg(value_name = "PATH", required = true)]
    pub paths: Vec<PathBuf>,
    /// Run the operator on this host with this command, like `make run`.
    ///
    /// The command must use KUBECONFIG. It starts after recoup has applied the first PATH, which must contain
    /// the CRDs. For a project, recoup installs only config/crd and the samples.
    #[arg(last = true, value_name = "COMMAND", conflicts_with_all = ["in_container", "adopt", "disrupt"])]
    pub command: Vec<String>,
    /// Mark the operator's pods as Ready without running them.
    ///
    /// The pods that the operator creates then need no images and no memory.
    #[arg(long, conflicts_with_all = ["adopt", "disrupt"])]
    pub simulate_operands: bool,
    /// Load a local Docker image into the nodes (repeatable).
    #[arg(long, value_name = "IMAGE")]
    pub load_image: Vec<String>,
    /// Replace an image in the manifests (repeatable).
    ///
    /// Without OLD, NEW replaces the image of the operator's container. recoup loads NEW into the nodes if
    /// the local Docker has it.
    #[arg(long, value_name = "[OLD=]NEW")]
    pub use_image: Vec<String>,
    /// Install a dependency first, without checking it (repeatable).
    ///
    /// PATH is a manifest file, a directory, a kustomization or a chart.
    #[arg(long, value_name = "PATH")]
    pub prerequisite: Vec<PathBuf>,
    /// The namespace for charts, and for manifests that specify none [default: default].
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// A Helm values file (repeatable).
    #[arg(long, value_name = "FILE")]
    pub values: Vec<PathBuf>,
    /// A Helm value (repeatable).
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    pub set: Vec<(String, String)>,
    /// Run trials for this long, including the extended ones.
    ///
    /// A trial tests one fault. By default, recoup runs only the required trials, for at most 1h. With --for,
    /// the extended trials follow the required ones. recoup confirms a failure even if that exceeds the
    /// limit.
    #[arg(long = "for", value_name = "DURATION")]
    pub time: Option<Span>,
    /// Run only the trials with this name or fault type (repeatable).
    ///
    /// A fault type selects trials of the main exercise. Add `--only variations` to also test what happens
    /// when objects are changed or recreated.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Install the application and list its trials without running them.
    #[arg(long)]
    pub list: bool,
    /// Show what would be installed, and exit. Needs no Docker.
    #[arg(long, conflicts_with_all = ["list", "in_container"])]
    pub dry_run: bool,
    /// Run trials on N kind clusters in parallel.
    ///
    /// The default depends on the host's resources, and is at most 4. It is 1 with a COMMAND, --only, --name,
    /// --kind-config, --adopt or --disrupt.
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub jobs: Option<u8>,
    /// Split the trials into N shards, and run shard K.
    #[arg(long, value_name = "K/N")]
    pub shard: Option<Shard>,
    /// The directory for the generated Application file and the suites that reproduce findings.
    ///
    /// Defaults to the run directory. Existing files are never overwritten.
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Run recoup in a container of this image [default: recoup].
    ///
    /// Use this if the host cannot reach the kind nodes directly, for example with Docker Desktop. Input
    /// files must be in the current directory.
    #[arg(long, value_name = "IMAGE", num_args = 0..=1, require_equals = true, default_missing_value = "recoup")]
    pub in_container: Option<String>,
    #[command(flatten)]
    pub options: RunOptions,
}

fn key_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE, for example image.tag=dev")?;
    Ok((key.to_owned(), value.to_owned()))
}
