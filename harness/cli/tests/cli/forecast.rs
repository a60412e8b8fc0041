//! `recoup plan failover --context` forecasts the outages of workloads, and changes nothing.

use std::fs;

use serde_json::{Value, json};

use crate::{
    harm::{command, database, output, workspace},
    mock_cluster::MockCluster,
};

#[test]
fn a_forecast_is_a_risk_that_fails_a_strict_plan_until_it_is_accepted() {
    let mut pods = [database("payroll", "vm-1"), database("web", "vm-1"), database("web", "vm-2")];
    pods[2]["metadata"]["name"] = json!("web-1");
    let cluster = MockCluster::start(&pods);
    let dir = workspace(&cluster);
    let (code, text) = output(&mut command(dir.path(), "plan failover --context prod --strict"));
    let lines = [
        "StatefulSet acmebank/payroll down until vm-1 returns Cause: a StatefulSet",
        "StatefulSet acmebank/web survives",
    ];
    assert!(code == 1 && lines.iter().all(|line| text.contains(line)), "{code}: {text}");

    let entry = text.split('`').find(|part| part.starts_with("{rule: workload-outage")).unwrap();
    fs::write(
        dir.path().join("risks.yaml"),
        format!("apiVersion: recoup/v1\nkind: AcceptedRisks\nrisks: [{entry}]"),
    )
    .unwrap();
    let printed =
        command(dir.path(), "plan failover --context prod --strict --accept-risks risks.yaml -o json")
            .output()
            .unwrap();
    let plans: Value = serde_json::from_slice(&printed.stdout).unwrap();
    assert_eq!(printed.status.code(), Some(0));
    assert_eq!(
        [&plans[0]["risks"][0]["accepted"], &plans[0]["forecasts"][0]["fate"]],
        ["WHY", "untilReturn"]
    );
    assert_eq!(cluster.writes(), [""; 0]);
}
