//! Names the components behind a failure, each with the log line that most likely explains it.

use recoup_clusters::application::Component;
use recoup_model::{
    cluster::{
        function::ClusterFunction,
        topology::{Node, NodeRole, pod_role},
    },
    humanize,
    result::{ExperimentResult, FailingComponent, ReasonKind},
    time::Offset,
};

/// The maximum length of a quoted log line.
const WIDTH: usize = 260;

/// The components that run on every node, and on which all of its pods depend.
const NODE_COMPONENTS: [&str; 2] = ["kube-proxy", "kubelet"];

/// A component that provides a failed function, and the period in which the function failed.
pub(super) struct FunctionOwner {
    pub component: Component,
    from: Offset,
    to: Offset,
}

/// The components that provide the failed functions.
pub(super) fn owners(result: &ExperimentResult, nodes: &[Node]) -> Vec<FunctionOwner> {
    let Some(fault) = result.faults.first() else { return Vec::new() };
    let undo = fault.to.unwrap_or(fault.from);
    let mut found = Vec::new();
    for (kind, from, to) in
        [(ReasonKind::Available, fault.from, undo), (ReasonKind::Recovers, undo, result.ended)]
    {
        let mut failed = result.failed_functions(kind);
        // Without the API, every component logs errors.
        if failed.contains(&ClusterFunction::Api) {
            failed = vec![ClusterFunction::Api];
        }
        // Healthy components also log errors while they fail over, so ignore the first half.
        let from = from.plus(to.since(from) / 2);
        // Any component that does not start properly on a rebooted node can break any function there.
        if kind == ReasonKind::Recovers && !failed.is_empty() && !failed.contains(&ClusterFunction::Api) {
            let targets = result.faults.iter().flat_map(|fault| &fault.targets);
            let components = targets.flat_map(|node| {
                NODE_COMPONENTS.map(|name| Component { name: name.to_owned(), node: node.clone() })
            });
            found.extend(components.map(|component| FunctionOwner { component, from, to }));
        }
        for function in failed {
            let Some(component) = function.properties().component else { continue };
            let provides = |node: &&Node| match function {
                ClusterFunction::Rejoin => fault.targets.contains(&node.name),
                _ if kind == ReasonKind::Available && fault.targets.contains(&node.name) => false,
                _ if ["kube-apiserver", "kube-controller-manager", "kube-scheduler"].contains(&component) => {
                    node.role == NodeRole::ControlPlane
                }
                ClusterFunction::Heartbeats | ClusterFunction::Dns | ClusterFunction::NewNames => true,
                _ => node.role == pod_role(nodes),
            };
            // A node's kubelet and kube-proxy serve only that node, whereas any DNS pod serves all nodes.
            let is_affected = |node: &&Node| {
                let name = format!("health/{}/{}", function.key(), node.name);
                matches!(function, ClusterFunction::Dns | ClusterFunction::NewNames)
                    || result.streams.iter().find(|stream| stream.name == name).is_none_or(|stream| {
                        stream.outages.iter().any(|outage| outage.to.is_none_or(|end| end > from))
                    })
            };
            found.extend(nodes.iter().filter(provides).filter(is_affected).map(|node| FunctionOwner {
                component: Component { name: component.to_owned(), node: node.name.clone() },
                from,
                to,
            }));
        }
    }
    found
}

/// Describes the components that are `down`, and the owners that kept logging errors. `lines` returns the
/// log of a component.
pub(super) fn describe(
    down: &[(Component, String)],
    owners: &[FunctionOwner],
    lines: impl Fn(&Component) -> Vec<(Offset, String)>,
) -> Vec<FailingComponent> {
    let mut all: Vec<FailingComponent> = Vec::new();
    let mut add = |Component { name, node }: &Component, state: &str, log: Option<&String>| match all
        .iter_mut()
        .find(|known| known.name == *name && known.state == state)
    {
        Some(known) if known.nodes.contains(node) => {}
        Some(known) => known.nodes.push(node.clone()),
        None => all.push(FailingComponent {
            name: name.clone(),
            nodes: vec![node.clone()],
            state: state.to_owned(),
            log: log.map(|line| shorten(line)),
        }),
    };
    for (component, state) in down {
        let log = lines(component);
        add(component, state, log.iter().map(|(_, line)| line).max_by_key(|line| severity(line)));
    }
    // A component that is down explains the errors on its node, unless it never started and so has no log.
    let is_explained = |owner: &Component| {
        down.iter().any(|(other, _)| other == owner || (other.node == owner.node && !lines(other).is_empty()))
    };
    for FunctionOwner { component, from, to } in owners.iter().filter(|owner| !is_explained(&owner.component))
    {
        let log = lines(component);
        let errors =
            log.iter().filter(|(at, line)| (from..=to).contains(&at) && severity(line) >= Severity::Blocked);
        if let [_, .., (_, last)] = errors.collect::<Vec<_>>()[..] {
            add(component, "kept logging errors", Some(last));
        }
    }
    all
}

