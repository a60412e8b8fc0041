//! The environment variables that take the place of the command's options in tests.

use std::{
    env,
    fmt::Display,
    num::NonZeroU32,
    path::{self, PathBuf},
    str::FromStr,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use anyhow::{Result, anyhow, bail, ensure};
use recoup_clusters::{
    existing::{ExistingProvider, KubeconfigOptions},
    select::ClusterOption,
};
use recoup_engine::{Settings, TRIES};

use super::reaper;

/// What applies where no variable says otherwise.
#[derive(Clone, Debug)]
pub struct Defaults {
    /// The directory of all runs.
    pub runs: PathBuf,
    /// The experiments are recoup's own. Then the quick set runs by default, an experiment may be skipped, the
    /// simulation stands in for a missing cluster, and a new cluster is deleted at the end.
    pub built_in: bool,
}

impl Defaults {
    /// For the tests of a user's crate, which cargo runs in its directory.
    pub(super) fn of_users() -> Defaults {
        Defaults { runs: "recoup-runs".into(), built_in: false }
    }
}

/// The options of a run.
pub struct Environment {
    pub settings: Settings,
    pub cluster: ClusterOption,
    /// The cluster of RECOUP_DISRUPT.
    pub existing: Option<Existing>,
    /// RECOUP_BUSY=ignore: the test does not fail if every try was inconclusive because the machine was busy.
    pub ignore_busy: bool,
}

/// A cluster that is known by its kubeconfig.
pub struct Existing {
    image: Option<String>,
    node_agent: bool,
}

impl Existing {
    pub fn provider(&self) -> ExistingProvider {
        ExistingProvider::new(kubeconfig(), self.image.clone(), self.node_agent)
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

/// Whether suites may run `helm` and `kubectl`.
pub fn allows_programs() -> Result<bool> {
    Ok(switch("RECOUP_ALLOW_PROGRAMS")? == Some(true))
}

/// Whether the kind configurations that suites name may reach into this machine.
pub fn allows_host_access() -> Result<bool> {
    Ok(switch("RECOUP_ALLOW_HOST_ACCESS")? == Some(true))
}

/// Whether this process runs one test of many.
pub fn is_nextest() -> bool {
    read("NEXTEST_RUN_ID").is_some()
}

impl Environment {
    /// # Errors
    /// If a variable has an invalid value, or contradicts another.
    pub fn read(defaults: &Defaults) -> Result<Environment> {
        let cluster = match parse("RECOUP_CLUSTER")?.unwrap_or_default() {
            // A simulation knows nothing of the user's application.
            ClusterOption::Auto if !defaults.built_in => ClusterOption::Kind,
            given => given,
        };
        let names = ["RECOUP_DISRUPT", "RECOUP_ADOPT"];
        let [disrupt, adopt] = names.map(read);
        ensure!(
            disrupt.is_none() || adopt.is_none(),
            "{} name two clusters: set only one",
            names.join(" and ")
        );
        ensure!(
            disrupt.is_none() || cluster != ClusterOption::Sim,
            "RECOUP_DISRUPT breaks a real cluster, and RECOUP_CLUSTER=sim asks for the simulation: set only one"
        );
        let (image, node_agent) = (read("RECOUP_WORKLOAD_IMAGE"), switch("RECOUP_NODE_AGENT")? == Some(true));
        ensure!(
            image.is_some() || !node_agent,
            "RECOUP_NODE_AGENT needs the image of the agents: set RECOUP_WORKLOAD_IMAGE"
        );
        let existing = disrupt.is_some().then_some(Existing { image, node_agent });
        let adopt = disrupt.or(adopt);
        let keep_failed = switch("RECOUP_KEEP_FAILED")? == Some(true);
        let keep = switch("RECOUP_KEEP")?.unwrap_or(!defaults.built_in) || adopt.is_some();
        let new_seed =
            || SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs() % 1_000_000);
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
            tries: match parse::<u32>("RECOUP_RETRIES")? {
                Some(retries) => retries.saturating_add(1),
                // The former variable counts the first try too.
                None => parse("RECOUP_TRIES")?.map_or(TRIES, NonZeroU32::get),
            },
            reaper: Some(Arc::new(reaper::this_program)),
            ..Settings::default()
        };
        let ignore_busy = match read("RECOUP_BUSY").as_deref() {
            None | Some("fail") => false,
            Some("ignore") => true,
            Some(other) => bail!("RECOUP_BUSY: {other:?} is neither fail nor ignore"),
        };
        Ok(Environment { settings, cluster, existing, ignore_busy })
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
