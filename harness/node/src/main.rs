//! The node agent: a static binary that performs all of recoup's operations on a node.
//!
//! | command | purpose |
//! | --- | --- |
//! | `act JSON` | performs an action |
//! | `capabilities`, `settings`, `audit JSON` | inspect the node |
//! | `lock HOLDER` | holds the node's lock |
//! | `undo ID TOKEN MILLIS` | performs a pending undo at its deadline |
//! | `delay JSON` | delays packets if netem is unavailable |
//! | `try METHOD` | tests a method of delaying packets |
//! | `exec` | runs commands in pods, one per line of stdin |
//! | `relay JSON` | redirects API clients' connections to recoup's proxy |
//! | `serve`, `canary OPTIONS` | run in echo pods and canaries |
//! | `prober` | runs in the sender pods |
//! | `agent` | serves the agent over HTTP from a privileged pod |
//! | `enter COMMAND` | runs a command in the node's namespaces |
//! | `ingress MODE` | runs a minimal ingress controller in a proxy's image |
//! | `install PATH` | copies this binary, for example into the ingress controller's pod |
//!
//! Responses are written to stdout as JSON. On failure, the agent writes a message to stderr and exits with
//! 1.

mod cgroup;
mod delay;
mod disks;
mod error;
mod etcd;
mod exec;
mod ingress;
mod node;
mod ops;
mod packet_filter;
mod process;
mod relay;
mod sockets;
mod sys;
mod workload;

use std::{env, io, process::ExitCode};

use recoup_node::Response;
use serde::de::DeserializeOwned;

use error::{Error, Result, with_operation};
use node::{Node, to_json};

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let node = Node::this();
    let result = run(&node, &arguments);
    // These commands must not remove the binary, because another agent process still needs it.
    let services = [
        "delay", "hold", "relay", "try", "exec", "serve", "prober", "agent", "enter", "ingress", "install",
        "canary", "client", "check", "alive",
    ];
    if !arguments.first().is_some_and(|command| services.contains(command)) {
        node.clean_up();
    }
    match result {
        Ok(response) => {
            println!("{response}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{}", error.full_message());
            ExitCode::FAILURE
        }
    }
}

/// Runs a command, and returns the text for stdout.
fn run(node: &Node, arguments: &[&str]) -> Result<String> {
    match arguments {
        ["act", action] => {
            let action = parse(action)?;
            let began = node.uptime();
            let report = ops::act(node, &action)?;
            return to_json(&Response { began, ended: node.uptime(), report });
        }
        ["capabilities"] => return to_json(&ops::capabilities::find(node)),
        ["settings"] => return to_json(&ops::settings::read(node)),
        ["audit", query] => return to_json(&ops::audit::read(node, &parse(query)?)?),
        ["lock", holder] => ops::lock::hold(node, holder, &mut io::stdin(), io::stdout())?,
        ["undo", id, token, millis] => ops::deadline::execute(node, id, token, millis)?,
        ["try", method] => ops::slow_network::test_method(node, method)?,
        ["delay", settings] => delay::run(parse(settings)?).map_err(with_operation("delay packets"))?,
        ["relay", settings] => relay::run(node, parse(settings)?)?,
        ["exec"] => exec::serve(node)?,
        ["serve"] => workload::serve_workload()?,
        ["canary", options @ ..] => workload::canary::run(options)?,
        ["prober"] => workload::serve_sender_pod()?,
        ["client"] => workload::client::serve()?,
        ["check"] => workload::client::check_once()?,
        // The command with which recoup tests `exec`.
        ["alive"] => {}
        ["agent"] => workload::serve_agent()?,
        ["enter", program, arguments @ ..] => workload::enter(program, arguments)?,
        ["install", path] => workload::install(path.as_ref())?,
        ["ingress", mode] => ingress::serve(mode)?,
        _ => return Err(Error::Usage),
    }
    Ok(String::new())
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).map_err(|source| Error::Parse { text: text.to_owned(), source })
}
