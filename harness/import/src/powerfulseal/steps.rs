//! Translates the steps of a scenario. `podAction` and `nodeAction` are in the `actions` module.

use std::time::Duration;

use recoup_model::{cluster::objects::ObjectRef, faults::check_manifest, yaml::parse_manifests};

use super::{actions, repeats::Repeats};
use crate::{
    draft::{Check, Draft, Fault, Item, Recovery},
    faults::{Pods, header, url, with},
    source::{Field, FieldResult},
    text::{mapping, scalar, time},
};

pub fn add(draft: &mut Draft, step: &Field<'_>, repeats: &mut Repeats) {
    let key = step.only_entry().map_or("", |(key, _)| key);
    let settings = step.at(key);
    let translated = match key {
        "wait" => actions::wait(&settings).map(|wait| vec![wait]),
        "probeHTTP" => probe(&settings).map(|check| vec![check]),
        "kubectl" => kubectl(&settings),
        "clone" => clone(&settings).map(|fault| vec![fault]),
        "podAction" => actions::on_pods(&settings, repeats),
        "nodeAction" => actions::on_nodes(&settings, repeats),
        _ => Err(step
            .only_entry()
            .map_or_else(|rejection| rejection, |(_, field)| field.reject("recoup has no equivalent"))),
    };
    let actions = settings.at("actions").items();
    let only_checks = !actions.is_empty()
        && actions.iter().all(|action| action.entries().iter().all(|(key, _)| key.starts_with("check")));
    draft.add(step, key != "probeHTTP" && !only_checks, translated);
}

fn probe(probe: &Field<'_>) -> FieldResult<Item> {
    let path = format!("/{}", probe.at("endpoint").text()?.unwrap_or_default().trim_start_matches('/'));
    let service = probe.at("target").at("service");
    let address = probe.at("target").at("url");
    let mut check = Check { name: "probe".to_owned(), kind: "http", ..Check::default() };
    let mut differences = Vec::new();
    let mut is_https = false;
    if service.is_given() {
        let namespace = service.at("namespace").required()?;
        let name = service.at("name").required()?;
        let port = service.at("port").count()?.unwrap_or(80);
        check.settings = vec![
            ("service", scalar(&format!("{namespace}/{name}"))),
            ("port", port.to_string()),
            ("path", scalar(&path)),
        ];
        is_https = service.at("protocol").text()?.as_deref() == Some("https");
        differences.push("recoup sends this request from every worker node.".to_owned());
        check.name = name.clone();
        check.target = (namespace, Some(name));
    } else {
        check
            .settings
            .push(("url", url(&address, &format!("{}{path}", address.required()?.trim_end_matches('/')))?));
    }
    differences.push("recoup does not follow redirects.".to_owned());
    let method =
        probe.at("method").text()?.map(|method| method.to_uppercase()).filter(|method| method != "GET");
    let headers = probe.at("headers").items().into_iter();
    let headers = headers.map(|one| {
        Ok(header(
            &one.at("name").required()?,
            &one.at("value").text()?.unwrap_or_default(),
            &mut differences,
        ))
    });
    let headers = headers.collect::<FieldResult<Vec<_>>>()?;
    let is_insecure = probe.at("insecure").flag()? == Some(true)
        && (is_https || address.value.as_str().is_some_and(|url| url.starts_with("https")));
    differences.extend(method.iter().map(|method| {
        format!(
            "recoup sends this {method} request ten times per second. If that is unsafe, set a longer \
                 `period` on the stream."
        )
    }));
    let more = [
        ("method", method.as_deref().map(scalar)),
        ("headers", (!headers.is_empty()).then(|| mapping(&headers))),
        ("body", probe.at("body").text()?.as_deref().map(scalar)),
        (
            "tls",
            if is_insecure { Some("{insecure: true}".to_owned()) } else { is_https.then(|| "{}".to_owned()) },
        ),
        ("expect", Some(format!("{{status: {}}}", probe.at("code").count()?.unwrap_or(200)))),
    ];
    check.settings.extend(more.into_iter().filter_map(|(key, value)| Some((key, value?))));
    check.timeout = Some(probe.at("timeout").millis()?.unwrap_or(Duration::from_secs(1)));
    let delay = probe.at("delay").millis()?.unwrap_or(Duration::from_millis(100));
    check.retries = delay * probe.at("retries").count()?.unwrap_or(1).saturating_sub(1);
    // `count` is not needed, because recoup sends requests continuously.
    probe.skip(&["count"]);
    Ok(with(check, &differences))
}

