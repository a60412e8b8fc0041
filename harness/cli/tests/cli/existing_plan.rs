//! What `recoup plan` says will run on existing clusters of several shapes. A run uses the same decision.

use serde_json::{Value, json};

use crate::{api_server, run_recoup, write_script};

const MANAGED: &[&str] = &["worker", "worker", "worker"];
const SERVERS: &[&str] = &["control-plane", "control-plane", "control-plane"];

/// An agent whose hosts are all on.
const AGENT: &str =
    r#"for name in on off status; do echo "<action name=\"$name\"/>"; done; echo '<parameter name="plug">'"#;

/// The JSON of the experiment `id`, on a cluster with one node for each role.
fn planned(roles: &[&str], args: &str, id: &str) -> Value {
    planned_without_image(roles, &format!("--workload-image i {args}"), id)
}

fn planned_without_image(roles: &[&str], args: &str, id: &str) -> Value {
    all_planned(roles, args).into_iter().find(|plan| plan["id"] == id).unwrap()
}

/// The JSON of all selected experiments. A role may be followed by `down` or by the node's operating system.
pub fn all_planned(roles: &[&str], args: &str) -> Vec<Value> {
    let nodes = (0..).zip(roles).map(|(number, role)| {
        let (role, state) = role.split_once(' ').unwrap_or((role, ""));
        let labels = json!({format!("node-role.kubernetes.io/{role}"): "", "topology.kubernetes.io/zone": format!("eu-{}", number % 3)});
        let status = json!({
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "conditions": [{"type": "Ready", "status": if state == "down" { "Unknown" } else { "True" }}],
            "images": [{"names": ["pause:3.10"]}],
            "nodeInfo": {"osImage": state, "kubeletVersion": "v1.34.3"},
        });
        json!({"metadata": {"name": format!("n{number}"), "labels": labels}, "status": status})
    });
    let nodes: &str = json!({"items": Vec::from_iter(nodes)}).to_string().leak();
    let kubeconfig = api_server(move |request| match request {
        _ if request.contains("/version") => ("200 OK", r#"{"gitVersion": "v1.34.3"}"#),
        _ if request.contains("/api/v1/nodes") => ("200 OK", nodes),
        _ => ("404 Not Found", "{}"),
    });
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("config"), kubeconfig).unwrap();
    write_script(dir.path(), "power", "echo power-off-node");
    write_script(dir.path(), "older", "echo restart-api-server");
    write_script(dir.path(), "agent", AGENT);
    let controllers =
        [1, 2, 3].map(|number| format!("c{number}: {{address: 127.0.0.1, parameters: {{plug: c{number}}}}}"));
    let file = "apiVersion: recoup/v1\nkind: PowerDriver\nagent: ./agent\nnodes: {n0: {plug: 0}, n1: {plug: 1}, n2: {plug: 2}}";
    std::fs::write(
        dir.path().join("power.yaml"),
        format!("{file}\ncontrollers: {{{}}}", controllers.join(", ")),
    )
    .unwrap();
    let line = format!("plan --output json --kubeconfig config --disrupt theirs {args}");
    let (code, out, err) = run_recoup(dir.path(), &Vec::from_iter(line.split_whitespace()));
    assert_eq!(code, 0, "{err}");
    assert_eq!(err.contains("checked the driver file"), args.contains("power.yaml"), "{err}");
    serde_json::from_str(&out).unwrap()
}

/// The key of the first step, or the reasons for skipping the experiment.
fn decision(roles: &[&str], args: &str, id: &str) -> String {
    let plan = planned(roles, args, id);
    if plan["willRun"] == true {
        plan["steps"][0].as_object().unwrap().keys().next().unwrap().clone()
    } else {
        plan["skipped"].to_string()
    }
}

#[test]
fn the_preview_includes_the_faults_of_the_node_agent() {
    assert_eq!(decision(MANAGED, "runtime --node-agent", "runtime/containerd-crash"), "signal");
    assert!(decision(MANAGED, "runtime", "runtime/containerd-crash").contains("--node-agent"));
}

#[test]
fn a_node_is_taken_away_only_on_request() {
    for selection in ["--all", "node", "node/ failover"] {
        let skipped =
            decision(MANAGED, &format!("{selection} --driver power --node-agent"), "node/loss/stopped");
        assert!(skipped.contains("--allow-node-loss"), "{selection}: {skipped}");
    }
    for selection in ["node/loss", "node --allow-node-loss"] {
        assert_eq!(
            decision(MANAGED, &format!("{selection} --driver power"), "node/loss/stopped"),
            "stopNode"
        );
    }
}

