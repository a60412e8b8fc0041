//! Files of `kind: PowerDriver`, which map the hosts of a cluster to the parameters of a fence agent.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use serde::{Deserialize, de::IgnoredAny};

use crate::{
    credentials::is_secret_name,
    similar::similar,
    time::Span,
    yaml::{self, Metadata, ProblemCollector, SuiteError},
};

/// The default of `bootTimeout`. A physical server can need twelve minutes.
pub const BOOT_TIMEOUT: Span = Span::seconds(900);
/// The port of a controller's API server, unless its `address` has another one.
const API_PORT: u16 = 6443;
/// Parameters that select what an agent does. recoup sets the action itself.
const RESERVED: [&str; 5] = ["action", "option", "plug_separator", "help", "version"];
/// The parameter that selects a host among those of one power switch.
const PLUG: &str = "plug";
/// The former names of parameters, each with the current one. An agent that receives both may use either.
const FORMER_NAMES: [(&str, &str); 4] =
    [("port", PLUG), ("ipaddr", "ip"), ("login", "username"), ("passwd", "password")];
/// The endings of the names of secret parameters, in addition to the usual ones.
const SECRETS: [&str; 3] = ["passwd_priv", "community", "hexadecimal_kg"];
/// The parts of the names of parameters that tune a connection, instead of selecting a host.
const TUNING: [&str; 21] = [
    "timeout", "wait", "delay", "retry", "sleep", "verbose", "debug", "quiet", "ssl", "tls", "sudo", "_path",
    "_script", "_file", "username", "login", "lanplus", "cipher", "auth", "privlvl", "method",
];

/// The value of a parameter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Parameter {
    /// The text as the file has it, for example `010`.
    Text(String),
    /// The name of the environment variable that has the value.
    Variable(String),
}

/// A host that the agent can power off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// The shared parameters, and the host's own.
    pub parameters: BTreeMap<String, Parameter>,
    /// The address of the host's API server, if the host is a controller: a control plane host without a Node object.
    pub controller: Option<SocketAddr>,
}

/// A valid file of `kind: PowerDriver`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PowerDriver {
    /// The name or path of the fence agent, for example `fence_ipmilan`.
    pub agent: String,
    /// The nodes and the controllers, by name.
    pub hosts: BTreeMap<String, Host>,
    /// How long a host may take from power-on until it responds.
    pub boot_timeout: Span,
}

type Entries = BTreeMap<String, Entry>;

