//! The subcommands and their own options.

use std::{ffi::OsString, net::SocketAddr, path::PathBuf};

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use recoup_clusters::existing::KubeconfigOptions;
use recoup_model::{plan::shard::Shard, time::Span, trials::versions::is_version};

use super::{
    check, gameday, help,
    options::{ClusterArgs, KindConfig, RunOptions, Runs},
    watch,
};
use crate::exit;

/// Test how a Kubernetes control plane survives failures.
///
/// recoup breaks one thing at a time, for example by killing the etcd leader, and measures how long the API, the
/// controllers, the nodes and the workloads take to recover. By default it does this on a cluster that it creates with
/// kind, which needs Docker. Without Docker, it simulates one.
///
/// An experiment is a YAML file with a fault and time limits. It passes if everything recovers in time. Many are built
/// in. Each run is recorded in a directory below recoup-runs.
///
/// Examples:
///     recoup doctor                  # is everything installed?
///     recoup list                    # which experiments are there?
///     recoup plan etcd/leader-loss   # what would this one do?
///     recoup run etcd/leader-loss    # do it
///     recoup check deploy/           # what breaks my application?
#[derive(Debug, Parser)]
#[command(name = "recoup", version, verbatim_doc_comment, after_help = exit::HELP, arg_required_else_help = true)]
#[command(help_template = help::template())]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
    /// Write a log to this file: the duration of every experiment, step and action on a node, and messages of libraries.
    #[arg(long, value_name = "FILE", global = true)]
    pub log: Option<PathBuf>,
    /// Print details: every step of an experiment, how predicted times add up, slower probes and metrics.
    #[arg(short, long, global = true)]
    pub verbose: bool,
}

/// The subcommands; one file each.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run experiments on a cluster, and report which ones pass.
    ///
    /// Creates a kind cluster if there is none from an earlier run, and keeps it for the next one. Every fault is undone,
    /// even after Ctrl-C or if this process is killed.
    #[command(after_help = exit::HELP)]
    Run(Run),
    /// Find out how an application fares when the control plane is in trouble. Needs only its manifests.
    ///
    /// Installs the application on a kind cluster, learns which requests it sends, and tries the faults that are likeliest
    /// to harm it. Each finding is repeated on a fresh installation, and comes with a suite file that `recoup run` fails.
    #[command(after_help = include_str!("check-help.txt"))]
    Check(Box<check::Args>),
    /// Search for bugs in Kubernetes with generated scenarios.
    ///
    /// Each scenario mixes user operations with faults on a kind cluster. recoup shrinks every failure to a small suite file,
    /// and writes a bug report for it.
    #[command(after_help = include_str!("explore-help.txt"))]
    Explore(Box<super::explore::Args>),
    /// Measure how an existing cluster answers, without breaking anything. Needs only a kubeconfig.
    #[command(after_help = OBSERVE_HELP)]
    Observe(Observe),
    /// Run experiments again and again, with objectives and Prometheus metrics. Stops injecting when it should.
    #[command(after_help = watch::HELP)]
    Watch(Box<watch::Args>),
    /// Translate experiments of PowerfulSeal, Chaos Toolkit or krkn into a suite. Runs nothing.
    #[command(after_help = IMPORT_HELP)]
    Import(Import),
    /// Let a team find and fix a secret fault, and measure how long that takes.
    #[command(subcommand)]
    Gameday(gameday::Command),
    /// Print a Kubernetes manifest with the permissions that `recoup observe` needs.
    Permissions(Permissions),
    /// Test a product against the questions of its customers, and write a bundle that anybody can verify.
    #[command(after_help = exit::HELP)]
    Accept(Accept),
    /// Check an acceptance bundle: its files, and its verdicts by judging its record again. Needs no cluster.
    Verify {
        /// The directory of the bundle.
        dir: PathBuf,
    },
    /// Save the image of recoup's own pods, for clusters that pull from a registry.
    #[command(subcommand)]
    Image(Image),
    /// Write an experiment of your own to begin with, and the schema for your editor.
    Init {
        /// The directory for both files.
        #[arg(value_name = "DIR", default_value = ".")]
        dir: PathBuf,
    },
    /// List the experiments.
    List(List),
    /// Show what experiments would do: which faults, on which nodes, and with which time limits. Changes nothing.
    Plan(Plan),
    /// Check whether this machine can run kind clusters, and show how to install what is missing.
    Doctor(Doctor),
    /// Undo the faults that killed runs have left on their clusters.
    ///
    /// On kind, faults on nodes are undone even while the Kubernetes API is down; objects need the API. Clusters that a
    /// run is using are left alone.
    Heal(Heal),
    /// Compute the results of a recorded run again, and show which ones change.
    ///
    /// No cluster is needed: the record contains all measurements. Results change if this version of recoup judges
    /// differently than the version that made the record.
    #[command(after_help = exit::HELP)]
    Judge(Judge),
    /// Print a recorded run as text, HTML, JUnit XML, JSON or Markdown.
    Report(Report),
    /// Merge several recorded runs into one report, with a table of recovery times by Kubernetes version.
    Merge(Merge),
    /// Derive limits for recovery times from repeated experiments, so that `run --baseline` fails what has become slower.
    #[command(after_help = include_str!("baseline-help.txt"))]
    Baseline(Baseline),
    /// Compare the recovery times of two recorded runs, and show which differences are statistically significant.
    #[command(after_help = "The exit code is 0 whatever the result, unless --fail-on-slower is set.")]
    Compare(Compare),
    /// Undo a run's faults if the run is killed. Started by `recoup run`.
    #[command(hide = true)]
    Reap(Reap),
    /// Create, list and delete kind clusters without running experiments.
    #[command(subcommand)]
    Cluster(Cluster),
    /// Print a script that completes recoup's commands in your shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
    /// Write manual pages.
    Man {
        /// The directory, for example ~/.local/share/man/man1.
        #[arg(value_name = "DIR")]
        dir: PathBuf,
    },
}

