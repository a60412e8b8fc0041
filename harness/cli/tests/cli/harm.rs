//! With default options, recoup does not damage a cluster that it did not create.

use std::{fs, path::Path, process::Command, thread, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    existing_plan::all_planned,
    make_old,
    mock_cluster::{MockCluster, object},
    only_run, read, recoup, write_script,
};

pub const STOP: &str = "{stopNode: {on: worker, for: 1s}}";

/// A driver that switches nothing, and lists the nodes that it has powered off in the file `off`.
const DRIVER: &str = r#"case $1 in
  describe) echo power-off-node ;;
  inject) echo "$3" >>off; : >"is-off.$3" ;;
  evidence) test -e "is-off.$3" ;;
  undo) rm -f "is-off.$3" ;;
esac"#;

pub fn suite(name: &str, step: &str) -> String {
    format!(
        "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: mine/{name}}}\nspec:\n  hypothesis: The API works.\n  \
         profile: ha\n  baseline: 3s\n  observe: 3s\n  assertions: [{{gap: {{of: api/read/lb/reused, max: 30s}}}}]\n  \
         variants: [{{name: default, steps: [{step}]}}]\n"
    )
}

/// A directory with the cluster's kubeconfig, the driver, and `stop.yaml`, which powers a worker off.
pub fn workspace(cluster: &MockCluster) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    cluster.select(dir.path());
    write_script(dir.path(), "driver", DRIVER);
    fs::write(dir.path().join("stop.yaml"), suite("stop", STOP)).unwrap();
    dir
}

pub fn command(dir: &Path, line: &str) -> Command {
    let mut command = recoup(dir, &Vec::from_iter(line.split(' ')));
    command.env("KUBECONFIG", dir.join("config")).env("RECOUP_BUSY", "ignore");
    command
}

/// Returns the exit code, and the output without its line breaks.
pub fn output(command: &mut Command) -> (i32, String) {
    let (code, out, err) = read(&command.output().unwrap());
    (code, Vec::from_iter(out.split_whitespace().chain(err.split_whitespace())).join(" "))
}

/// Returns the exit code, the output, and the nodes that the driver has powered off.
fn stop_worker(dir: &Path, options: &str) -> (i32, String, String) {
    let (code, text) =
        output(&mut command(dir, &format!("run stop.yaml --disrupt prod --driver ./driver{options}")));
    (code, text, fs::read_to_string(dir.join("off")).unwrap_or_default())
}

