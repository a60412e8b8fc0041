//! Translates Chaos Toolkit's actions and probes.

use std::time::Duration;

use serde_json::Value;

use super::values::Values;
use crate::{
    draft::{Check, Fault, Item, Recovery},
    faults::{Pods, header, node_labelled, node_named, one_namespace, own_grace, url, with},
    source::{Field, FieldResult},
    text::{literal, mapping, scalar, time},
};

/// The function of chaostoolkit-kubernetes that an activity calls.
fn function(provider: &Field<'_>) -> FieldResult<String> {
    provider.skip(&["secrets"]);
    match &*provider.at("type").required()? {
        "python" if provider.at("module").required()?.starts_with("chaosk8s.") => {
            provider.at("func").required()
        }
        "python" => Err(provider
            .at("module")
            .reject("recoup translates only chaosk8s functions and cannot run Python")),
        "process" => Err(provider.reject("recoup does not translate commands")),
        _ => Err(provider.reject("recoup translates HTTP requests only in probes")),
    }
}

fn namespace(arguments: &Field<'_>, values: &Values<'_>) -> FieldResult<String> {
    let field = arguments.at("ns");
    one_namespace(&field, values.text(&field)?.or(Some("default".to_owned())))
}

fn pods(arguments: &Field<'_>, values: &Values<'_>) -> FieldResult<Pods> {
    Ok(Pods {
        namespace: namespace(arguments, values)?,
        selector: values.text(&arguments.at("label_selector"))?,
        deployment: None,
    })
}

pub fn action(activity: &Field<'_>, values: &Values<'_>) -> FieldResult<Item> {
    let provider = activity.at("provider");
    let arguments = provider.at("arguments");
    let name = || values.required(&arguments.at("name"));
    let object = |kind: &str| {
        Ok(("object", scalar(&format!("{}/{kind}/{}", namespace(&arguments, values)?, name()?))))
    };
    let (key, fields) = match &*function(&provider)? {
        "terminate_pods" => return terminate(&arguments, values),
        "scale_deployment" | "scale_microservice" => {
            let replicas = values
                .count(&arguments.at("replicas"))?
                .ok_or_else(|| arguments.at("replicas").reject("this field is required"))?;
            ("scale", vec![object("deployment")?, ("replicas", replicas.to_string())])
        }
        "delete_deployment" => ("delete", vec![object("deployment")?]),
        "delete_service" | "remove_service_endpoint" => ("delete", vec![object("service")?]),
        "cordon_node" => ("cordon", vec![("on", node(&arguments, values)?)]),
        "drain_nodes" => return drain(&arguments, values),
        _ => return Err(provider.at("func").reject("recoup does not translate this function")),
    };
    Ok(Item::from(Fault { key, fields, ..Fault::default() })
        .differs(true, "recoup undoes this step at the end of the experiment."))
}

/// Translates the target node of an action. Without `count`, Chaos Toolkit acts on every node that the
/// selector matches.
fn node(arguments: &Field<'_>, values: &Values<'_>) -> FieldResult<String> {
    let name = arguments.at("name");
    let labels = arguments.at("label_selector");
    let is_one = values.count(&arguments.at("count"))? == Some(1);
    match values.text(&labels)? {
        None => Ok(node_named(&values.required(&name)?)),
        Some(_) if name.is_given() => {
            Err(labels.reject("recoup selects a node by name or by label, but not by both"))
        }
        Some(selector) if is_one || selector.starts_with("kubernetes.io/hostname=") => {
            node_labelled(&labels, &selector)
        }
        Some(_) => Err(labels.reject("a step can target only one node, but this selector may match several")),
    }
}

fn drain(arguments: &Field<'_>, values: &Values<'_>) -> FieldResult<Item> {
    let within = arguments.at("timeout").seconds()?.unwrap_or(Duration::from_secs(120));
    let empty_dir =
        if arguments.at("delete_pods_with_local_storage").flag()? == Some(true) { "evict" } else { "keep" };
    let fields =
        vec![("on", node(arguments, values)?), ("within", time(within)), ("emptyDir", empty_dir.to_owned())];
    let fault = Fault {
        key: "drain",
        fields,
        recovery: Some(Recovery::Gone),
        within: Some(within),
        ..Fault::default()
    };
    Ok(Item::from(fault)
        .differs(true, "recoup retries rejected evictions, and uncordons the node at the end."))
}

fn terminate(arguments: &Field<'_>, values: &Values<'_>) -> FieldResult<Item> {
    let number = values.count(&arguments.at("qty"))?.unwrap_or(1);
    let is_share = arguments.at("mode").text()?.as_deref() == Some("percentage");
    let is_all = arguments.at("all").flag()? == Some(true);
    let amount = match (is_all, is_share) {
        (true, _) => ("share", "100%".to_owned()),
        (false, true) => ("share", format!("{number}%")),
        (false, false) => ("count", number.to_string()),
    };
    let grace = arguments.at("grace_period");
    let grace = if grace.take() == -1 { None } else { grace.seconds()? };
    let how = grace.map_or(Some(own_grace()), |grace| (!grace.is_zero()).then(|| ("grace", time(grace))));
    arguments.skip(&["order"]);
    let is_ordered = arguments.at("rand").flag()? != Some(true) && !is_all;
    Ok(Item::from(pods(arguments, values)?.kill(amount, how)).differs(
        is_ordered,
        "Chaos Toolkit selects pods in order. recoup selects ready pods at random, using the run's seed.",
    ))
}

