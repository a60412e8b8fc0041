//! A read that fails is never taken for an empty list.

use std::{
    collections::BTreeSet,
    fs,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

use serde_json::{Value, json};

use crate::{api_server, read, recoup};

type Response = (&'static str, &'static str);

const FORBIDDEN: Response = ("403 Forbidden", "{}");

fn list(items: impl IntoIterator<Item = Value>) -> Response {
    ("200 OK", json!({"metadata": {}, "items": Vec::from_iter(items)}).to_string().leak())
}

/// Three control plane nodes and two workers. Each webhook has one pod, which is a risk.
fn cluster(path: &str, webhooks: usize) -> Response {
    let node = |number: usize| {
        let role = if number < 3 { "control-plane" } else { "worker" };
        json!({
            "metadata": {"name": format!("n{number}"), "labels": {format!("node-role.kubernetes.io/{role}"): ""}},
            "status": {
                "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                "conditions": [{"type": "Ready", "status": "True"}],
            },
        })
    };
    let webhook = |number: usize| {
        json!({"metadata": {"name": format!("h{number}")}, "webhooks": [{
            "name": format!("h{number}.example.com"),
            "failurePolicy": "Fail",
            "clientConfig": {"service": {"namespace": format!("ns{number}"), "name": "hook"}},
            "rules": [{"apiGroups": ["example.com"], "operations": ["CREATE"], "resources": ["widgets"]}],
        }]})
    };
    let slice =
        json!({"metadata": {"name": "s"}, "endpoints": [{"nodeName": "n3", "conditions": {"ready": true}}]});
    match path.split('?').next().unwrap().rsplit('/').next().unwrap() {
        "version" => ("200 OK", r#"{"gitVersion": "v1.34.3"}"#),
        "nodes" => list((0..5).map(node)),
        "validatingwebhookconfigurations" => list((0..webhooks).map(webhook)),
        "endpointslices" if path.contains("/namespaces/ns") => list([slice]),
        _ if path.contains('?') => list([]),
        _ => ("404 Not Found", "{}"),
    }
}

/// Returns the exit code and all output of a command whose current context is the mock, which is given each path.
fn against(line: &str, handler: impl Fn(&str) -> Response + Send + Sync + 'static) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    let kubeconfig = api_server(move |request| handler(request.split(' ').nth(1).unwrap()));
    fs::write(dir.path().join("config"), kubeconfig).unwrap();
    let entry = "{rule: single-node, object: deployment a/b, reason: r}";
    fs::write(
        dir.path().join("risks.yaml"),
        format!("apiVersion: recoup/v1\nkind: AcceptedRisks\nrisks: [{entry}]"),
    )
    .unwrap();
    let mut command = recoup(dir.path(), &Vec::from_iter(line.split(' ')));
    let (code, out, err) = read(&command.env("KUBECONFIG", "config").output().unwrap());
    (code, out + &err)
}

const STRICT: &str = "plan failover --strict --disrupt theirs";

#[test]
fn a_strict_plan_does_not_pass_without_a_response_that_may_hide_a_risk() {
    let paths = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = Arc::clone(&paths);
    let (code, said) = against(STRICT, move |path| {
        seen.lock().unwrap().insert(path.to_owned());
        cluster(path, 0)
    });
    assert_eq!(code, 0, "{said}");
    let mut unneeded = Vec::new();
    for denied in paths.lock().unwrap().clone() {
        let name = denied.split('?').next().unwrap().rsplit('/').next().unwrap().to_owned();
        let (code, said) =
            against(STRICT, move |path| if path == denied { FORBIDDEN } else { cluster(path, 0) });
        assert!([0, 3, 4].contains(&code), "{name}: {code}: {said}");
        unneeded.extend((code == 0).then_some(name));
    }
    // No rule reads the namespace, kube-proxy's DaemonSet, the IngressClasses or the version. etcd's pods are
    // listed only to ask them for the members, which few kubeconfigs allow, and those of DaemonSets to find an image.
    assert_eq!(unneeded, ["kube-system", "pods", "pods", "kube-proxy", "ingressclasses", "version"]);
}

#[test]
fn an_api_server_with_few_seats_yields_every_risk() {
    let (busy, rejected) = (AtomicUsize::new(0), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&rejected);
    let (code, said) = against(STRICT, move |path| {
        let is_full = busy.fetch_add(1, SeqCst) >= 20;
        counted.fetch_add(usize::from(is_full), SeqCst);
        thread::sleep(Duration::from_millis(20));
        busy.fetch_sub(1, SeqCst);
        cluster(path, 150)
    });
    assert_eq!(
        (
            code,
            said.matches("Rule single-node").count(),
            said.contains("and 142 more"),
            rejected.load(SeqCst)
        ),
        (1, 8, true, 0),
        "{said}"
    );
}

#[test]
fn a_list_is_read_again_after_an_expired_token_or_a_server_error() {
    let first_page = r#"{"metadata": {"continue": "next"}, "items": []}"#;
    for (resource, failures) in [
        ("/nodes", &[("200 OK", first_page), ("410 Gone", "{}")][..]),
        ("/nodes", &[("500 Internal Server Error", "{}")]),
        ("/validatingwebhookconfigurations", &[("503 Service Unavailable", "{}")]),
    ] {
        let failures = Mutex::new(Vec::from(failures).into_iter());
        let (code, said) = against(STRICT, move |path| {
            let failure = path.contains(resource).then(|| failures.lock().unwrap().next());
            failure.flatten().unwrap_or_else(|| cluster(path, 1))
        });
        assert!(code == 1 && said.contains("3 control plane nodes, 2 workers"), "{resource}: {code}: {said}");
    }
}

#[test]
fn nodes_that_cannot_be_listed_are_not_zero_nodes() {
    for (response, expected) in [(FORBIDDEN, 3), (("200 OK", "{\"items\": [{"), 4)] {
        let (code, said) = against("plan --disrupt theirs", move |path| {
            if path.contains("/nodes") { response } else { cluster(path, 0) }
        });
        assert!(code == expected && !said.contains("0 nodes"), "{code}: {said}");
    }
}

#[test]
fn an_accepted_risk_that_matches_nothing_is_reported() {
    let (code, said) = against(&format!("{STRICT} --accept-risks risks.yaml"), |path| cluster(path, 0));
    assert!(
        code == 0 && said.contains("matches no risk: rule single-node, object \"deployment a/b\""),
        "{said}"
    );
}

#[test]
fn heal_reports_a_node_that_is_off_in_the_current_context() {
    let (code, said) = against("heal", |path| match path.contains("powered-off") {
        true => list([json!({"data": {"node": "n0", "id": "power"}})]),
        false => cluster(path, 0),
    });
    assert!(
        code == 8 && said.contains("on n0") && said.contains("`recoup heal --context theirs`"),
        "{code}: {said}"
    );
    let (_, said) = against("heal", |path| match path.contains("/configmaps") {
        true => ("200 OK", r#"{"kind": "PartialObjectMetadataList", "items": null}"#),
        false => cluster(path, 0),
    });
    assert!(
        said.contains("found nothing to undo") && said.contains("and the current context theirs"),
        "{said}"
    );
    let (code, said) = against("heal", |_| FORBIDDEN);
    assert!(code == 3 && said.contains("not checked: the current context theirs"), "{code}: {said}");
}