fn kubectl(settings: &Field<'_>) -> FieldResult<Vec<Item>> {
    let payload = settings.at("payload");
    let objects = parse_manifests("", &payload.text()?.unwrap_or_default(), check_manifest);
    let objects = objects.map_err(|error| {
        payload.reject(error.0.first().map(|one| one.message.clone()).unwrap_or_default())
    })?;
    let stays = settings.at("autoDelete").flag()? == Some(false);
    // recoup needs no kubectl, and uses the kubeconfig's proxy.
    settings.skip(&["kubectlBinary", "proxy"]);
    match &*settings.at("action").required()? {
        _ if objects.is_empty() => Ok(Vec::new()),
        "apply" if objects.iter().any(|object| object["kind"] == "Secret") => {
            Err(payload
                .reject("recoup does not copy Secrets into a suite (apply the manifests with `files`)"))
        }
        "apply" => {
            let item = Item::from(Fault { key: "apply", objects, ..Fault::default() });
            let item = item.differs(true, "recoup does not overwrite existing objects.");
            Ok(vec![item.differs(stays, "The original leaves the objects in place. recoup removes them.")])
        }
        "delete" => Ok(objects
            .iter()
            .map(|manifest| {
                let is_global = manifest["kind"].as_str().is_some_and(|kind| {
                    kind.starts_with("Cluster") || kind.ends_with("WebhookConfiguration")
                });
                let object = ObjectRef::of_manifest(manifest, (!is_global).then_some("default"));
                let fault = Fault {
                    key: "delete",
                    fields: vec![("object", scalar(&object.to_string()))],
                    ..Fault::default()
                };
                Item::from(fault).differs(true, "recoup recreates the object at the end of the experiment.")
            })
            .collect()),
        _ => Err(settings.at("action").reject("expected `apply` or `delete`")),
    }
}

fn clone(settings: &Field<'_>) -> FieldResult<Item> {
    let source = settings.at("source").at("deployment");
    let namespace = source.at("namespace").required()?;
    let name = source.at("name").required()?;
    let only = |list: Field<'_>| {
        list.reject("recoup supports only clones with a single toxiproxy `latency` toxic on one port")
    };
    let mutations = settings.at("mutations");
    let toxics = |mutation: &Field<'_>| mutation.at("toxiproxy").at("toxics").items().len();
    let [mutation] = &mutations.items()[..] else { return Err(only(mutations)) };
    let Some(toxic) = mutation.at("toxiproxy").at("toxics").items().pop().filter(|_| toxics(mutation) == 1)
    else {
        return Err(only(mutations));
    };
    let attribute =
        toxic.at("toxicAttributes").items().into_iter().find(|one| one.value["name"] == "latency");
    let Some(attribute) = attribute.filter(|_| toxic.at("toxicType").take() == "latency") else {
        return Err(only(toxic));
    };
    attribute.skip(&["name"]);
    mutation.at("toxiproxy").skip(&["imageToxiproxy", "imageIptables", "toxiproxyCli", "user"]);
    let proxy = toxic.at("targetProxy");
    let port: u16 = proxy
        .required()?
        .trim_start_matches("auto")
        .parse()
        .map_err(|_| proxy.reject("expected a container port"))?;
    let fields = vec![
        ("deployment", scalar(&format!("{namespace}/{name}"))),
        ("replicas", settings.at("replicas").count()?.unwrap_or(1).to_string()),
        ("port", port.to_string()),
        ("delay", time(attribute.at("value").millis()?.unwrap_or_default())),
    ];
    let pods = Pods { namespace, deployment: Some(name), selector: None };
    let recovery = Some(Recovery::PodsStay(mapping(&pods.fields())));
    let fault = Fault { key: "clone", fields, lasts_to_the_end: true, recovery, ..Fault::default() };
    Ok(Item::from(fault).differs(
        true,
        "toxiproxy delays each response. recoup delays each round trip, so a request on a \
                        new connection is delayed twice.",
    ))
}
