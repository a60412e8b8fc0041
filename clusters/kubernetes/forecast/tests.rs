use serde_json::{Value, json};

use super::*;

fn merged(mut base: Value, patch: &Value) -> Value {
    for (key, value) in patch.as_object().into_iter().flatten() {
        base[key] = if value.is_object() { merged(base[key].take(), value) } else { value.clone() };
    }
    base
}

fn node(name: &str, zone: &str, patch: Value) -> Value {
    let labels = json!({"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone});
    let status = json!({"conditions": [{"type": "Ready", "status": "True"}], "allocatable": {"memory": "16Gi", "pods": "110"}});
    merged(json!({"kind": "Node", "metadata": {"name": name, "labels": labels}, "status": status}), &patch)
}

fn pod(kind: &str, app: &str, node: &str, spec: Value) -> Value {
    let toleration = json!({"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300});
    json!({
        "kind": "Pod",
        "metadata": {
            "name": format!("{app}-{node}"), "namespace": "shop", "labels": {"app": app, "on": node},
            "ownerReferences": [{"kind": kind, "name": app, "controller": !kind.is_empty()}],
        },
        "spec": merged(json!({"nodeName": node, "tolerations": [toleration], "containers": [{}]}), &spec),
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    })
}

fn web(node: &str, spec: Value) -> Value {
    pod("ReplicaSet", "web", node, spec)
}

fn needs(memory: &str) -> Value {
    json!({"containers": [{"resources": {"requests": {"memory": memory}}}]})
}

/// The forecasts for `web`. Without other nodes, the cluster has `a` and `b` in one zone.
fn forecasts(objects: &[Value]) -> String {
    fn of<T: serde::de::DeserializeOwned>(objects: &[Value], kind: &str) -> Vec<T> {
        objects
            .iter()
            .filter(|object| object["kind"] == kind)
            .map(|object| T::deserialize(object).unwrap())
            .collect()
    }
    let mut nodes: Vec<ApiNode> = of(objects, "Node");
    let standard: Vec<ApiNode> = of(&[node("a", "z", json!({})), node("b", "z", json!({}))], "Node");
    let missing = Vec::from_iter(
        standard.into_iter().filter(|node| nodes.iter().all(|own| own.metadata.name != node.metadata.name)),
    );
    nodes.extend(missing);
    let others = OtherObjects::new(
        Some(of(objects, "PersistentVolume")),
        Some(of(objects, "ResourceQuota")),
        Some(of(objects, "Service")),
    );
    let all = forecast(&Listing::new(of(objects, "Pod"), &[]), &nodes, &others, Duration::from_secs(50));
    let own = all.iter().filter(|forecast| forecast.object.contains("shop/web"));
    Vec::from_iter(own.map(|forecast| format!("{}: {}", forecast.outcome(), forecast.cause))).join(" | ")
}

#[track_caller]
fn expect(objects: &[Value], start: &str) {
    let found = forecasts(objects);
    assert!(found.starts_with(start), "{found}");
}

const MOVES: &str = "down for about 6 min without a";

#[test]
fn the_owner_and_the_toleration_decide_whether_a_pod_is_replaced() {
    let none = || json!({});
    assert_eq!(forecasts(&[web("a", none()), web("b", none())]), "survives: ");
    expect(
        &[web("a", none())],
        "down for about 6 min without a: it has one ready replica, and moves after its toleration of 300 s",
    );
    expect(
        &[web("a", none()), web("a", none())],
        "down for about 6 min without a: its 2 ready replicas all run there",
    );
    expect(&[web("a", json!({"tolerations": []}))], "down for about 55 s");
    expect(
        &[web("a", json!({"tolerations": [{"operator": "Exists"}]}))],
        "down until a returns: it tolerates",
    );
    expect(&[pod("StatefulSet", "web", "a", none())], "down until a returns: a StatefulSet");
    expect(&[pod("Cluster", "web", "a", none())], "unknown without a: its Cluster operator");
    expect(&[pod("", "web", "a", none())], "lost with a");
    assert_eq!(forecasts(&[pod("DaemonSet", "web", "a", none())]), "");
    expect(&[merged(web("a", none()), &json!({"status": {"conditions": []}}))], "unknown: none of its pods");
    let plane =
        node("a", "z", json!({"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}));
    expect(&[plane, web("a", none())], "down until a returns: the control plane");
}

#[test]
fn a_majority_or_the_only_endpoint_on_one_node_is_never_said_to_survive() {
    let members =
        |kind, nodes: &[&str]| Vec::from_iter(nodes.iter().map(|node| pod(kind, "web", node, json!({}))));
    expect(&members("StatefulSet", &["a", "b", "b"]), "unknown without b: only 1 of its 3 pods");
    expect(&members("ReplicaSet", &["a", "b", "b"]), "survives");
    expect(&[members("StatefulSet", &["a", "b", "c"]), vec![node("c", "z", json!({}))]].concat(), "survives");
    let with_service = |selector: Value| {
        let service = json!({"kind": "Service", "metadata": {"namespace": "shop", "name": "primary"}, "spec": {"selector": selector}});
        [members("StatefulSet", &["a", "b"]), vec![service]].concat()
    };
    expect(
        &with_service(json!({"app": "web", "on": "b"})),
        "unknown without b: Service shop/primary selects only",
    );
    for (address, expected) in [("None", "survives"), ("10.0.0.1", "partly down until a returns")] {
        let mut objects = with_service(json!({"app": "web"}));
        expect(&objects, "survives");
        objects[2] = merged(
            objects[2].take(),
            &json!({"spec": {"publishNotReadyAddresses": true, "clusterIP": address}}),
        );
        expect(&objects, expected);
    }
}

#[test]
fn a_replacement_needs_a_node_that_the_scheduler_accepts() {
    let tainted = || node("b", "z", json!({"spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]}}));
    expect(&[web("a", json!({})), tainted()], "down until a returns: all other suitable nodes have a taint");
    expect(
        &[web("a", json!({"tolerations": [{"key": "gpu", "operator": "Exists"}]})), tainted()],
        "down for about 55 s",
    );
    expect(
        &[web("a", json!({})), node("b", "z", json!({"spec": {"unschedulable": true}}))],
        "down until a returns: no other node is ready",
    );
    expect(
        &[web("a", json!({"nodeSelector": {"kubernetes.io/hostname": "a"}}))],
        "down until a returns: its nodeSelector",
    );
    for (operator, expected) in [("In", "down until a returns: its nodeSelector"), ("NotIn", MOVES)] {
        let terms = json!([{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": operator, "values": ["a"]}]}]);
        let affinity = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}});
        expect(&[web("a", json!({"affinity": affinity}))], expected);
    }
    let port = || json!({"containers": [{"ports": [{"hostPort": 80}]}]});
    expect(
        &[web("a", port()), pod("DaemonSet", "proxy", "b", port())],
        "down until a returns: its host port",
    );
    let local = || web("a", json!({"containers": [{"image": "web:1", "imagePullPolicy": "Never"}]}));
    expect(&[local()], "unknown without a: its image");
    expect(&[local(), node("b", "z", json!({"status": {"images": [{"names": ["example/web:1"]}]}}))], MOVES);
    expect(&[web("a", json!({"schedulerName": "other"}))], "unknown without a: another scheduler");
}

#[test]
fn a_replacement_needs_room_beside_the_others() {
    let other = |node, memory| pod("ReplicaSet", "other", node, needs(memory));
    expect(&[web("a", needs("12Gi")), other("b", "4Gi")], MOVES);
    expect(
        &[web("a", needs("12Gi")), other("b", "5Gi")],
        "down until a returns: no other node has 12 GiB of memory free",
    );
    expect(
        &[web("a", needs("8Gi")), other("a", "6Gi"), other("b", "4Gi")],
        "unknown without a: it fits on another node, but",
    );
    expect(&[web("a", json!({})), other("a", "15Gi"), other("b", "4Gi")], MOVES);
    expect(
        &[web("a", merged(needs("12Gi"), &json!({"priority": 9}))), other("b", "5Gi")],
        "unknown without a: it fits only if",
    );
    for (policy, expected) in
        [(json!(null), MOVES), (json!("Always"), "down until a returns: no other node has 18 GiB")]
    {
        let first = json!({"initContainers": [{"restartPolicy": policy, "resources": {"requests": {"memory": "9Gi"}}}]});
        expect(&[web("a", merged(needs("9Gi"), &first))], expected);
    }
    for (key, hard, expected) in [
        ("count/pods", "1", "down until a returns: ResourceQuota"),
        ("pods", "1", "unknown"),
        ("pods", "2", MOVES),
    ] {
        let status = json!({"hard": {key: hard}, "used": {key: "1"}});
        expect(
            &[
                web("a", json!({})),
                json!({"kind": "ResourceQuota", "metadata": {"namespace": "shop"}, "status": status}),
            ],
            expected,
        );
    }
}

#[test]
fn the_lost_pod_still_counts_for_anti_affinity_and_its_node_for_spread() {
    let avoids = |app: &str, key: &str| {
        let terms = json!([{"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}}]);
        json!({"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}})
    };
    let (host, excluded) = ("kubernetes.io/hostname", "down until a returns: pod anti-affinity");
    expect(&[web("a", avoids("web", host))], MOVES);
    expect(&[web("a", avoids("web", "topology.kubernetes.io/zone"))], excluded);
    expect(&[web("a", json!({})), pod("ReplicaSet", "db", "b", avoids("web", host))], excluded);
    for (policy, expected) in
        [("Ignore", "down until a returns: its topologySpreadConstraints"), ("Honor", MOVES)]
    {
        let constraint = json!({"maxSkew": 1, "topologyKey": host, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}, "nodeTaintsPolicy": policy});
        expect(
            &[
                web("a", json!({"topologySpreadConstraints": [constraint]})),
                pod("ReplicaSet", "db", "b", json!({})),
            ],
            expected,
        );
    }
}

#[test]
fn a_volume_may_tie_a_pod_to_its_node_or_its_zone() {
    let user = || web("a", json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}));
    let volume = |spec: Value| {
        let bound = json!({"claimRef": {"namespace": "shop", "name": "data"}, "accessModes": ["ReadWriteOnce"], "csi": {"driver": "d", "volumeHandle": "h"}});
        json!({"kind": "PersistentVolume", "spec": merged(bound, &spec)})
    };
    let only = |key: &str, value: &str| {
        let terms = json!([{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]);
        volume(json!({"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}))
    };
    expect(&[user()], "unknown without a: one of its PVCs");
    expect(&[user(), volume(json!({}))], MOVES);
    expect(
        &[user(), only("kubernetes.io/hostname", "a")],
        "down until a returns: its volume exists only there",
    );
    let attached = node(
        "a",
        "z",
        json!({"status": {"volumesAttached": [{"name": "kubernetes.io/csi/d^h", "devicePath": ""}]}}),
    );
    expect(
        &[user(), volume(json!({})), attached.clone()],
        "down until a returns: the lost pod keeps its volume",
    );
    expect(&[user(), volume(json!({"accessModes": ["ReadWriteMany"]})), attached], MOVES);
    let elsewhere = || node("c", "y", json!({}));
    let found = forecasts(&[user(), only("topology.kubernetes.io/zone", "z"), elsewhere()]);
    assert!(
        found.starts_with(MOVES)
            && found.ends_with("| down until zone z returns: its volume exists only there"),
        "{found}"
    );
    expect(
        &[web("a", json!({})), web("b", json!({})), elsewhere()],
        "survives:  | down for up to 6 min without zone z",
    );
}

#[test]
fn what_could_not_be_listed_makes_a_forecast_unknown() {
    let nodes: Vec<ApiNode> =
        serde_json::from_value(json!([node("a", "z", json!({})), node("b", "z", json!({}))])).unwrap();
    let pods = json!([web("a", json!({})), web("b", json!({})), pod("ReplicaSet", "cart", "a", json!({}))]);
    let all = forecast(
        &Listing::new(serde_json::from_value(pods).unwrap(), &[]),
        &nodes,
        &OtherObjects::default(),
        Duration::ZERO,
    );
    assert_eq!(Vec::from_iter(all.iter().map(|forecast| forecast.fate)), [Fate::Unknown; 2]);
}