#[derive(Debug, Args)]
pub struct Selection {
    /// Which experiments: a group or a single one, as in etcd, etcd/leader-loss or etcd/leader-loss/kill; or a suite file
    /// or a directory of suite files [default: all built-in experiments; for `run`, the quick set].
    #[arg(value_name = "SUITE")]
    pub suites: Vec<String>,
    /// Only experiments of the quick set, which take a few minutes.
    #[arg(long)]
    pub smoke: bool,
}

#[derive(Debug, Args)]
pub struct Run {
    #[command(flatten)]
    pub selection: Selection,
    /// Run all built-in experiments, not only the quick set. With --disrupt, this is the default.
    #[arg(long, conflicts_with_all = ["suites", "smoke"])]
    pub all: bool,
    /// Run in a container, for machines on which only containers reach the nodes, for example with Docker Desktop. The image
    /// is built from scripts/container/Dockerfile; in a checkout, recoup does this if it is missing [default: recoup].
    #[arg(long, value_name = "IMAGE", num_args = 0..=1, require_equals = true, default_missing_value = "recoup")]
    pub in_container: Option<String>,
    /// Also measure the connections between all nodes, as with the probe `mesh` in a suite.
    #[arg(long)]
    pub mesh: bool,
    /// Run the programs that the suite files name as the `driver` of an operation. They run on this machine.
    #[arg(long)]
    pub allow_driver: bool,
    /// Also fail recoveries that are slower than the limits in this file of `recoup baseline`. A slow one is tried up to five
    /// times.
    #[arg(long, value_name = "FILE", env = "RECOUP_BASELINE")]
    pub baseline: Option<PathBuf>,
    /// Split the experiments into N parts that take equally long, and run part K.
    #[arg(long, value_name = "K/N")]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub options: RunOptions,
}

