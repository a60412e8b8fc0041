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

/// Chaos tests for the Kubernetes control plane and the applications that depend on it.
///
/// recoup injects a fault, such as killing the etcd leader, and measures the
/// recovery. It creates a kind cluster for this, or simulates one without Docker.
///
/// Examples:
///     recoup run etcd/leader-loss   # test the control plane
///     recoup check deploy/          # test your operator or application
#[derive(Debug, Parser)]
#[command(name = "recoup", version, verbatim_doc_comment, after_long_help = exit::HELP, arg_required_else_help = true)]
#[command(help_template = help::template(), max_term_width = help::MAX_WIDTH)]
#[command(before_help = help::short_commands(), before_long_help = help::long_commands())]
#[command(mut_subcommands(help::group_options))]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
    /// Write a debug log, with the duration of every step, to this file.
    #[arg(long, value_name = "FILE", global = true, help_heading = "Global options")]
    pub log: Option<PathBuf>,
    /// Print details, such as every step and all measurements.
    #[arg(short, long, global = true, help_heading = "Global options")]
    pub verbose: bool,
}

/// The subcommands. Each is implemented by a module of `commands`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Inject faults into a cluster and check that it recovers.
    ///
    /// An experiment is a YAML file with faults and time limits. It passes if everything recovers in time.
    /// Many experiments are built in. Each run is recorded in a directory below recoup-runs.
    ///
    /// recoup creates a kind cluster on the first run, and keeps it for later runs. Every fault is undone,
    /// even after Ctrl-C or if this process is killed.
    #[command(after_help = exit::HELP)]
    Run(Run),
    /// Find bugs in how an operator or application handles faults.
    ///
    /// recoup installs the application on a kind cluster, learns which API requests it sends, and injects the
    /// control plane faults that are most likely to break it. recoup confirms each finding on a fresh
    /// installation, and writes a suite file that reproduces it with `recoup run`.
    #[command(after_help = include_str!("check-help.txt"))]
    Check(Box<check::Args>),
    /// Search for bugs in Kubernetes itself.
    ///
    /// recoup learns the requests of each component on a kind cluster, and injects faults into each request. Random scenarios
    /// follow. Every finding gets a small suite file and a bug report.
    #[command(after_help = include_str!("explore-help.txt"))]
    Explore(Box<super::explore::Args>),
    /// Measure a cluster's availability without injecting faults.
    ///
    /// This command needs only a kubeconfig.
    #[command(after_help = OBSERVE_HELP)]
    Observe(Observe),
    /// Run experiments continuously, with SLOs and Prometheus metrics.
    ///
    /// Each round runs one experiment. recoup suspends fault injection while the cluster is unhealthy or a
    /// guard fails.
    #[command(after_help = watch::HELP)]
    Watch(Box<watch::Args>),
    /// Convert a PowerfulSeal, Chaos Toolkit or krkn file to a suite.
    ///
    /// This command does not run the experiments.
    #[command(after_help = IMPORT_HELP)]
    Import(Import),
    /// Let a team diagnose and fix a secret fault against the clock.
    #[command(subcommand)]
    Gameday(gameday::Command),
    /// Print the RBAC manifest that `recoup observe` needs.
    Permissions(Permissions),
    /// Run acceptance tests and write a verifiable report bundle.
    ///
    /// An acceptance file lists a customer's questions about a product, and the experiments that test each
    /// question.
    #[command(after_help = exit::HELP)]
    Accept(Accept),
    /// Verify an acceptance bundle.
    ///
    /// recoup checks the files against their checksums, and recomputes the verdicts from the record. No
    /// cluster is needed.
    Verify {
        /// The directory of the bundle.
        dir: PathBuf,
    },
    /// Export the image of recoup's own pods, for your registry.
    #[command(subcommand)]
    Image(Image),
    /// Create an example experiment and the schema for your editor.
    Init {
        /// The directory for both files.
        #[arg(value_name = "DIR", default_value = ".")]
        dir: PathBuf,
    },
    /// List the experiments.
    List(List),
    /// Show the faults, targets and time limits of experiments.
    ///
    /// For an existing cluster, it also lists the risks to high availability in the cluster's configuration.
    /// This command changes nothing.
    Plan(Plan),
    /// Check that this host can run kind clusters.
    ///
    /// recoup shows how to install whatever is missing.
    Doctor(Doctor),
    /// Undo the faults that killed runs left behind.
    ///
    /// On kind, recoup can undo node faults even while the Kubernetes API is down. Restoring objects needs
    /// the API. Clusters that another run is using are skipped.
    Heal(Heal),
    /// Recompute a run's verdicts and show which ones change.
    ///
    /// No cluster is needed: the record contains all measurements. Results change if this version of recoup judges
    /// differently than the version that made the record.
    #[command(after_help = exit::HELP)]
    Judge(Judge),
    /// Print a run's report as text, HTML, JUnit XML, JSON or Markdown.
    Report(Report),
    /// Merge runs into one report that compares Kubernetes versions.
    Merge(Merge),
    /// Derive recovery time limits for `run --baseline`.
    ///
    /// The limits come from repeated experiments. A later run fails if a recovery is slower than its limit.
    #[command(after_help = include_str!("baseline-help.txt"))]
    Baseline(Baseline),
    /// Find significant differences in the recovery times of two runs.
    #[command(after_help = "The exit code is 0 whatever the result, unless --fail-on-slower is set.")]
    Compare(Compare),
    /// Undo a run's faults if the run is killed. Started by `recoup run`.
    #[command(hide = true)]
    Reap(Reap),
    /// Create, list and delete kind clusters.
    #[command(subcommand)]
    Cluster(Cluster),
    /// Print recoup's version and the supported Kubernetes versions.
    Version {
        /// The output format.
        #[arg(short, long, value_name = "FORMAT", default_value = "text")]
        output: Format,
    },
    /// Print a shell completion script.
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

