//! The options of `recoup check`.

use std::path::PathBuf;

use recoup_model::{plan::shard::Shard, time::Span};

use super::options::{RunOptions, hidden};

#[derive(Debug, clap::Args)]
#[command(mut_args(hidden(["repeat", "retries", "fail_fast", "strict", "known_issues", "keep_failed", "app", "upgrade_to", "driver", "ingress_class", "cluster"])))]
pub struct Args {
    /// The application: the folder of a kubebuilder or operator-sdk project; or files or folders of manifests, a kustomization
    /// or a chart, in the order of their installation; or one file of `kind: Application`. Naming a project, a chart or a
    /// kustomization allows `helm` or `kubectl` to run.
    #[arg(value_name = "PATH", required = true)]
    pub paths: Vec<PathBuf>,
    /// The operator as a command, which runs on this machine as with `make run`, and must use KUBECONFIG. It starts after the
    /// first PATH, which has its CRDs; of a project, only config/crd and the samples are installed.
    #[arg(last = true, value_name = "COMMAND", conflicts_with_all = ["in_container", "adopt", "disrupt"])]
    pub command: Vec<String>,
    /// Let the pods that the operator creates become ready without running them, so that they need no images and no memory.
    #[arg(long, conflicts_with_all = ["adopt", "disrupt"])]
    pub simulate_operands: bool,
    /// Copy this image from this machine's Docker into the nodes; may be repeated.
    #[arg(long, value_name = "IMAGE")]
    pub load_image: Vec<String>,
    /// Use the image NEW where the manifests have OLD, or else for the operator's container; may be repeated. It is loaded if
    /// this machine's Docker has it.
    #[arg(long, value_name = "[OLD=]NEW")]
    pub use_image: Vec<String>,
    /// Install these manifests, this kustomization or this chart first, and do not check it; may be repeated.
    #[arg(long, value_name = "PATH")]
    pub prerequisite: Vec<PathBuf>,
    /// The namespace of a chart, and of manifests that name none [default: default].
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// A file of values for the chart; may be repeated.
    #[arg(long, value_name = "FILE")]
    pub values: Vec<PathBuf>,
    /// A single value for the chart; may be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    pub set: Vec<(String, String)>,
    /// Run for this long: first the required trials, then the extended ones. A failure is confirmed even if that takes longer
    /// [default: only the required trials, for at most 1h].
    #[arg(long = "for", value_name = "DURATION")]
    pub time: Option<Span>,
    /// Run only the trial with this name, or the trials of this kind; may be repeated.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Learn what the application does, and print the names and kinds of its trials instead of running them.
    #[arg(long)]
    pub list: bool,
    /// Show which objects, images and samples would be installed, and exit. Needs no Docker.
    #[arg(long, conflicts_with_all = ["list", "in_container"])]
    pub dry_run: bool,
    /// Run trials on this many kind clusters at once [default: what the machine has room for, up to 4; 1 with a COMMAND, --only,
    /// --name, --kind-config, --adopt or --disrupt].
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub jobs: Option<u8>,
    /// Split the trials into N parts, and run part K.
    #[arg(long, value_name = "K/N")]
    pub shard: Option<Shard>,
    /// The folder for the derived Application file and for the suites of findings. No file is replaced [default: the run's
    /// directory].
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Run in a container, for machines on which only containers reach the nodes, for example with Docker Desktop. It sees
    /// only the current directory [default: recoup].
    #[arg(long, value_name = "IMAGE", num_args = 0..=1, require_equals = true, default_missing_value = "recoup")]
    pub in_container: Option<String>,
    #[command(flatten)]
    pub options: RunOptions,
}

fn key_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE, as in image.tag=dev")?;
    Ok((key.to_owned(), value.to_owned()))
}