const PLAN_CLUSTER: &str = "Predict recovery times from the settings of the existing kind cluster (`kind`) or of the \
                            simulation (`sim`). `auto` uses the defaults of Kubernetes unless a cluster is named";

/// `recoup accept`.
#[derive(Debug, Args)]
pub struct Accept {
    /// The acceptance file, or `managed` or `self-managed` for a built-in one.
    #[arg(value_name = "FILE")]
    pub file: String,
    /// The directory of the bundle. It must be new or empty.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Run the driver that the file names or, if it names none, those that its suites name.
    #[arg(long)]
    pub allow_driver: bool,
    /// Keep addresses, names of servers, the context's name, and messages about the namespaces of others.
    #[arg(long)]
    pub keep_names: bool,
    /// Keep the lines of logs that the report shows for experiments that did not pass.
    #[arg(long)]
    pub keep_logs: bool,
    #[command(flatten)]
    pub options: RunOptions,
}

/// `recoup baseline`.
#[derive(Debug, Args)]
pub struct Baseline {
    /// Runs with at least five repetitions of each experiment in all: their directories, or their names in the --runs directory.
    #[arg(value_name = "RUN", required = true)]
    pub which: Vec<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// Write to this file instead of stdout. It is replaced only if it is a baseline file.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

const IMPORT_HELP: &str = "The exit code is 0 if everything is translated, 3 if parts are left out, and 2 if nothing is translated.";

#[derive(Debug, Args)]
pub struct Import {
    /// A policy of PowerfulSeal, an experiment of Chaos Toolkit, or a scenario file of krkn.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Write the suite to this new file instead of stdout.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// A value of Chaos Toolkit's `configuration`. The environment is not read. May be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = value)]
    pub set: Vec<(String, String)>,
}

fn value(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write it as in service_url=http://shop.example.com")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// `recoup image`.
#[derive(Debug, Subcommand)]
pub enum Image {
    /// Write the image of recoup's own pods, for `docker load` and a registry that your nodes can pull from.
    Save {
        /// The archive to write.
        file: PathBuf,
    },
}

/// A test checks that the commands in this text parse.
const OBSERVE_HELP: &str = include_str!("observe-help.txt");

/// `recoup observe`.
#[derive(Debug, Args)]
pub struct Observe {
    /// Let `exec` streams run their commands in pods.
    #[arg(long, env = "RECOUP_ALLOW_PROGRAMS", value_parser = clap::builder::BoolishValueParser::new())]
    pub allow_programs: bool,
    #[command(flatten)]
    pub runs: Runs,
    /// The kubeconfig [default: the files in KUBECONFIG, ~/.kube/config, or the service account of this pod].
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// The context [default: the kubeconfig's current context].
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// The namespace in which small ConfigMaps are written, `recoup-observe-…` [default: the context's namespace].
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Write nothing; writes are then not measured.
    #[arg(long)]
    pub read_only: bool,
    /// Also run a small workload of recoup's on the cluster until the end, and measure requests to it from every node and
    /// how soon pods start. `image save` writes its image; push it to your registry.
    #[arg(long, value_name = "IMAGE", conflicts_with = "read_only")]
    pub workload_image: Option<String>,
    /// Also request this URL, for example an application behind the cluster's ingress. May be repeated.
    #[arg(long, value_name = "URL")]
    pub url: Vec<String>,
    /// How long to observe without a command [default: until Ctrl-C].
    #[arg(long = "for", value_name = "DURATION", conflicts_with = "command")]
    pub duration: Option<Span>,
    /// Time between two requests of a stream. Each stream is a row of the result.
    #[arg(long, value_name = "DURATION", default_value = "200ms")]
    pub period: Span,
    /// A request without an answer after this time has failed.
    #[arg(long, value_name = "DURATION", default_value = "2s")]
    pub timeout: Span,
    /// The longest outage allowed: for example 5s for the API, every --url and the workload, or api/write/lb/new=5s for one
    /// stream. May be repeated.
    #[arg(long, value_name = "[STREAM=]DURATION")]
    pub max_outage: Vec<String>,
    /// A YAML file with more of these budgets: a list of entries like `{of: api/write/lb/new, max: 5s}`.
    #[arg(long, value_name = "FILE")]
    pub budgets: Option<PathBuf>,
    /// A YAML file with streams of your own, written as under `streams` in a suite. May be repeated.
    #[arg(long, value_name = "FILE")]
    pub streams: Vec<PathBuf>,
    #[command(flatten)]
    pub state: super::options::StateOptions,
    /// Measure only availability: do not watch pods, nodes and workloads, and check no rules about their state.
    #[arg(long, conflicts_with = "strict")]
    pub no_state: bool,
    /// Serve the current figures as Prometheus metrics at this address, for example 127.0.0.1:9300.
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Option<SocketAddr>,
    /// A command to observe: observation begins 5 s before it and ends 5 s after it. After Ctrl-C or SIGTERM, the command has
    /// 3 minutes to end.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

/// `recoup permissions`.
#[derive(Debug, Args)]
pub struct Permissions {
    /// The namespace that recoup may read and write ConfigMaps in.
    #[arg(long, value_name = "NAME", default_value = "recoup-observe")]
    pub namespace: String,
    /// Also allow watching nodes, pods, Services and workloads in all namespaces, and reading the control plane's Leases and
    /// the API servers' addresses.
    #[arg(long)]
    pub cluster: bool,
}

#[derive(Debug, Args)]
pub struct Reap {
    /// The run's directory.
    #[arg(value_name = "RUNDIR")]
    pub dir: PathBuf,
    #[command(flatten)]
    pub reached: KnownByKubeconfig,
    /// A driver that the run was allowed to use.
    #[arg(long, value_name = "FILE")]
    pub driver: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct List {
    #[command(flatten)]
    pub selection: Selection,
    /// The output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
    /// The former spelling of --output json.
    #[arg(long, hide = true, conflicts_with = "output")]
    pub json: bool,
}

#[derive(Debug, Args)]
#[command(mut_arg("cluster", |option| option.env(None).help(PLAN_CLUSTER)), mut_arg("baseline", |option| option.env(None)))]
#[command(after_help = "It takes the options of `run`, and shows what a run with them would do.")]
pub struct Plan {
    #[command(flatten)]
    pub run: Run,
    /// The output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}

#[derive(Debug, Args)]
pub struct Doctor {
    #[command(flatten)]
    pub creation: ClusterArgs,
    #[command(flatten)]
    pub kind_config: KindConfig,
    /// Also show when the certificates of this existing kind cluster expire.
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    pub adopt: Option<String>,
    /// Show only when certificates expire: that of the user in this kubeconfig, and those that its cluster serves.
    /// Docker is not checked.
    #[arg(long, value_name = "FILE", conflicts_with = "adopt")]
    pub kubeconfig: Option<PathBuf>,
    /// The context in the kubeconfig, whose certificates are shown [default: its current context].
    #[arg(long, value_name = "NAME", conflicts_with = "adopt")]
    pub context: Option<String>,
    /// The output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}

#[derive(Debug, Args)]
pub struct Heal {
    #[command(flatten)]
    pub runs: Runs,
    #[command(flatten)]
    pub reached: KnownByKubeconfig,
    /// Start new agents from this image on the nodes of the cluster of --context if a killed run has left none.
    #[arg(long, visible_alias = "agent-image", value_name = "IMAGE", requires = "context")]
    pub workload_image: Option<String>,
    /// Let this program undo the vendor's operations that a killed run has left. It runs on this machine. May be repeated.
    #[arg(long, value_name = "FILE")]
    pub driver: Vec<PathBuf>,
}

/// A cluster that is known by its kubeconfig, with what killed runs have left on it.
#[derive(Debug, Args)]
pub struct KnownByKubeconfig {
    /// Also undo and remove what killed runs have left on the cluster of this kubeconfig context.
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// The kubeconfig of --context [default: the files in KUBECONFIG, or ~/.kube/config].
    #[arg(long, value_name = "FILE", requires = "context")]
    pub kubeconfig: Option<PathBuf>,
}

impl KnownByKubeconfig {
    pub fn options(&self) -> KubeconfigOptions {
        KubeconfigOptions { file: self.kubeconfig.clone(), context: self.context.clone() }
    }
}

#[derive(Debug, Args)]
pub struct Judge {
    /// The run's directory, or its name in the --runs directory [default: the latest run there].
    #[arg(value_name = "RUN")]
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// Replace the run's reports by new ones. The record is not changed.
    #[arg(long)]
    pub write: bool,
}

#[derive(Debug, Args)]
pub struct Report {
    /// The run's directory, or its name in the --runs directory [default: the latest run there].
    #[arg(value_name = "RUN")]
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// The output format: `text`; `html`, a self-contained page with timelines; `junit`, for test dashboards; `json`, for
    /// other programs; or `markdown`, for a pull request. Anything else is a file, as with --out [default: text].
    #[arg(short, long, value_name = "FORMAT")]
    pub output: Option<PathBuf>,
    /// The former spelling of --output; with it, --output is always a file.
    #[arg(long, hide = true)]
    pub format: Option<ReportFormat>,
    /// Write to this file instead of stdout.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Merge {
    /// The runs: their directories, or their names in the --runs directory.
    #[arg(value_name = "RUN", required = true)]
    pub which: Vec<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// The directory for the reports.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// The versions that must have runs, as in 1.35,1.36. If one has none, the result is inconclusive.
    #[arg(long, value_name = "VERSIONS", value_delimiter = ',', value_parser = version)]
    pub kubernetes: Vec<String>,
}

fn version(text: &str) -> Result<String, &'static str> {
    if is_version(text) { Ok(text.to_owned()) } else { Err("expected a version, as in 1.36") }
}

#[derive(Debug, Args)]
pub struct Compare {
    /// The earlier run: its directory, or its name in the --runs directory.
    #[arg(value_name = "BEFORE")]
    pub before: PathBuf,
    /// The later run: its directory, or its name in the --runs directory.
    #[arg(value_name = "AFTER")]
    pub after: PathBuf,
    #[command(flatten)]
    pub runs: Runs,
    /// The output format.
    #[arg(short, long, alias = "format", value_name = "FORMAT", default_value = "text")]
    pub output: ComparisonFormat,
    /// Exit with 1 if AFTER is significantly slower anywhere, or fails more often; with 3 if the runs could not have shown
    /// that, for example because they have too few repetitions.
    #[arg(long)]
    pub fail_on_slower: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Text,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ComparisonFormat {
    #[value(alias = "terminal")]
    Text,
    Json,
    #[value(alias = "summary")]
    Markdown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    #[value(alias = "terminal")]
    Text,
    Html,
    Junit,
    Json,
    #[value(alias = "summary")]
    Markdown,
}

#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Create a kind cluster, or find the one that recoup created before.
    Up {
        /// The layout: `single` has one control-plane node and one worker, `ha` three and two; `ha-short-lease` is `ha` with
        /// shorter leader-election leases, and `ha-hardened` with settings that shorten outages. Or the path of a kind
        /// configuration.
        #[arg(
            value_name = "PROFILE",
            required_unless_present = "kind_config",
            conflicts_with = "kind_config"
        )]
        profile: Option<String>,
        #[command(flatten)]
        kind_config: KindConfig,
        #[command(flatten)]
        creation: ClusterArgs,
    },
    /// List kind clusters, and show which of them recoup created.
    List,
    /// Delete a cluster that recoup created.
    Down {
        /// The cluster's name.
        #[arg(value_name = "NAME")]
        name: String,
    },
}
