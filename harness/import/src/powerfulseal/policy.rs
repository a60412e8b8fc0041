//! Translates a policy's scenarios and run strategy.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};

use super::{repeats::Repeats, steps};
use crate::{
    draft::Draft,
    source::{Field, FieldResult},
};

fn is_resource(root: &Field<'_>) -> bool {
    root.value["kind"] == "Scenario" && root.value["spec"]["steps"].is_array()
}

pub fn recognizes(root: &Field<'_>) -> bool {
    is_resource(root)
        || root.at("scenarios").items().iter().any(|scenario| scenario.value.get("steps").is_some())
}

/// Translates all scenarios. Sets `repeats` if the policy repeats them or restricts them to a schedule.
pub fn translate(roots: &[Field<'_>], repeats: &mut Option<Repeats>) -> Vec<Draft> {
    let is_manifest = |root: &&Field<'_>| {
        !recognizes(root) && root.value["kind"].as_str().is_some_and(|kind| kind != "Secret")
    };
    let manifests: Vec<Value> = roots.iter().filter(is_manifest).map(|root| root.take().clone()).collect();
    let setup: Vec<Value> = namespaces(&manifests).into_iter().chain(manifests).collect();
    let mut drafts = Vec::new();
    for root in roots.iter().filter(|root| recognizes(root)) {
        let (scenarios, strategy) = if is_resource(root) {
            root.skip(&["apiVersion", "kind", "metadata"]);
            (vec![root.at("spec")], Ok(Repeats { runs: Some(1), ..Repeats::default() }))
        } else {
            (root.at("scenarios").items(), strategy(&root.at("config")))
        };
        let rejection = strategy.as_ref().err().cloned();
        let mut strategy = strategy.unwrap_or_default();
        strategy.times = repeats.as_ref().map(|earlier| earlier.times.clone()).unwrap_or_default();
        for scenario in scenarios {
            let mut draft = Draft {
                setup: setup.clone(),
                ..Draft::new(scenario.at("name").text().ok().flatten(), &scenario)
            };
            scenario.skip(&["description"]);
            draft.untranslated.extend(rejection.clone());
            draft.differences.extend((!setup.is_empty()).then(|| {
                "`setup` applies the file's other manifests and creates their namespaces.".to_owned()
            }));
            scenario.at("steps").items().iter().for_each(|step| steps::add(&mut draft, step, &mut strategy));
            drafts.push(draft.close(&scenario));
        }
        if strategy.runs != Some(1) || !strategy.times.is_empty() {
            *repeats = Some(strategy);
        }
    }
    drafts
}

/// Returns Namespace objects for the namespaces that `manifests` use but do not create, except `default` and
/// `kube-system`.
fn namespaces(manifests: &[Value]) -> Vec<Value> {
    let exists = |name: &str| {
        ["default", "kube-system"].contains(&name)
            || manifests.iter().any(|one| one["kind"] == "Namespace" && one["metadata"]["name"] == name)
    };
    let named: BTreeSet<&str> =
        manifests.iter().filter_map(|one| one["metadata"]["namespace"].as_str()).collect();
    let missing = named.into_iter().filter(|name| !exists(name));
    missing
        .map(|name| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } }))
        .collect()
}

/// Translates `runStrategy` and `exitStrategy`, using PowerfulSeal's defaults.
fn strategy(config: &Field<'_>) -> FieldResult<Repeats> {
    let run = config.at("runStrategy");
    let min = run.at("minSecondsBetweenRuns").seconds()?.unwrap_or_default();
    let max = run.at("maxSecondsBetweenRuns").seconds()?.unwrap_or(Duration::from_secs(300));
    let mut options = Vec::new();
    options.extend((run.at("strategy").text()?.as_deref() == Some("random")).then(|| "--random".to_owned()));
    let stops = config.at("exitStrategy").at("strategy").text()?.as_deref() == Some("fail-fast");
    options.extend(stops.then(|| "--fail-fast".to_owned()));
    Ok(Repeats {
        runs: run.at("runs").count()?,
        pause: Some([min, max.max(min)]),
        options,
        times: Vec::new(),
    })
}