#[test]
fn isolation_replaces_a_power_off_unless_the_reboot_is_the_subject() {
    let isolated = planned(MANAGED, "failover --driver older --node-agent", "failover/worker");
    assert!(
        isolated["steps"][0]["isolate"].is_object() && isolated["untested"].to_string().contains("reboots")
    );
    assert!(decision(MANAGED, "state/node --node-agent", "state/node/restart").contains("power-off-node"));
    assert_eq!(decision(MANAGED, "node/zone-loss --driver power", "node/zone-loss"), "stopNode");
}

#[test]
fn failover_runs_without_workers_and_allows_for_the_pods_of_the_lost_node() {
    let plan = planned(SERVERS, "failover --driver power", "failover/control-plane");
    let budget = json!({"available": {"of": ["applications"], "within": "2m"}});
    assert!(plan["willRun"] == true && plan["assertions"].as_array().unwrap().contains(&budget), "{plan}");
    assert!(decision(SERVERS, "node/loss --driver power", "node/loss/stopped").contains("workers"));
}

#[test]
fn zones_have_their_own_names_and_unreachable_servers_are_known_before_the_fault() {
    let both = [SERVERS, MANAGED].concat();
    let plan = planned(&both, "node/zone-partition --node-agent", "node/zone-partition/short");
    assert_eq!(plan["steps"][0]["drop"]["between"], json!(["eu-0", "eu-1"]));
    assert!(decision(&both, "etcd --node-agent", "etcd/leader-loss/kill").contains("each API server"));
}

#[test]
fn two_nodes_are_taken_away_at_once_only_with_their_own_consent() {
    let roles = [SERVERS, MANAGED].concat();
    let decide = |args: &str| decision(&roles, &format!("{args} --driver power"), "failover/overlap");
    for args in ["failover", "failover/overlap", "failover --allow-node-loss", "--all --allow-node-loss"] {
        assert!(decide(args).contains("--full-failover"), "{args}");
    }
    for args in ["failover --full-failover", "failover/overlap --full-failover"] {
        assert_eq!(decide(args), "stopNode");
    }
}

#[test]
fn the_json_has_the_risks() {
    let plan = planned(&["control-plane", "worker", "worker"], "failover --driver power", "failover/worker");
    assert_eq!(plan["risks"][0]["evidence"], "n0 is the only control plane node");
}

#[test]
fn the_binary_is_delivered_only_for_a_named_experiment_or_on_request() {
    let loss = |args: &str| {
        planned_without_image(
            MANAGED,
            &format!("{args} --driver power --allow-node-loss"),
            "node/loss/stopped",
        )
    };
    for args in ["--all", "node", "node failover"] {
        assert!(loss(args)["skipped"].to_string().contains("--deliver-binary"), "{args}");
    }
    for args in ["node/loss", "--all --deliver-binary", "--all --node-agent"] {
        assert_eq!(loss(args)["willRun"], true, "{args}");
    }
}

#[test]
fn control_plane_nodes_replace_workers_only_on_request() {
    let needs_flag = |flag: &str| {
        decision(SERVERS, &format!("--node-agent {flag}"), "workload/kill/one").contains("--allow-no-workers")
    };
    assert_eq!(["", "--allow-node-loss", "--allow-no-workers"].map(needs_flag), [true, true, false]);
    assert_eq!(planned(SERVERS, "workload/kill --node-agent", "workload/kill/one")["willRun"], true);
    assert_eq!(
        decision(SERVERS, "--all --driver power --allow-node-loss", "failover/control-plane"),
        "stopNode"
    );
}

#[test]
fn the_preview_lists_no_power_off_that_would_cost_the_control_plane() {
    let decide = |roles: &[&str]| {
        decision(&[roles, MANAGED].concat(), "failover --driver power", "failover/control-plane")
    };
    assert_eq!(decide(SERVERS), "stopNode");
    assert!(decide(&SERVERS[..1]).contains("no control plane node would remain"));
    let single =
        planned(&[&SERVERS[..1], MANAGED].concat(), "failover --driver power", "failover/control-plane");
    assert_eq!(single["willFail"], true);
    assert!(decide(&SERVERS[..2]).contains("lose its quorum"));
    assert!(decide(&["control-plane", "control-plane", "control-plane down"]).contains("lose its quorum"));
}

#[test]
fn the_node_agent_is_not_planned_on_a_system_that_it_does_not_support() {
    let skipped =
        decision(&["worker", "worker Bottlerocket OS 1.40"], "failover --node-agent", "failover/worker");
    assert!(skipped.contains("the node agent does not support Bottlerocket, which n1 runs"), "{skipped}");
}

#[test]
fn controllers_without_node_objects_are_targets_of_failover_only() {
    assert_eq!(decision(MANAGED, "failover --driver power.yaml", "failover/control-plane"), "stopNode");
    assert!(
        decision(MANAGED, "failover --driver power", "failover/control-plane").contains("control plane node")
    );
    let etcd = decision(MANAGED, "etcd --driver power.yaml --node-agent", "etcd/leader-loss/kill");
    assert!(etcd.contains("can only power controllers off"), "{etcd}");
}
