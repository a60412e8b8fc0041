//! The nodes onto which recoup loads an image listed in `setup`.

use recoup_model::plan::{ImageNodes, Plan};
use serde_json::{Value, from_value, json};

fn deployment(field: &str, value: Value) -> Value {
    json!({"kind": "Deployment", "spec": {"template": {"spec": {"containers": [{"image": "shop:dev"}], field: value}}}})
}

fn plan(objects: &[Value]) -> Plan {
    Plan {
        setup: vec![from_value(json!({"apply": {"objects": objects}})).expect("a step")],
        ..Plan::default()
    }
}

#[test]
fn control_plane_nodes_are_skipped_only_if_no_pod_can_use_the_image_there() {
    let plain = deployment("tolerations", json!([{"key": "gpu"}]));
    let mut confined = plan(std::slice::from_ref(&plain));
    assert_eq!(confined.nodes_for_image("shop:dev"), ImageNodes::Untainted);
    assert_eq!(confined.nodes_for_image("operand:1"), ImageNodes::All);
    for other in [
        deployment("tolerations", json!([{"operator": "Exists"}])),
        deployment("tolerations", json!([{"key": "node-role.kubernetes.io/control-plane"}])),
        deployment("nodeName", json!("a")),
        deployment("initContainers", json!([{"args": ["--agent=shop:dev"]}])),
        json!({"kind": "Widget", "spec": {"image": "shop:dev"}}),
        json!({"kind": "ClusterRole", "rules": [{"resources": ["daemonsets"]}]}),
    ] {
        assert_eq!(
            plan(&[plain.clone(), other.clone()]).nodes_for_image("shop:dev"),
            ImageNodes::All,
            "{other}"
        );
    }
    confined
        .steps
        .push(from_value(json!({"patch": {"object": "node/a", "with": {"spec": {"taints": []}}}})).unwrap());
    assert_eq!(confined.nodes_for_image("shop:dev"), ImageNodes::All);
}