#[derive(Clone, Debug, Args)]
pub struct Selection {
    /// Built-in experiments, suite files, or directories of suite files.
    ///
    /// Select built-in experiments by ID or prefix, for example etcd, etcd/leader-loss or
    /// etcd/leader-loss/kill. By default, `recoup run` selects the quick set, and other commands select all
    /// built-in experiments.
    #[arg(value_name = "SUITE")]
    pub suites: Vec<String>,
    /// Select only the quick set, which takes a few minutes.
    #[arg(long)]
    pub smoke: bool,
}

#[derive(Clone, Debug, Args)]
pub struct Run {
    #[command(flatten)]
    pub selection: Selection,
    /// Run all built-in experiments, not only the quick set.
    ///
    /// This is the default with --disrupt.
    #[arg(long, conflicts_with_all = ["suites", "smoke"])]
    pub all: bool,
    /// Run only what did not pass in RUN [default: the latest run].
    ///
    /// RUN is a run directory, or a run name under --runs. recoup selects the experiments that failed, were
    /// inconclusive or never finished. It reuses that run's suite files, Kubernetes version, seed and test
    /// options, such as --app, unless you override them.
    ///
    /// Flags that grant access, such as --disrupt, --adopt, --image, --kind-config and --allow-programs, are
    /// never reused: pass them again.
    #[arg(long, value_name = "RUN", conflicts_with_all = ["all", "smoke", "shard"])]
    pub rerun_failed: Option<Option<PathBuf>>,
    /// Run recoup in a container of this image [default: recoup].
    ///
    /// Use this if the host cannot reach the kind nodes directly, for example with Docker Desktop. In a
    /// checkout of recoup, a missing image is built from scripts/container/Dockerfile.
    #[arg(long, value_name = "IMAGE", num_args = 0..=1, require_equals = true, default_missing_value = "recoup")]
    pub in_container: Option<String>,
    /// Also probe the connections between all nodes, like `probes.mesh` in a suite.
    #[arg(long)]
    pub mesh: bool,
    /// Allow suite files to run the `driver` executable of an operation on this host.
    #[arg(long)]
    pub allow_driver: bool,
    /// Also fail if a recovery is slower than its limit in this baseline file.
    ///
    /// `recoup baseline` writes the file. recoup runs a slow experiment up to five times to confirm the
    /// regression.
    #[arg(long, value_name = "FILE", env = "RECOUP_BASELINE")]
    pub baseline: Option<PathBuf>,
    /// Split the experiments into N shards of similar duration, and run shard K.
    #[arg(long, value_name = "K/N")]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub options: RunOptions,
}

