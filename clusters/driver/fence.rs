//! Powers hosts off and on through one of ClusterLabs' fence agents.
//!
//! An agent reads `name=value` lines from stdin, so no secret is on its command line. See
//! <https://github.com/ClusterLabs/fence-agents/blob/v4.12.1/doc/FenceAgentAPI.md>.

use std::{
    collections::BTreeMap,
    env, fs,
    io::Read as _,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use futures::{StreamExt as _, stream};
use recoup_model::{
    humanize, limits,
    power_driver::{self, Parameter, PowerDriver, check_value},
    secrets,
    similar::similar,
    time::Span,
    yaml::{SuiteError, decode},
};
use tokio::{
    process::Command,
    time::{Instant, sleep},
};

use super::{in_path, ipmitool::Wrapper, is_program};
use crate::{ClusterError, Poll, Progress, subprocess};

/// The time limit of `status` and `metadata`. An agent gives up by itself after 20 s by default.
const QUERY_LIMIT: Duration = Duration::from_secs(30);
/// The time limit of `off`, and of all attempts of `on`.
const SWITCH_LIMIT: Duration = Duration::from_secs(170);
/// The time limit of one attempt of `on`. A host that is still stopping rejects it.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(50);
/// The time within which a power switch carries out a command that it has accepted.
const COMMAND_DELAY: Duration = Duration::from_secs(5);
/// The number of agents that run at the same time.
const CONCURRENCY: usize = 8;
/// The time between two progress messages.
const REPORT: Duration = Duration::from_secs(10);
/// The agents whose `off` is a cloud's request to stop a host.
const CLOUD_AGENTS: [&str; 3] = ["fence_aws", "fence_gce", "fence_openstack"];
/// The exit code of `status` for a host that is off.
const OFF: i32 = 2;

/// A problem of a file of `kind: PowerDriver`, or of its agent.
#[derive(Debug, thiserror::Error)]
pub enum FenceError {
    /// The file is invalid.
    #[error("{0}")]
    Invalid(#[from] SuiteError),
    /// The file cannot be read, or a temporary file cannot be written.
    #[error("{0}: {1}")]
    File(String, #[source] std::io::Error),
    /// The agent is not installed.
    #[error(
        "{file}: the agent {agent} was not found; install it, for example with `apt install fence-agents`"
    )]
    NoAgent {
        /// The driver file.
        file: String,
        /// The agent's name.
        agent: String,
    },
    /// The agent lacks an action.
    #[error(
        "{agent} does not support the action `{action}`; recoup needs an agent with `off`, `on` and `status`"
    )]
    Unsupported {
        /// The agent's name.
        agent: String,
        /// The missing action.
        action: &'static str,
    },
    /// An environment variable has no usable value.
    #[error("{file} reads `{parameter}` from the environment variable {variable}, which {problem}")]
    Variable {
        /// The driver file.
        file: String,
        /// The parameter.
        parameter: String,
        /// The variable's name.
        variable: String,
        /// The end of the sentence.
        problem: &'static str,
    },
    /// The agent failed or timed out.
    #[error("{agent} could not {operation}: {output}")]
    Agent {
        /// The agent's name.
        agent: String,
        /// For example `power cp1 off`.
        operation: String,
        /// The agent's last output, without secrets.
        output: String,
    },
    /// The hosts of the file do not match the nodes of the cluster.
    #[error("{file} does not match the cluster, so recoup powered nothing off:\n  {}", problems.join("\n  "))]
    Mapping {
        /// The driver file.
        file: String,
        /// A sentence for each problem.
        problems: Vec<String>,
    },
}

/// A driver file whose agent is installed, and supports the file's parameters.
#[derive(Debug)]
pub struct FenceDriver {
    file: String,
    agent: PathBuf,
    spec: PowerDriver,
    /// Whether the agent runs ipmitool.
    uses_ipmitool: bool,
}

/// Whether a driver is a YAML file instead of an executable, whatever its name.
pub(super) fn is_driver_file(path: &Path) -> bool {
    let has_extension: bool =
        path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
    match read(&path.to_string_lossy()) {
        Ok(text) => !text.starts_with("#!") && (has_extension || text.contains("PowerDriver")),
        Err(_) => has_extension,
    }
}

