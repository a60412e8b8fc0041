//! The environment variables that configure tests, in place of command-line options.

use std::{
    env,
    fmt::Display,
    path::{self, Path, PathBuf},
    process::Command,
    str::FromStr,
    sync::Arc,
};

use anyhow::{Result, anyhow, bail, ensure};
use recoup_clusters::{
    existing::{KubeconfigOptions, PodSource},
    select::ClusterOption,
};
use recoup_engine::{Settings, TRIES};
use recoup_runner::{Consent, Existing, Options, RunnerError, new_seed};

use crate::input::user_file;

/// The settings that apply unless an environment variable overrides them.
#[derive(Clone, Debug)]
pub struct Defaults {
    /// The directory of all runs.
    pub runs: PathBuf,
    /// Whether these are recoup's own tests. If so, only the quick set runs by default, experiments may be
    /// skipped, the simulation replaces a missing cluster, and new clusters are deleted afterwards.
    pub built_in: bool,
    /// The Application file.
    pub app: Option<PathBuf>,
}

impl Defaults {
    /// The defaults for a user's crate. cargo runs tests in the crate's directory.
    pub(super) fn of_users() -> Defaults {
        Defaults { runs: "recoup-runs".into(), built_in: false, app: None }
    }
}

/// How the cluster of RECOUP_DISRUPT is reached.
pub fn kubeconfig() -> KubeconfigOptions {
    KubeconfigOptions { file: None, context: read("RECOUP_DISRUPT") }
}

/// The one driver that tests may run.
pub fn driver() -> Option<PathBuf> {
    read("RECOUP_DRIVER").map(PathBuf::from)
}

/// The baseline file.
pub fn baseline() -> Option<PathBuf> {
    read("RECOUP_BASELINE").map(PathBuf::from)
}

/// Whether the tests run under nextest, which starts a process for each test.
pub fn is_nextest() -> bool {
    read("NEXTEST_RUN_ID").is_some()
}

/// Whether `RECOUP_BUSY=ignore` is set. A test then does not fail if CPU contention made every execution
/// inconclusive.
pub fn ignores_busy() -> Result<bool> {
    match read("RECOUP_BUSY").as_deref() {
        None | Some("fail") => Ok(false),
        Some("ignore") => Ok(true),
        Some(other) => bail!("RECOUP_BUSY: {other:?} is neither fail nor ignore"),
    }
}

/// Reads the runner options from environment variables.
///
/// # Errors
/// If a variable has an invalid value, or contradicts another.
pub fn options(
    defaults: &Defaults,
    reaper: impl Fn(&Path) -> Command + Send + Sync + 'static,
) -> Result<Options> {
    let cluster = match parse("RECOUP_CLUSTER")?.unwrap_or_default() {
        // The simulation cannot run the user's application.
        ClusterOption::Auto if !defaults.built_in => ClusterOption::Kind,
        given => given,
    };
    let names = ["RECOUP_DISRUPT", "RECOUP_ADOPT"];
    let [disrupt, adopt] = names.map(read);
    ensure!(
        disrupt.is_none() || adopt.is_none(),
        "{} select different clusters: set only one",
        names.join(" and ")
    );
    let node_agent = switch("RECOUP_NODE_AGENT")? == Some(true);
    let delivers: bool = node_agent || switch("RECOUP_DELIVER_BINARY")? == Some(true);
    let pods = PodSource::of(read("RECOUP_WORKLOAD_IMAGE"), read("RECOUP_IMAGE_PULL_SECRET"), delivers);
    let existing = Existing { kubeconfig: kubeconfig(), pods, node_agent };
    let adopt = disrupt.or(adopt);
    let keep_failed = switch("RECOUP_KEEP_FAILED")? == Some(true);
    let keep = switch("RECOUP_KEEP")?.unwrap_or(!defaults.built_in) || adopt.is_some();
    let settings = Settings {
        // A test may change its directory.
        runs: path::absolute(read("RECOUP_RUNS").map_or_else(|| defaults.runs.clone(), PathBuf::from))?,
        seed: parse("RECOUP_SEED")?.unwrap_or_else(new_seed),
        adopt: adopt.is_some(),
        ingress_class: read("RECOUP_INGRESS_CLASS"),
        name: adopt.or_else(|| read("RECOUP_NAME")),
        version: read("RECOUP_KUBERNETES"),
        kind_config: read("RECOUP_KIND_CONFIG").map(PathBuf::from),
        delete: !keep && !keep_failed,
        keep_failed,
        tries: parse::<u32>("RECOUP_RETRIES")?.map_or(TRIES, |retries| retries.saturating_add(1)),
        reaper: Some(Arc::new(reaper)),
        ..Settings::default()
    };
    let consent = Consent {
        driver: driver(),
        node_loss: switch("RECOUP_ALLOW_NODE_LOSS")? == Some(true),
        no_workers: switch("RECOUP_ALLOW_NO_WORKERS")? == Some(true),
        api_outage: switch("RECOUP_ALLOW_API_OUTAGE")? == Some(true),
        drain: switch("RECOUP_ALLOW_DRAIN")? == Some(true),
        empty_dirs: switch("RECOUP_DELETE_EMPTYDIR_DATA")? == Some(true),
        full_failover: switch("RECOUP_FULL_FAILOVER")? == Some(true),
        programs: switch("RECOUP_ALLOW_PROGRAMS")? == Some(true),
        host_access: switch("RECOUP_ALLOW_HOST_ACCESS")? == Some(true),
        ..Consent::default()
    };
    let upgrade_to = read("RECOUP_UPGRADE_TO");
    let app = read("RECOUP_APP").map(PathBuf::from).or_else(|| defaults.app.clone());
    let app = app.as_deref().map(user_file::application).transpose()?;
    let add_nodes = switch("RECOUP_ADD_NODES")? == Some(true);
    let strict = switch("RECOUP_STRICT")? == Some(true);
    let known_issues = user_file::known_issues(read("RECOUP_KNOWN_ISSUES").map(PathBuf::from).as_slice())?;
    Ok(Options {
        settings,
        strict,
        known_issues,
        accepted_risks: user_file::accepted_risks(read("RECOUP_ACCEPT_RISKS").map(PathBuf::from).as_slice())?,
        cluster,
        existing,
        consent,
        upgrade_to,
        app,
        add_nodes,
        ..Options::default()
    })
}

/// Rewrites a runner error so that its advice refers to environment variables instead of flags.
pub fn reworded(error: RunnerError) -> anyhow::Error {
    match error {
        RunnerError::RealAndSimulated(_) => anyhow!(
            "RECOUP_DISRUPT selects a real cluster, but RECOUP_CLUSTER=sim selects the simulation: set only one"
        ),
        RunnerError::Driver { id, path: named } => {
            anyhow!("{id} would run the executable {named:?}: if you trust it, set RECOUP_DRIVER to its path")
        }
        RunnerError::HostAccess(access) => {
            anyhow!("{access}: if you trust that file, set RECOUP_ALLOW_HOST_ACCESS=1")
        }
        other => other.into(),
    }
}

/// An empty variable counts as unset.
fn read(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn parse<T: FromStr<Err: Display>>(name: &str) -> Result<Option<T>> {
    read(name).map(|text| text.parse().map_err(|error| anyhow!("{name}={text}: {error}"))).transpose()
}

fn switch(name: &str) -> Result<Option<bool>> {
    match read(name).as_deref() {
        None => Ok(None),
        Some("1" | "true") => Ok(Some(true)),
        Some("0" | "false") => Ok(Some(false)),
        Some(other) => bail!("{name}: {other:?} is neither 1 nor 0"),
    }
}