#[cfg(test)]
impl Run {
    /// Parses the arguments of `recoup run`, ignoring the test's environment variables.
    pub fn from_flags(flags: &str) -> Run {
        let command = Run::augment_args(clap::Command::new("run"))
            .no_binary_name(true)
            .mut_args(|option| option.env(None));
        let matches = command.try_get_matches_from(shlex::split(flags).unwrap()).unwrap();
        <Run as clap::FromArgMatches>::from_arg_matches(&matches).unwrap()
    }
}

const PLAN_CONTEXT: &str =
    "Read the cluster of this kubeconfig context, and forecast the outages of its workloads";
const PLAN_CLUSTER: &str =
    "Predict from the settings of the kind cluster, the simulation, or the defaults (auto)";

/// `recoup accept`.
#[derive(Debug, Args)]
pub struct Accept {
    /// The acceptance file, or `customer`, `managed` or `self-managed` for a built-in one.
    #[arg(value_name = "FILE")]
    pub file: String,
    /// The directory of the bundle. It must be new or empty.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Run nothing, and make the bundle from this finished run.
    ///
    /// A question whose experiments the run lacks counts as not tested.
    #[arg(long, value_name = "RUN")]
    pub from: Option<PathBuf>,
    /// Allow the acceptance file to run its driver executable on this host.
    ///
    /// If the file specifies no driver, the drivers of its suites are allowed instead.
    #[arg(long)]
    pub allow_driver: bool,
    /// Do not redact names and addresses in the bundle.
    ///
    /// By default, recoup removes addresses, server names and the context name, and gives pseudonyms to nodes and to
    /// other people's objects.
    #[arg(long)]
    pub keep_names: bool,
    /// Include log excerpts of the experiments that did not pass.
    #[arg(long)]
    pub keep_logs: bool,
    #[command(flatten)]
    pub options: RunOptions,
}

