//! Files of `kind: Application`, and how they extend the plans of experiments.

use recoup_model::{plan::builtin::builtin, suite::ApplicationFile, time::Span, yaml::SuiteError};

const STREAM: &str = "streams: {shop: {http: {service: shop/web}}}";

fn load(spec: &str) -> Result<ApplicationFile, SuiteError> {
    let text =
        format!("apiVersion: recoup/v1\nkind: Application\nmetadata: {{name: shop}}\nspec: {{{spec}}}\n");
    ApplicationFile::load("apps/shop.yaml", &text)
}

#[test]
fn an_installed_application_needs_only_streams() {
    assert!(load(STREAM).unwrap().spec.assertions.is_empty());
    let empty = "{apiVersion: recoup/v1, kind: Application, metadata: {name: shop}, spec: {}}";
    assert!(
        ApplicationFile::load("shop.yaml", empty).unwrap_err().to_string().contains("has nothing to test")
    );
}

#[test]
fn mistakes_are_reported_with_their_location() {
    for (spec, problem) in [
        ("assertions: [gap: {of: shpo, max: 1s}]", "no stream matches \"shpo\""),
        ("assertions: [gap: {of: api/read/lb/*, max: 1s}]", "is only allowed in an Experiment"),
        ("assertions: [noLostWrites]", "is only allowed in an Experiment"),
        ("assertions: [fails: {of: shop}]", "is only allowed in an Experiment"),
        ("setup: [apply: {}]", "one of `files`"),
        ("steps: []", "steps"),
    ] {
        let said = load(&format!("{STREAM}, {spec}")).unwrap_err().to_string();
        assert!(said.contains("apps/shop.yaml:4:") && said.contains(problem), "{spec}: {said}");
    }
}

#[test]
fn an_application_fits_every_experiment_and_no_client_on_a_lost_node_judges_it() {
    let app = load(&format!(
        "{STREAM}, setup: [apply: {{files: [deploy]}}], assertions: [gap: {{of: shop, max: 20m}}]"
    ))
    .unwrap();
    let mut without_target = Vec::new();
    for mut plan in builtin().unwrap() {
        app.add_to_plan(&mut plan).unwrap();
        assert_eq!(
            Vec::from_iter(plan.shared_setup().iter().map(|one| one.describe())),
            ["./apps/deploy applied"]
        );
        // A power cut omits the `gap`.
        assert!(
            plan.id == "failover/power-cut" || plan.observe > Span::seconds(1200),
            "an outage can outlast its limit"
        );
        let own = &plan.assertions[plan.app.clone().unwrap().assertions];
        without_target.extend((own[0].patterns()[0].0 == "shop/@others").then(|| plan.id.clone()));
        assert!(
            app.add_to_plan(&mut plan).unwrap_err().to_string().contains("has a stream of this name too")
        );
    }
    assert!(without_target.iter().any(|id| id == "cni/node-restart"));
    assert!(!without_target.iter().any(|id| id.starts_with("kube-proxy/")), "{without_target:?}");
}