fn read(file: &str) -> Result<String, FenceError> {
    let mut bytes: Vec<u8> = Vec::new();
    fs::File::open(file)
        .and_then(|opened| opened.take(limits::FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| FenceError::File(file.to_owned(), error))?;
    Ok(decode(file, &bytes)?)
}

impl FenceDriver {
    /// Reads a file, and checks it against the metadata of its agent and against the environment.
    pub(super) async fn open(file: &str) -> Result<FenceDriver, FenceError> {
        let text: String = read(file)?;
        let spec: PowerDriver = power_driver::load(file, &text, None)?;
        let agent: PathBuf = find_agent(Path::new(file), &spec.agent)
            .ok_or_else(|| FenceError::NoAgent { file: file.to_owned(), agent: spec.agent.clone() })?;
        let mut driver = FenceDriver { file: file.to_owned(), agent, spec, uses_ipmitool: false };
        let (_, metadata) =
            driver.call("metadata", BTreeMap::new(), "list its parameters", &[0], QUERY_LIMIT).await?;
        let actions: Vec<String> = names_in(&metadata, "action");
        if let Some(action) =
            ["off", "on", "status"].into_iter().find(|action| !actions.iter().any(|known| known == action))
        {
            return Err(FenceError::Unsupported { agent: driver.spec.agent, action });
        }
        let supported: Vec<String> = names_in(&metadata, "parameter");
        driver.spec = power_driver::load(file, &text, Some(&supported))?;
        driver.uses_ipmitool = supported.iter().any(|name| name == "ipmitool_path");
        driver.spec.hosts.keys().try_for_each(|host| driver.parameters(host).map(drop))?;
        Ok(driver)
    }

    /// The control plane hosts without a Node object, each with the address of its API server.
    pub fn controllers(&self) -> impl Iterator<Item = (&String, SocketAddr)> {
        self.spec.hosts.iter().filter_map(|(name, host)| Some((name, host.controller?)))
    }

    /// See [`PowerDriver::boot_timeout`].
    pub fn boot_timeout(&self) -> Span {
        self.spec.boot_timeout
    }

    /// A warning if the agent asks a cloud to stop a host, instead of cutting its power.
    pub fn warning(&self) -> Option<String> {
        let agent: &str = CLOUD_AGENTS.into_iter().find(|name| self.spec.agent.ends_with(name))?;
        Some(format!("{agent} may shut a host down cleanly, which is a weaker test than a power cut"))
    }

    /// Checks that the file has a host for each of the `nodes`, and that all of these hosts and the controllers are
    /// on. `is_unused` says whether a name belongs to another node of the cluster.
    pub async fn check_mapping(
        &self,
        nodes: &[&str],
        is_unused: impl Fn(&str) -> bool,
        progress: Progress<'_>,
    ) -> Result<(), FenceError> {
        let mut problems: Vec<String> = Vec::new();
        let missing: Vec<&str> =
            nodes.iter().copied().filter(|node| !self.spec.hosts.contains_key(*node)).collect();
        if !missing.is_empty() {
            problems.push(format!("`nodes` has no entry for {}", humanize::list(&missing)));
        }
        let mut used: Vec<String> = Vec::new();
        for (name, host) in &self.spec.hosts {
            match (host.controller, nodes.contains(&name.as_str())) {
                (Some(_), true) => problems.push(format!("{name} has a Node object, so list it under `nodes`")),
                (None, false) if is_unused(name) => {}
                (None, false) => problems.push(match missing.iter().copied().find(|node| node.split('.').next() == name.split('.').next()).or_else(|| similar(name, missing.iter().copied()).first().copied()) {
                    Some(node) => format!("the cluster has no node {name}; did you mean {node}?"),
                    None => format!(
                        "the cluster has no node {name}; if it is a control plane host without a Node object, list it \
                         under `controllers`"
                    ),
                }),
                _ => used.push(name.clone()),
            }
        }
        if problems.is_empty() {
            let queries: Vec<_> = used.iter().map(|host| self.is_on(host)).collect();
            let mut states = stream::iter(queries).buffered(CONCURRENCY);
            let mut reported: Instant = Instant::now();
            for (number, host) in used.iter().enumerate() {
                if reported.elapsed() >= REPORT {
                    reported = Instant::now();
                    progress(format!("checked the power of {number} of {} hosts", used.len()));
                }
                // The first error ends the check, because repeated logins with a wrong password can lock an account.
                if states.next().await.transpose()? == Some(false) {
                    problems.push(format!("the host of {host} is off; check its parameters, or power it on"));
                }
            }
        }
        if problems.is_empty() {
            Ok(())
        } else {
            Err(FenceError::Mapping { file: self.file.clone(), problems })
        }
    }

    /// Whether a host has power.
    pub async fn is_on(&self, host: &str) -> Result<bool, FenceError> {
        let operation =
            format!("read the power state of {host} (check its address and credentials in {})", self.file);
        let (code, _) =
            self.call("status", self.parameters(host)?, &operation, &[0, OFF], QUERY_LIMIT).await?;
        Ok(code != OFF)
    }

    /// Powers a host off.
    pub async fn power_off(&self, host: &str) -> Result<(), FenceError> {
        self.call("off", self.parameters(host)?, &format!("power {host} off"), &[0], SWITCH_LIMIT)
            .await
            .map(drop)
    }

    /// Powers a host on. Returns whether it was off.
    pub async fn power_on(&self, host: &str) -> Result<bool, FenceError> {
        let parameters: BTreeMap<String, String> = self.parameters(host)?;
        let was_on: Option<bool> = self.is_on(host).await.ok();
        if was_on == Some(true) {
            // An agent that was killed may have sent `off` just before.
            sleep(COMMAND_DELAY).await;
        }
        let operation = format!("power {host} on");
        let once = || self.call("on", parameters.clone(), &operation, &[0], ATTEMPT_LIMIT);
        Poll::new(COMMAND_DELAY, SWITCH_LIMIT - ATTEMPT_LIMIT).retry(once, |_| false).await?;
        Ok(was_on != Some(true))
    }

    /// The parameters of a host, with the values from the environment.
    fn parameters(&self, host: &str) -> Result<BTreeMap<String, String>, FenceError> {
        let host = self.spec.hosts.get(host).ok_or_else(|| FenceError::Mapping {
            file: self.file.clone(),
            problems: vec![format!("it has no entry for {host}")],
        })?;
        let resolve = |(name, parameter): (&String, &Parameter)| match parameter {
            Parameter::Text(text) => Ok((name.clone(), text.clone())),
            Parameter::Variable(variable) => {
                let value: String = env::var(variable).unwrap_or_default();
                if power_driver::is_secret(name) {
                    secrets::register(&value);
                }
                match if value.is_empty() { Some("is not set") } else { check_value(name, &value) } {
                    None => Ok((name.clone(), value)),
                    Some(problem) => Err(FenceError::Variable {
                        file: self.file.clone(),
                        parameter: name.clone(),
                        variable: variable.clone(),
                        problem,
                    }),
                }
            }
        };
        host.parameters.iter().map(resolve).collect()
    }

    /// Runs the agent, and returns its exit code and its stdout. Any code other than the `expected` ones is an error.
    async fn call(
        &self,
        action: &str,
        mut parameters: BTreeMap<String, String>,
        operation: &str,
        expected: &[i32],
        limit: Duration,
    ) -> Result<(i32, String), FenceError> {
        let mut command = Command::new(&self.agent);
        // Python's deprecation warnings would hide the cause of an error.
        command.env("PYTHONWARNINGS", "ignore");
        let _wrapper: Option<Wrapper> = match self.uses_ipmitool {
            true => Wrapper::install(&mut parameters, &mut command)
                .map_err(|error| FenceError::File("a temporary wrapper for ipmitool".to_owned(), error))?,
            false => None,
        };
        let lines = parameters.iter().map(|(name, value)| format!("{name}={}\n", quote(value)));
        // The default action is `reboot`, and the last value of a parameter counts.
        let input: String = lines.chain([format!("action={action}\n")]).collect();
        let failed = |output: String| FenceError::Agent {
            agent: self.spec.agent.clone(),
            operation: operation.to_owned(),
            output: self.without_secrets(output),
        };
        let ended = match subprocess::run_with_input(command, &self.spec.agent, limit, input.as_bytes()).await
        {
            Ok(ended) => ended,
            // The error lists the command lines of the agent's children, which may have a part of a secret.
            Err(ClusterError::TimedOut { .. }) => {
                return Err(failed(format!(
                    "it did not exit within {}, and was killed",
                    humanize::duration(limit)
                )));
            }
            Err(error) => return Err(failed(error.to_string())),
        };
        match ended.status.code().filter(|code| expected.contains(code)) {
            Some(code) => Ok((code, String::from_utf8_lossy(&ended.stdout).into_owned())),
            None => {
                let lines: Vec<&str> =
                    ended.lines.iter().map(String::as_str).filter(|line| !line.is_empty()).collect();
                let last: String = lines[lines.len().saturating_sub(3)..].join("; ");
                Err(failed(format!("{last} ({})", ended.status).trim_start().to_owned()))
            }
        }
    }

    fn without_secrets(&self, text: String) -> String {
        let parameters = self.spec.hosts.values().flat_map(|host| host.parameters.values());
        let mut secrets: Vec<String> = parameters
            .filter_map(|parameter| match parameter {
                Parameter::Variable(name) => env::var(name).ok().filter(|value| !value.is_empty()),
                Parameter::Text(_) => None,
            })
            .collect();
        // One secret may contain another.
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        secrets.iter().fold(text, |text, secret| text.replace(secret, "***"))
    }
}

/// Distributions install the agents in /usr/sbin, which is often missing from a user's PATH.
fn find_agent(file: &Path, agent: &str) -> Option<PathBuf> {
    let folder: &Path = if agent.contains('/') { file.parent()? } else { Path::new("/usr/sbin") };
    in_path(Path::new(agent)).or_else(|| Some(folder.join(agent)).filter(|path| is_program(path)))
}

/// An agent removes the white space around a line, and one pair of quotes around a value.
fn quote(value: &str) -> String {
    if value.trim() != value || value.starts_with('"') { format!("\"{value}\"") } else { value.to_owned() }
}

/// The names of the elements `<tag name="…">` in an agent's metadata.
fn names_in(metadata: &str, tag: &str) -> Vec<String> {
    let start = format!("<{tag} name=\"");
    let names = metadata.split(&start).skip(1).filter_map(|rest| rest.split('"').next());
    names.map(|name| name.replace('-', "_")).collect()
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::subprocess::write_program;

    /// An agent whose host `PLUG` is off while the file `PLUG.off` exists. It logs its arguments and its input.
    const AGENT: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
input=$(cat)
echo "[$*]" $input >>log
plug=$(echo "$input" | sed -n 's/^plug=//p')
case "$plug ${input##*action=}" in
    " metadata") for a in on off status; do echo "<action name=\"$a\"/>"; done
        for p in plug password; do echo "<parameter name=\"$p\">"; done ;;
    denied*) echo "login failed with" $input >&2; exit 1 ;;
    *status) [ ! -e "$plug.off" ] || exit 2 ;;
    *off) touch "$plug.off" ;;
    *on) rm -f "$plug.off" ;;