/// How well a log line explains a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Other,
    /// An error, which healthy components log too.
    Error,
    /// A server is unreachable or rejects the component, or the kubelet cannot create a pod's sandbox.
    Blocked,
    /// systemd stopped the unit.
    Stopped,
    /// The reason for an exit.
    Fatal,
}

fn severity(line: &str) -> Severity {
    const FATAL: [&str; 4] =
        [r#""level":"fatal""#, r#""level":"panic""#, "\"command failed\"", "level=fatal"];
    const BLOCKED: [&str; 10] = [
        "dial tcp",
        "deadline exceeded",
        "Timeout exceeded",
        "connection lost",
        "x509:",
        "tls:",
        "Unauthorized",
        "is forbidden",
        "failed calling webhook",
        "sandbox",
    ];
    // A healthy kubelet asks for pods that were just deleted, and a healthy API server cancels connections to etcd.
    // recoup itself asks for the logs of pods on a node that is off.
    const ROUTINE: [&str; 3] = ["no relationship found", "operation was canceled", "/containerLogs/"];
    let has_level = |level: char| line.strip_prefix(level).is_some_and(|rest| rest.starts_with(['0', '1']));
    if has_level('F')
        || ["panic:", "Error:", "containerd:"].iter().any(|start| line.starts_with(start))
        || FATAL.iter().any(|part| line.contains(part))
    {
        Severity::Fatal
    } else if line.starts_with("Stopped ") {
        Severity::Stopped
    } else if ROUTINE.iter().any(|part| line.contains(part)) {
        Severity::Error
    } else if BLOCKED.iter().any(|part| line.contains(part)) {
        Severity::Blocked
    } else if has_level('E') || line.contains("ERROR") || line.contains(r#""level":"error""#) {
        Severity::Error
    } else {
        Severity::Other
    }
}

/// Removes the header of a klog or JSON line. Cuts the middle of a long line, because Go errors end with their
/// cause.
fn shorten(line: &str) -> String {
    let message = match serde_json::from_str::<serde_json::Value>(line) {
        Ok(entry) if entry["msg"].is_string() => {
            ["msg", "error"].iter().filter_map(|key| entry[key].as_str()).collect::<Vec<_>>().join(": ")
        }
        _ => line
            .split_once(".go:")
            .and_then(|(_, rest)| rest.split_once("] "))
            .map_or(line, |(_, message)| message)
            .to_owned(),
    };
    let message = message.split(" logger=").next().unwrap_or_default().replace("\\\"", "\"");
    if message.len() <= WIDTH {
        return message;
    }
    let end = &message[message.floor_char_boundary(message.len() - WIDTH / 2)..];
    humanize::cut(message.clone(), WIDTH / 2) + end
}

#[cfg(test)]
mod tests {
    use recoup_model::result::{AssertionResult, Verdict};
    use serde_json::json;

    use super::*;

    fn component(name: &str) -> Component {
        Component { name: name.into(), node: "n1".into() }
    }

    fn log(lines: &[&str]) -> Vec<(Offset, String)> {
        (0..).zip(lines).map(|(at, line)| (Offset(at), (*line).to_owned())).collect()
    }

    #[test]
    fn the_components_of_a_rebooted_node_may_explain_any_function_that_does_not_recover() {
        let suspected = |name: &str| {
            let fault = json!({"step": 1, "key": "stopNode", "description": "", "targets": ["n1"], "from": 0, "evidence": []});
            let result = {
                let mut built = ExperimentResult::default();
                built.faults = vec![serde_json::from_value(fault).unwrap()];
                built.assertions = vec![AssertionResult::new(
                    recoup_model::upgrade::topic(name),
                    Verdict::Fail,
                    String::new(),
                    None,
                )];
                built
            };
            Vec::from_iter(owners(&result, &[]).into_iter().map(|owner| owner.component))
        };
        assert_eq!(suspected("recovers dns"), [component("kube-proxy"), component("kubelet")]);
        assert_eq!(suspected("available dns"), []);
        assert_eq!(suspected("recovers api"), []);
    }

    #[test]
    fn a_component_that_is_down_is_quoted_with_the_reason_for_its_exit() {
        let lines =
            log(&[r#"{"level":"fatal","msg":"discovery failed","error":"no data"}"#, "E0101 later noise"]);
        let found = describe(&[(component("etcd"), "is not running".into())], &[], |_| lines.clone());
        assert_eq!(found[0].to_string(), "etcd on n1 is not running; log: discovery failed: no data");
    }

    #[test]
    fn a_running_component_is_named_only_if_it_was_blocked_while_the_function_failed() {
        let lines = log(&[
            "E0101 a.go:1] dial tcp: first",
            "E0101 a.go:1] dial tcp: second",
            "E0101 noise",
            "E0101 pod is forbidden: no relationship found",
        ]);
        let since = |from| {
            describe(
                &[],
                &[FunctionOwner { component: component("kube-proxy"), from: Offset(from), to: Offset(9) }],
                |_| lines.clone(),
            )
        };
        assert_eq!(since(0)[0].log.as_deref(), Some("dial tcp: second"));
        assert_eq!(since(2), []);
    }
}