/// `recoup baseline`.
#[derive(Debug, Args)]
pub struct Baseline {
    /// Run directories, or run names under --runs.
    ///
    /// Together, the runs must contain at least five repetitions of each experiment.
    #[arg(value_name = "RUN", required = true)]
    pub which: Vec<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// Write to this file instead of stdout.
    ///
    /// An existing file is overwritten only if it is a baseline file.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

const IMPORT_HELP: &str = "\
Exit codes:
  0    Everything was translated.
  2    Nothing was translated.
  3    Some parts were skipped.";

#[derive(Debug, Args)]
pub struct Import {
    /// A PowerfulSeal policy, a Chaos Toolkit experiment, or a krkn scenario.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Write the suite to this new file instead of stdout.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// Set a Chaos Toolkit `configuration` value (repeatable).
    ///
    /// recoup does not read these values from the environment.
    #[arg(long, value_name = "NAME=VALUE", value_parser = value)]
    pub set: Vec<(String, String)>,
}

fn value(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) =
        text.split_once('=').ok_or("expected NAME=VALUE, for example service_url=http://shop.example.com")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// `recoup image`.
#[derive(Debug, Subcommand)]
pub enum Image {
    /// Write the image of recoup's own pods to an archive.
    ///
    /// Import the archive with `docker load`, and push the image to a registry that your nodes can pull from.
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
    /// Allow `exec` streams to run their commands in pods.
    #[arg(long, env = "RECOUP_ALLOW_PROGRAMS", value_parser = clap::builder::BoolishValueParser::new())]
    pub allow_programs: bool,
    #[command(flatten)]
    pub runs: Runs,
    /// The kubeconfig file.
    ///
    /// Defaults to the files in KUBECONFIG, ~/.kube/config, or the service account of this pod.
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// The kubeconfig context [default: the current context].
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// The namespace for recoup's `recoup-observe-…` ConfigMaps [default: from the context].
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Do not write to the cluster, and measure only reads.
    #[arg(long)]
    pub read_only: bool,
    /// Also send requests to the cluster's Services and load balancers.
    ///
    /// Cluster IPs need --deliver-binary or --workload-image.
    #[arg(long)]
    pub workloads: bool,
    /// Also run echo pods from this image during the observation.
    ///
    /// recoup then measures pod startup times, and requests to the pods from every node. Export the image
    /// with `recoup image save`, and push it to your registry.
    #[arg(long, value_name = "IMAGE", conflicts_with = "read_only")]
    pub workload_image: Option<String>,
    /// The Secret with the credentials for --workload-image.
    #[arg(long, value_name = "[NAMESPACE/]NAME", requires = "workload_image")]
    pub image_pull_secret: Option<String>,
    /// Like --workload-image, without a registry: recoup delivers its binary in ConfigMaps.
    #[arg(long, conflicts_with_all = ["read_only", "workload_image"])]
    pub deliver_binary: bool,
    /// Also probe this URL, such as an Ingress (repeatable).
    #[arg(long, value_name = "URL")]
    pub url: Vec<String>,
    /// How long to observe [default: until Ctrl-C].
    #[arg(long = "for", value_name = "DURATION", conflicts_with = "command")]
    pub duration: Option<Span>,
    /// The interval between two requests of a stream.
    ///
    /// A stream is a request that recoup repeats at a fixed rate. Each stream is a row of the result.
    #[arg(long, value_name = "DURATION", default_value = "200ms")]
    pub period: Span,
    /// Count a request as failed if it has no response after this time.
    #[arg(long, value_name = "DURATION", default_value = "2s")]
    pub timeout: Span,
    /// Fail if an outage is longer than this budget (repeatable).
    ///
    /// For example, 5s applies to the API, every --url, the echo pods and your own streams.
    /// api/write/lb/new=5s applies to one stream.
    #[arg(long, value_name = "[STREAM=]DURATION")]
    pub max_outage: Vec<String>,
    /// A YAML list of outage budgets, such as `{of: api/write/lb/new, max: 5s}`.
    #[arg(long, value_name = "FILE")]
    pub budgets: Option<PathBuf>,
    /// A YAML file with your own streams, in the format of a suite's `streams` (repeatable).
    #[arg(long, value_name = "FILE")]
    pub streams: Vec<PathBuf>,
    #[command(flatten)]
    pub state: super::options::StateOptions,
    /// Measure only availability, and do not check the state of pods, nodes and workloads.
    #[arg(long, conflicts_with = "strict")]
    pub no_state: bool,
    /// Serve Prometheus metrics at this address, for example 127.0.0.1:9300.
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub listen: Option<SocketAddr>,
    /// Observe the cluster while this command runs.
    ///
    /// The observation starts 5 s before the command, and stops 5 s after it exits. After Ctrl-C or SIGTERM,
    /// the command has 3 minutes to exit.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

/// `recoup permissions`.
#[derive(Debug, Args)]
pub struct Permissions {
    /// The namespace that recoup may read and write ConfigMaps in.
    #[arg(long, value_name = "NAME", default_value = "recoup-observe")]
    pub namespace: String,
    /// Also grant cluster-wide read access.
    ///
    /// This allows recoup to watch nodes, pods, Services and workloads in all namespaces, and to read the
    /// control plane's Leases and the API servers' addresses.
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
}

#[derive(Debug, Args)]
#[command(mut_arg("cluster", |option| option.env(None).help(PLAN_CLUSTER).long_help(None)), mut_arg("baseline", |option| option.env(None)))]
#[command(mut_arg("disrupt", |option| option.visible_alias("context").help(PLAN_CONTEXT).long_help(None)))]
#[command(after_help = "This command accepts the options of `run`, and shows what that run would do.")]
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
    /// Also check certificate expiry on this existing kind cluster.
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    pub adopt: Option<String>,
    /// Check only certificate expiry, using this kubeconfig.
    ///
    /// recoup checks the user's client certificate and the cluster's serving certificates. Docker is not
    /// checked.
    #[arg(long, value_name = "FILE", conflicts_with = "adopt")]
    pub kubeconfig: Option<PathBuf>,
    /// Check only certificate expiry, using this kubeconfig context.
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
    /// Start node agents from this image if the cluster of --context has none.
    #[arg(long, value_name = "IMAGE", requires = "context")]
    pub workload_image: Option<String>,
    /// The Secret with the credentials for --workload-image.
    #[arg(long, value_name = "[NAMESPACE/]NAME", requires = "workload_image")]
    pub image_pull_secret: Option<String>,
    /// Start node agents without a registry if the cluster of --context has none.
    #[arg(long, requires = "context")]
    pub node_agent: bool,
    /// Allow this driver to power nodes on, or to undo vendor operations (repeatable).
    ///
    /// The driver runs on this host.
    #[arg(long, value_name = "FILE")]
    pub driver: Vec<PathBuf>,
}

/// Selects a cluster to clean up by its kubeconfig context.
#[derive(Debug, Args)]
pub struct KnownByKubeconfig {
    /// Also clean up the cluster of this kubeconfig context.
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// The kubeconfig for --context [default: KUBECONFIG, or ~/.kube/config].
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
    /// A run directory, or a run name under --runs [default: the latest run].
    #[arg(value_name = "RUN")]
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// Regenerate the run's reports. The record is not changed.
    #[arg(long)]
    pub write: bool,
}

#[derive(Debug, Args)]
pub struct Report {
    /// A run directory, or a run name under --runs [default: the latest run].
    #[arg(value_name = "RUN")]
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// The output format.
    ///
    /// The HTML report is a self-contained page with timelines.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: ReportFormat,
    /// Write to this file instead of stdout.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Merge {
    /// Run directories, or run names under --runs.
    #[arg(value_name = "RUN", required = true)]
    pub which: Vec<PathBuf>,
    #[command(flatten)]
    pub runs: Runs,
    /// The directory for the reports.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// The versions that the runs must cover, for example 1.35,1.36.
    ///
    /// If a version has no run, the result is inconclusive.
    #[arg(long, value_name = "VERSIONS", value_delimiter = ',', value_parser = version)]
    pub kubernetes: Vec<String>,
}

fn version(text: &str) -> Result<String, &'static str> {
    if is_version(text) { Ok(text.to_owned()) } else { Err("expected a version, for example 1.36") }
}

#[derive(Debug, Args)]
pub struct Compare {
    /// The earlier run: a directory, or a name under --runs.
    #[arg(value_name = "BEFORE")]
    pub before: PathBuf,
    /// The later run: a directory, or a name under --runs.
    #[arg(value_name = "AFTER")]
    pub after: PathBuf,
    #[command(flatten)]
    pub runs: Runs,
    /// The output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: ComparisonFormat,
    /// Exit with 1 if AFTER is significantly slower or fails more often.
    ///
    /// The exit code is 3 if the comparison could not have detected a regression, for example because the
    /// runs have too few repetitions.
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
    Text,
    Json,
    Markdown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    Text,
    Html,
    Junit,
    Json,
    Markdown,
}

#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Create a kind cluster, or reuse the one that recoup created earlier.
    Up {
        /// A built-in profile, such as single or ha, or a kind configuration file.
        ///
        /// `single` has one control plane node and one worker. `ha` has three control plane nodes and two
        /// workers. `ha-short-lease` is `ha` with shorter leader election leases. `ha-hardened` is `ha` with
        /// settings that shorten outages.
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