pub fn probe(activity: &Field<'_>, values: &Values<'_>) -> FieldResult<Item> {
    let provider = activity.at("provider");
    let tolerance = activity.at("tolerance");
    let name = activity.at("name").text()?.unwrap_or_default();
    if provider.value["type"] == "http" {
        return http(name, &provider, &tolerance, values);
    }
    let arguments = provider.at("arguments");
    match &*function(&provider)? {
        "count_pods" if arguments.at("phase").text()?.is_none_or(|phase| phase == "Running") => {
            let least = if tolerance.items().len() == 2 {
                tolerance.items().swap_remove(0)
            } else {
                tolerance.clone()
            };
            let least = least
                .count()?
                .filter(|count| *count > 0)
                .ok_or_else(|| tolerance.reject("expected a minimum pod count of at least 1"))?;
            tolerance.take();
            Ok(Item::from(pods(&arguments, values)?.count(&name, least))
                .differs(true, "recoup counts only ready pods, and treats the count as a minimum."))
        }
        "deployment_available_and_healthy" | "microservice_available_and_healthy" => {
            Err(provider.at("func").reject(
                "this probe does not specify how many pods must be ready (declare a `pods` stream \
                     instead)",
            ))
        }
        _ => Err(provider.at("func").reject("recoup does not translate this function")),
    }
}

fn http(name: String, provider: &Field<'_>, tolerance: &Field<'_>, values: &Values<'_>) -> FieldResult<Item> {
    provider.skip(&["type", "secrets"]);
    let mut differences = vec!["recoup does not follow redirects.".to_owned()];
    let address = values.required(&provider.at("url"))?;
    let mut settings = vec![("url", url(&provider.at("url"), &address)?)];
    if let Some(method) =
        provider.at("method").text()?.map(|method| method.to_uppercase()).filter(|method| method != "GET")
    {
        differences.push(format!(
            "recoup sends this {method} request ten times per second. If that is unsafe, set a longer \
             `period` on the stream."
        ));
        settings.push(("method", scalar(&method)));
    }
    let mut headers = Vec::new();
    for (name, field) in provider.at("headers").entries() {
        headers.push(match values.variable(&field.text()?.unwrap_or_default()) {
            Some((prefix, variable)) => {
                (scalar(name), mapping(&[("env", scalar(&variable)), ("prefix", scalar(&prefix))]))
            }
            None => header(name, &values.text(&field)?.unwrap_or_default(), &mut differences),
        });
    }
    settings.extend((!headers.is_empty()).then(|| ("headers", mapping(&headers))));
    let is_insecure = provider.at("verify_tls").flag()? == Some(false) && address.starts_with("https");
    settings.extend(is_insecure.then(|| ("tls", "{insecure: true}".to_owned())));
    settings.push(("expect", expectation(tolerance, &mut differences)?));
    // A list contains the connect timeout and the read timeout.
    let limits = Some(provider.at("timeout").items())
        .filter(|parts| !parts.is_empty())
        .unwrap_or_else(|| vec![provider.at("timeout")]);
    let timeout = limits
        .iter()
        .map(Field::seconds)
        .collect::<FieldResult<Option<Vec<_>>>>()?
        .map(|parts| parts.iter().sum());
    differences.extend(timeout.is_none().then(|| {
        "The original request has no timeout. recoup counts a response that takes more than 1 s as an \
         outage."
            .to_owned()
    }));
    Ok(with(Check { name, kind: "http", settings, timeout, ..Check::default() }, &differences))
}

fn expectation(tolerance: &Field<'_>, differences: &mut Vec<String>) -> FieldResult<String> {
    let statuses = |list: &Field<'_>| {
        list.items()
            .iter()
            .map(|one| one.count().map(Option::unwrap_or_default))
            .collect::<FieldResult<Vec<u32>>>()
    };
    let listed = |statuses: Vec<u32>| format!("{{status: {statuses:?}}}");
    let range = |ends: Vec<u32>| match ends[..] {
        [low, high] if low <= high && high - low < 100 => Ok(listed((low..=high).collect())),
        _ => Err(tolerance.reject("expected a range of at most 100 status codes")),
    };
    match tolerance.value {
        Value::Number(_) => Ok(format!("{{status: {}}}", tolerance.count()?.unwrap_or_default())),
        Value::Array(ends) if ends.len() == 2 => {
            differences.push("A tolerance with two values is treated as a range of status codes.".to_owned());
            range(statuses(tolerance)?)
        }
        Value::Array(_) => Ok(listed(statuses(tolerance)?)),
        _ if tolerance.at("type").take() == "range" && tolerance.at("target").take() == "status" => {
            range(statuses(&tolerance.at("range"))?)
        }
        _ if tolerance.value["type"] == "regex" && tolerance.at("target").take() == "body" => {
            let pattern = tolerance.at("pattern").required()?;
            let text = literal(&pattern).filter(|text| *text == pattern).ok_or_else(|| {
                tolerance.at("pattern").reject("recoup does not support regular expressions")
            })?;
            differences.push("recoup also requires a 2xx status code.".to_owned());
            Ok(mapping(&[("body", scalar(&text))]))
        }
        _ => Err(tolerance.reject("recoup can check only the status code and a substring of the body")),
    }
}