pub fn database(name: &str, node: &str) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name, "uid": name, "controller": true});
    let fields = json!({
        "metadata": {"labels": {"app": name}, "ownerReferences": [owner]},
        "spec": {"nodeName": node, "containers": [], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    object("Pod", "acmebank", &format!("{name}-0"), fields)
}

#[cfg(target_os = "linux")]
#[test]
fn the_own_host_is_never_powered_off() {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let cluster = MockCluster::start(&[object(
        "Node",
        "",
        "vm-1",
        json!({"status": {"nodeInfo": {"bootID": boot.trim()}}}),
    )]);
    let dir = workspace(&cluster);
    let (code, text, off) = stop_worker(dir.path(), "");
    assert!(code == 0 && off == "vm-2\n" && text.contains("recoup runs on vm-1"), "{code} {off}: {text}");
}

#[test]
fn a_single_database_and_a_budget_protect_their_workers_until_the_printed_entry_is_accepted() {
    let mut cache = database("cache", "vm-2");
    cache["spec"]["volumes"] = json!([]);
    let status =
        json!({"disruptionsAllowed": 0, "currentHealthy": 1, "desiredHealthy": 1, "expectedPods": 1});
    let budget = json!({"spec": {"selector": {"matchLabels": {"app": "cache"}}}, "status": status});
    let cluster = MockCluster::start(&[
        database("payroll", "vm-1"),
        cache,
        object("PodDisruptionBudget", "acmebank", "cache", budget),
    ]);
    let dir = workspace(&cluster);
    let (code, text, off) = stop_worker(dir.path(), "");
    assert!(
        code != 0 && off.is_empty() && text.contains("StatefulSet acmebank/payroll"),
        "{code} {off}: {text}"
    );
    let entry = &text[text.find("{rule: disruption-budget").unwrap_or_else(|| panic!("{text}"))..];
    let file = format!(
        "apiVersion: recoup/v1\nkind: AcceptedRisks\nrisks: [{}]\n",
        &entry[..=entry.find('}').unwrap()]
    );
    fs::write(dir.path().join("risks.yaml"), file).unwrap();
    let (_, planned) = output(&mut command(
        dir.path(),
        "plan stop.yaml --disrupt prod --driver ./driver --accept-risks risks.yaml --output json",
    ));
    assert!(planned.contains(r#""vm-2""#), "{planned}");
    let (code, text, off) = stop_worker(dir.path(), " --accept-risks risks.yaml");
    assert!(code == 0 && off == "vm-2\n", "{code} {off}: {text}");
}

#[test]
fn no_worker_is_powered_off_while_another_one_is_dead() {
    let status = json!({"conditions": [{"type": "Ready", "status": "Unknown"}], "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]});
    let cluster = MockCluster::start(&[object("Node", "", "vm-3", json!({"status": status}))]);
    let (code, text, off) = stop_worker(workspace(&cluster).path(), "");
    assert!(code != 0 && off.is_empty() && text.contains("repair vm-3"), "{code} {off}: {text}");
}

#[test]
fn without_names_only_gentle_experiments_are_planned() {
    let roles = ["control-plane", "control-plane", "control-plane", "worker", "worker"];
    let running = |args: &str| {
        let planned = all_planned(&roles, args).into_iter().filter(|plan| plan["willRun"] == true);
        Vec::from_iter(planned.map(|plan| plan["id"].as_str().unwrap().to_owned()))
    };
    let gentle = running("--node-agent --driver power --allow-node-loss");
    assert_eq!(
        gentle,
        [
            "workload/kill/one",
            "workload/kill/half",
            "slo/pod-start",
            "slo/pod-heal",
            "kube-proxy/balance/even"
        ]
    );
    assert!(running("--all --node-agent").len() > 3 * gentle.len());
}

#[test]
fn an_undo_is_kept_for_its_own_cluster() {
    let shop = object("Namespace", "", "shop", json!({}));
    let secret = object("Secret", "shop", "db", json!({"data": {"password": "c2VjcmV0LTE="}}));
    let (first, second) = (MockCluster::start(&[shop.clone(), secret]), MockCluster::start(&[shop]));
    let workspace = workspace(&first);
    let dir = workspace.path();
    fs::write(dir.join("delete.yaml"), suite("delete", "{delete: {object: shop/secret/db, for: 5m}}"))
        .unwrap();
    let mut run = command(dir, "run delete.yaml --disrupt prod").spawn().unwrap();
    while first.get("Secret", "shop", "db").is_some() {
        assert_eq!(run.try_wait().unwrap(), None);
        thread::sleep(Duration::from_millis(50));
    }
    second.select(dir);
    let (code, text) = output(&mut command(dir, "heal --context prod"));
    run.kill().unwrap();
    run.wait().unwrap();
    assert!(code == 3 && text.contains("lists a fault on prod"), "{code}: {text}");
    while !fs::read_to_string(only_run(dir).join("reaper.log")).unwrap().contains("done; 1 left") {
        thread::sleep(Duration::from_millis(50));
    }
    make_old(&only_run(dir).join("ledger.jsonl"));
    let (code, text) = output(&mut command(dir, "heal --context prod"));
    assert!(code == 8 && text.contains(&first.url()), "{code}: {text}");
    assert_eq!(second.writes(), [""; 0]);
    let (code, text, _) = stop_worker(dir, "");
    assert!(code == 0 && second.get("Secret", "shop", "db").is_none(), "{code}: {text}");
    first.select(dir);
    let (code, text) = output(&mut command(dir, "heal --context prod"));
    assert!(code == 0 && text.contains("checked"), "{code}: {text}");
    assert_eq!(first.get("Secret", "shop", "db").unwrap()["data"]["password"], "c2VjcmV0LTE=");
}

#[test]
fn a_run_does_not_apply_a_note_that_somebody_has_planted() {
    let manifest = object("ConfigMap", "default", "planted", json!({"apiVersion": "v1"}));
    let note = json!({"id": "x-1", "step": 1, "undo": {"api": "recreate", "object": "default/ConfigMap/planted", "manifest": manifest}});
    let data = json!({"note.json": BASE64_STANDARD.encode(note.to_string())});
    let cluster = MockCluster::start(&[
        object(
            "Namespace",
            "",
            "recoup",
            json!({"metadata": {"labels": {"app.kubernetes.io/managed-by": "recoup"}}}),
        ),
        object(
            "Secret",
            "recoup",
            "undo-x-1",
            json!({"metadata": {"labels": {"recoup.dev/undo": ""}}, "data": data}),
        ),
    ]);
    let (code, text, off) = stop_worker(workspace(&cluster).path(), "");
    assert!(code != 0 && off.is_empty() && text.contains("no undo log on this host lists"), "{code}: {text}");
    assert_eq!(cluster.get("ConfigMap", "default", "planted"), None);
}

#[test]
fn a_node_whose_loss_stops_the_api_is_powered_on_at_once_and_is_the_last() {
    let cluster = MockCluster::start(&[]);
    let dir = workspace(&cluster);
    cluster.fail_while_exists(dir.path().join("is-off.vm-1"));
    let text = suite("stop", "{stopNode: {on: worker, for: 10m}}")
        .replace("gap: {of: api/read/lb/reused, max: 30s}", "available: {of: [api], within: 2s}")
        .replace("observe: 3s", "observe: 11m\n  stable: 2s\n  untilReached: true")
        .replace("steps:", "forEach: worker, steps:");
    fs::write(dir.path().join("stop.yaml"), text).unwrap();
    let (code, text, off) = stop_worker(dir.path(), "");
    assert!(
        code != 0 && off == "vm-1\n" && text.contains("the API stayed down in mine/stop/1"),
        "{code} {off}: {text}"
    );
    let results: Value =
        serde_json::from_slice(&fs::read(only_run(dir.path()).join("results.json")).unwrap()).unwrap();
    assert!(results.to_string().contains("ending the faults early"));
}
