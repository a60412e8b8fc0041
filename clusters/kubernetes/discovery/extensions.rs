//! Finds the servers that the API servers call: aggregated APIs, and the webhooks without which requests fail.

use recoup_model::cluster::observation::Failure;
use serde::Deserialize;
use serde_json::Value;

use crate::kubernetes::{
    client::api::{REQUEST_TIMEOUT, Server},
    objects::json::{items, text},
};

/// The page size for CRDs, whose schemas can have a megabyte each.
const CRD_PAGE: u32 = 25;

/// A server that extends the API.
#[derive(Clone, Debug)]
pub enum Extension {
    /// An APIService with a Service.
    Api(Value),
    /// An entry of a webhook configuration, with `failurePolicy: Fail`.
    Admission(Value),
    /// The `clientConfig.service` of the conversion webhook of one or more CRDs.
    Conversion(Value),
}

impl Extension {
    /// The name in risks and streams, for example `APIService v1beta1.metrics.k8s.io`.
    pub fn object(&self) -> String {
        match self {
            Extension::Api(api) => format!("APIService {}", text(&api["metadata"]["name"])),
            Extension::Admission(webhook) => format!("Webhook {}", text(&webhook["name"])),
            Extension::Conversion(service) => {
                format!("ConversionWebhook {}/{}", text(&service["namespace"]), text(&service["name"]))
            }
        }
    }

    /// The name in sentences.
    pub fn title(&self) -> String {
        match self {
            Extension::Api(api) => format!("the aggregated API {}", text(&api["metadata"]["name"])),
            Extension::Admission(webhook) => {
                format!("the mandatory admission webhook {}", text(&webhook["name"]))
            }
            Extension::Conversion(service) => format!("the conversion webhook {}", text(&service["name"])),
        }
    }

    /// Whether it affects only custom resources.
    pub fn guards_only_own_objects(&self) -> bool {
        const BUILT_IN: [&str; 17] = [
            "admissionregistration",
            "apiextensions",
            "apiregistration",
            "authentication",
            "authorization",
            "certificates",
            "coordination",
            "discovery",
            "events",
            "flowcontrol.apiserver",
            "networking",
            "node",
            "rbac.authorization",
            "resource",
            "scheduling",
            "storage",
            "storagemigration",
        ];
        // The group of a custom resource must have a dot.
        let is_custom = |group: &str| {
            group.contains('.') && !group.strip_suffix(".k8s.io").is_some_and(|name| BUILT_IN.contains(&name))
        };
        match self {
            // Discovery is incomplete for all clients, and no namespace can be deleted.
            Extension::Api(_) => false,
            Extension::Conversion(_) => true,
            Extension::Admission(webhook) => {
                items(&webhook["rules"]).flat_map(|rule| items(&rule["apiGroups"])).map(text).all(is_custom)
            }
        }
    }

    /// The reference to its Service. Null for a webhook with a URL.
    pub fn service(&self) -> &Value {
        match self {
            Extension::Api(api) => &api["spec"]["service"],
            Extension::Admission(webhook) => &webhook["clientConfig"]["service"],
            Extension::Conversion(service) => service,
        }
    }
}

pub async fn aggregated_apis(server: &Server) -> Result<Vec<Extension>, Failure> {
    let all: Vec<Value> = server.list("/apis/apiregistration.k8s.io/v1/apiservices", REQUEST_TIMEOUT).await?;
    Ok(all.into_iter().filter(|api| api["spec"]["service"].is_object()).map(Extension::Api).collect())
}

pub async fn admission_webhooks(server: &Server) -> Result<Vec<Extension>, Failure> {
    let mut found: Vec<Extension> = Vec::new();
    for phase in ["mutating", "validating"] {
        let path = format!("/apis/admissionregistration.k8s.io/v1/{phase}webhookconfigurations");
        let configurations: Vec<Value> = server.list(path, REQUEST_TIMEOUT).await?;
        let webhooks = configurations.iter().flat_map(|configuration| items(&configuration["webhooks"]));
        let mandatory = webhooks
            .filter(|webhook| webhook["failurePolicy"] != "Ignore" && webhook["rules"][0].is_object());
        found.extend(mandatory.cloned().map(Extension::Admission));
    }
    Ok(found)
}

#[derive(Deserialize)]
struct Crd {
    spec: CrdSpec,
}

#[derive(Deserialize)]
struct CrdSpec {
    #[serde(default)]
    conversion: Value,
}

pub async fn conversion_webhooks(server: &Server) -> Result<Vec<Extension>, Failure> {
    let path: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    let crds: Vec<Crd> = server.list_in_pages_of(CRD_PAGE, path, REQUEST_TIMEOUT).await?;
    let services = crds.iter().map(|crd| &crd.spec.conversion["webhook"]["clientConfig"]["service"]);
    let mut found: Vec<Extension> =
        services.filter(|service| service.is_object()).cloned().map(Extension::Conversion).collect();
    found.sort_by_key(Extension::object);
    found.dedup_by_key(|extension| extension.object());
    Ok(found)
}