esac
"#;

    /// Cargo sets the variable for every test.
    const SECRET: &str = env!("CARGO_PKG_NAME");

    async fn open(variable: &str, hosts: &str) -> (Result<FenceDriver, FenceError>, TempDir) {
        let dir = tempfile::tempdir().unwrap();
        write_program(&dir.path().join("agent"), AGENT);
        let file = dir.path().join("power.yaml");
        let text = format!(
            "apiVersion: recoup/v1\nkind: PowerDriver\nagent: ./agent\nparameters: {{password: {{env: {variable}}}}}\n{hosts}"
        );
        fs::write(&file, text).unwrap();
        assert!(is_driver_file(&file) && !is_driver_file(&dir.path().join("agent")));
        (FenceDriver::open(file.to_str().unwrap()).await, dir)
    }

    #[tokio::test]
    async fn a_host_is_switched_through_stdin_with_the_action_last() {
        let (driver, dir) = open("CARGO_PKG_NAME", "nodes: {a: {plug: 1}, b: {plug: 2}}").await;
        let driver = driver.unwrap();
        driver.power_off("a").await.unwrap();
        assert_eq!((driver.is_on("a").await.unwrap(), driver.is_on("b").await.unwrap()), (false, true));
        assert!(driver.power_on("a").await.unwrap() && driver.is_on("a").await.unwrap());
        let log = fs::read_to_string(dir.path().join("log")).unwrap();
        assert_eq!(log.lines().nth(1).unwrap(), format!("[] password={SECRET} plug=1 action=off"));
        assert!(driver.power_off("c").await.unwrap_err().to_string().contains("no entry for c"));
    }

    #[tokio::test]
    async fn every_node_needs_its_own_host_that_is_on() {
        let (driver, dir) = open("CARGO_PKG_NAME", "nodes: {worker: {plug: 1}, windows: {plug: 2}}").await;
        let driver = &driver.unwrap();
        let check = |nodes: &'static [&str]| async move {
            driver
                .check_mapping(nodes, |name| name == "windows", &drop)
                .await
                .map_err(|error| error.to_string())
        };
        assert_eq!(check(&["worker"]).await, Ok(()));
        let renamed = check(&["worker1"]).await.unwrap_err();
        assert!(
            renamed.contains("no entry for worker1") && renamed.contains("did you mean worker1?"),
            "{renamed}"
        );
        fs::write(dir.path().join("1.off"), "").unwrap();
        assert!(check(&["worker"]).await.unwrap_err().contains("the host of worker is off"));
    }

    #[tokio::test]
    async fn an_error_names_the_cause_but_no_secret() {
        let (driver, _dir) = open("CARGO_PKG_NAME", "nodes: {a: {plug: denied}}").await;
        let error = driver.unwrap().check_mapping(&["a"], |_| false, &drop).await.unwrap_err().to_string();
        assert!(error.contains("login failed with password=***") && !error.contains(SECRET), "{error}");
        let unset = open("RECOUP_TEST_UNSET", "nodes: {a: {plug: 1}}").await.0.unwrap_err().to_string();
        assert!(unset.ends_with("variable RECOUP_TEST_UNSET, which is not set"), "{unset}");
        let unknown = open("CARGO_PKG_NAME", "nodes: {a: {plog: 1}}").await.0.unwrap_err().to_string();
        assert!(unknown.contains("did you mean `plug`?"), "{unknown}");
    }

    #[test]
    fn a_value_survives_the_parser_of_an_agent() {
        assert_eq!(["a b", "a ", "\"a\""].map(quote), ["a b", "\"a \"", "\"\"a\"\""]);
    }
}