#[derive(Deserialize)]
#[serde(untagged)]
enum Entry {
    /// serde would also read a struct from a sequence.
    List(#[expect(dead_code, reason = "only the shape matters")] Vec<IgnoredAny>),
    Variable(FromEnvironment),
    Text(String),
    Other(IgnoredAny),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FromEnvironment {
    env: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PowerDriverFile {
    api_version: String,
    kind: String,
    #[serde(default, rename = "metadata")]
    _metadata: Option<Metadata>,
    agent: String,
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    parameters: Entries,
    nodes: BTreeMap<String, Entries>,
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    controllers: BTreeMap<String, Controller>,
    boot_timeout: Option<Span>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Controller {
    address: String,
    parameters: Entries,
}

/// Whether a name is a DNS subdomain, as the name of a node is. Such a name never looks like a flag.
pub fn is_host_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-.".contains(letter))
}

/// Parses a file. `supported` lists the parameters of its agent, if they are known.
///
/// # Errors
/// The problems of the file, with their locations.
pub fn load(file: &str, text: &str, supported: Option<&[String]>) -> Result<PowerDriver, SuiteError> {
    let document = yaml::only_document(file, text)?;
    document.expect_kind("PowerDriver")?;
    let parsed: PowerDriverFile = document.read_as_written()?;
    let mut reader = Reader { found: ProblemCollector::new(&document), supported };
    reader.found.check_header(&parsed.api_version, &parsed.kind, "PowerDriver");
    reader.found.reject_if(
        parsed.agent.is_empty(),
        "agent",
        "must name a fence agent, such as fence_ipmilan",
    );
    let shared: BTreeMap<String, Parameter> = reader.parameters("parameters", &parsed.parameters);
    let nodes = parsed.nodes.iter().map(|(name, own)| (name, format!("nodes.{name}"), own, None));
    let controllers = parsed.controllers.iter().map(|(name, controller)| {
        (name, format!("controllers.{name}.parameters"), &controller.parameters, Some(&controller.address))
    });
    let mut hosts: BTreeMap<String, Host> = BTreeMap::new();
    let mut selected: BTreeMap<Vec<(String, Parameter)>, &String> = BTreeMap::new();
    for (name, at, own, address) in nodes.chain(controllers) {
        let mut parameters: BTreeMap<String, Parameter> = shared.clone();
        parameters.extend(reader.parameters(&at, own));
        let host = Host { parameters, controller: address.and_then(|address| reader.address(name, address)) };
        reader.found.reject_if(!is_host_name(name), &at, "a name has only letters, digits, `-` and `.`");
        reader.found.reject_if(hosts.contains_key(name), &at, format!("{name} is also listed under `nodes`"));
        if let Some(other) = selected.insert(selection(&host.parameters), name) {
            reader.found.add(
                &at,
                format!("{name} and {other} have the same address and plug, so they select the same host"),
            );
        }
        let lacks_system: bool =
            reader.supports("systems_uri") && !host.parameters.contains_key("systems_uri");
        reader.found.reject_if(
            lacks_system,
            &at,
            "set `systems_uri`, or the agent takes the last system that it finds",
        );
        hosts.insert(name.clone(), host);
    }
    let boot_timeout: Span = parsed.boot_timeout.unwrap_or(BOOT_TIMEOUT);
    let is_sensible: bool = (Span::seconds(10)..=Span::seconds(7200)).contains(&boot_timeout);
    reader.found.reject_if(!is_sensible, "bootTimeout", "must be between 10s and 2h");
    SuiteError::check(reader.found.into_problems())?;
    Ok(PowerDriver { agent: parsed.agent, hosts, boot_timeout })
}

/// Whether a parameter holds a secret.
pub fn is_secret(name: &str) -> bool {
    is_secret_name(name) || SECRETS.iter().any(|ending| name.ends_with(ending))
}

/// The parameters that say which host is meant.
fn selection(parameters: &BTreeMap<String, Parameter>) -> Vec<(String, Parameter)> {
    let selects = |name: &str| !is_secret(name) && !TUNING.iter().any(|part| name.contains(part));
    parameters.clone().into_iter().filter(|(name, _)| selects(name)).collect()
}

struct Reader<'a> {
    found: ProblemCollector<'a>,
    supported: Option<&'a [String]>,
}

impl Reader<'_> {
    fn parameters(&mut self, at: &str, entries: &Entries) -> BTreeMap<String, Parameter> {
        let mut parameters: BTreeMap<String, Parameter> = BTreeMap::new();
        for (written, entry) in entries {
            let at = format!("{at}.{written}");
            // Agents accept both spellings.
            let name: String = written.replace('-', "_");
            self.check_name(&at, &name);
            let current =
                FORMER_NAMES.iter().find(|(former, current)| *former == name && self.supports(current));
            let name: String = current.map_or(name, |(_, current)| (*current).to_owned());
            let value: Parameter = match entry {
                Entry::Variable(FromEnvironment { env }) => Parameter::Variable(env.clone()),
                Entry::Text(text) => {
                    let message = format!("read a secret from the environment: `{written}: {{env: NAME}}`");
                    self.found.reject_if(is_secret(&name), &at, message);
                    if let Some(problem) = check_value(&name, text) {
                        self.found.add(&at, format!("the value {problem}"));
                    }
                    Parameter::Text(text.clone())
                }
                Entry::List(_) | Entry::Other(_) => {
                    self.found.add(&at, "expected a string, a number, true, false or {env: NAME}");
                    continue;
                }
            };
            let message = format!("this is another name of `{name}`, which is set already");
            self.found.reject_if(parameters.insert(name, value).is_some(), &at, message);
        }
        parameters
    }

    fn supports(&self, name: &str) -> bool {
        self.supported.is_some_and(|all| all.iter().any(|known| known == name))
    }

    /// An agent only warns about an unknown parameter, so a misspelled `plug` could select another host.
    fn check_name(&mut self, at: &str, name: &str) {
        if RESERVED.contains(&name) {
            self.found.add(at, "remove this parameter, because recoup selects what the agent does");
        } else if name.is_empty()
            || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_.".contains(letter))
        {
            self.found.add(at, "the name of a parameter has only letters, digits and `_`");
        } else if let Some(supported) = self.supported.filter(|all| all.iter().all(|known| known != name)) {
            let advice: String = match similar(name, supported.iter().map(String::as_str)).first() {
                Some(known) => format!("did you mean `{known}`?"),
                None => "its manual page lists them under STDIN PARAMETERS".to_owned(),
            };
            self.found.add(at, format!("the agent has no such parameter; {advice}"));
        }
    }

    fn address(&mut self, name: &str, text: &str) -> Option<SocketAddr> {
        let without_port = text.parse().map(|ip: IpAddr| SocketAddr::new(ip, API_PORT));
        let address: Option<SocketAddr> = without_port.or_else(|_| text.parse()).ok();
        let message =
            "expected the IP address of the controller's API server, such as 10.0.0.5 or 10.0.0.5:6443";
        self.found.reject_if(address.is_none(), format!("controllers.{name}.address"), message);
        address
    }
}

/// Returns the end of a sentence about the value, if an agent would misread it.
pub fn check_value(name: &str, value: &str) -> Option<&'static str> {
    if value.contains(['\n', '\r', '\0']) {
        Some("has a line break, which would add another parameter")
    } else if value.trim().is_empty() {
        Some("is empty, so the agent would use its default")
    } else if [PLUG, "port"].contains(&name) && value.contains(',') {
        Some("has a comma, which would select several hosts")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(rest: &str) -> Result<PowerDriver, SuiteError> {
        let supported = [
            "ip",
            "ipaddr",
            "plug",
            "port",
            "password",
            "api_key",
            "power_timeout",
            "ssl_insecure",
            "action",
        ]
        .map(String::from);
        let text = format!("apiVersion: recoup/v1\nkind: PowerDriver\nagent: fence_x\n{rest}\n");
        load("p.yaml", &text, Some(&supported))
    }

    #[test]
    fn a_host_has_the_shared_parameters_and_its_own_exactly_as_they_are_written() {
        let driver = file(
            "parameters: {ip: a, ssl-insecure: true, password: {env: P}}\n\
             nodes: {w.example: {plug: 010}, x: {plug: 1e3, ip: b}}\n\
             controllers: {c: {address: 10.0.0.5, parameters: {plug: 'no'}}}",
        )
        .unwrap();
        let text = |host: &str, name: &str| match &driver.hosts[host].parameters[name] {
            Parameter::Text(text) => text.clone(),
            Parameter::Variable(name) => format!("${name}"),
        };
        assert_eq!(
            ["ip", "plug", "ssl_insecure", "password"].map(|name| text("w.example", name)),
            ["a", "010", "true", "$P"]
        );
        assert_eq!([text("x", "plug"), text("x", "ip"), text("c", "plug")], ["1e3", "b", "no"]);
        assert_eq!(driver.hosts["c"].controller, "10.0.0.5:6443".parse().ok());
        assert_eq!(driver.hosts["x"].controller, None);
    }

    #[test]
    fn anchors_and_former_names_do_not_change_which_value_wins() {
        let plain = file("parameters:\nnodes: {a: {ip: own, plug: 1}, b: {ip: own, plug: 2}}").unwrap();
        let short =
            file("parameters: {ipaddr: shared}\nnodes: {a: &a {ip: own, plug: 1}, b: {<<: *a, plug: 2}}")
                .unwrap();
        assert_eq!(plain.hosts, short.hosts);
    }

    #[test]
    fn whatever_could_select_another_host_or_action_is_rejected_at_its_location() {
        for (rest, expected) in [
            ("bootTimeout: 1s\nnodes: {a: {plug: 1}}", "between 10s and 2h"),
            ("nodes: {a: {plug: '1,2'}}", "several hosts"),
            ("nodes: {a: {plug: \"1\\naction=reboot\"}}", "line break"),
            ("nodes: {a: {plug: 1, action: reboot}}", "recoup selects what the agent does"),
            ("nodes: {a: {plugg: 1}}", "did you mean `plug`?"),
            ("nodes: {a: {plug: [1]}}", "expected a string"),
            ("nodes: {a: {plug: 1, password: x}}", "`password: {env: NAME}`"),
            ("nodes: {a: {plug: 1}, b: {plug: '1', password: {env: B}}}", "b and a have the same address"),
            ("nodes: {a: {plug: 1, power_timeout: 60}, b: {plug: 1}}", "the same host"),
            ("nodes: {a: {plug: 1}, b: {port: 1}}", "the same host"),
            ("nodes: {a: {plug: 1, port: 2}}", "another name of `plug`"),
            ("nodes: {a: {plug: ''}}", "is empty"),
            ("nodes: {a: {plug: 1, api_key: x}}", "`api_key: {env: NAME}`"),
            ("nodes: {--all: {plug: 1}}", "only letters"),
            ("controllers: {c: {address: c.example, parameters: {}}}\nnodes: {}", "expected the IP address"),
            (
                "controllers: {a: {address: 10.0.0.1, parameters: {plug: 2}}}\nnodes: {a: {plug: 1}}",
                "also listed",
            ),
        ] {
            let error = file(rest).unwrap_err().to_string();
            assert!(error.contains(expected) && error.contains("p.yaml:4"), "{rest}: {error}");
        }
    }
}
