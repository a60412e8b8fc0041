//! Chooses the ingress controller: the cluster's own or, on clusters that recoup created, a stand-in.

use k8s_openapi::api::networking::v1::IngressClass;
use recoup_node::INGRESS_CLASS;

use crate::{
    ClusterError,
    error::while_doing,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        objects::states::name,
    },
};

pub(super) const CLASSES: &str = "/apis/networking.k8s.io/v1/ingressclasses";
/// The annotation that marks the default IngressClass; see `AnnotationIsDefaultIngressClass` in
/// <https://github.com/kubernetes/api/blob/v0.35.0/networking/v1/well_known_annotations.go>.
const DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";
/// The name prefixes of controllers that create a load balancer or another external resource for each
/// Ingress. The cluster's owner may be billed for these resources.
const CLOUD_CONTROLLERS: [&str; 8] = [
    "ingress.k8s.aws/",
    "eks.amazonaws.com/",
    "azure/application-gateway",
    "alb.networking.azure.io/",
    "k8s.io/ingress-gce",
    "oci.oraclecloud.com/",
    "ingress.k8s.alibabacloud/",
    "tailscale.com/",
];

/// The controller that serves Ingresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IngressController {
    /// The cluster's own controller, with the name of its IngressClass.
    Class(String),
    /// recoup's stand-in controller, with the name of the proxy image in which it runs.
    StandIn(String),
}

impl IngressController {
    pub fn class(&self) -> &str {
        match self {
            IngressController::Class(name) => name,
            IngressController::StandIn(_) => INGRESS_CLASS,
        }
    }
}

/// Selects the requested IngressClass or, if none is requested, the only or the default IngressClass. If the
/// cluster has no IngressClass, selects the stand-in controller in the image `proxy`.
///
/// The IngressClass of a cloud provider is used only on request. The second result contains a message for
/// each such class that was skipped.
///
/// # Errors
/// If the requested IngressClass does not exist.
pub async fn find(
    lb: &Server,
    desired: Option<&str>,
    proxy: Option<&str>,
) -> Result<(Option<IngressController>, Vec<String>), ClusterError> {
    let classes = match lb.list::<IngressClass>(CLASSES, REQUEST_TIMEOUT).await {
        Ok(classes) => classes,
        Err(failure) if failure.status == Some(404) => Vec::new(),
        // A 403 is an error if a class was requested, because recoup cannot check that the class exists.
        Err(failure) if failure.status == Some(403) && desired.is_none() => Vec::new(),
        Err(failure) => return Err(while_doing("list the IngressClasses")(failure)),
    };
    let (of_clouds, classes): (Vec<IngressClass>, Vec<IngressClass>) =
        classes.into_iter().partition(|class| desired.is_none() && is_of_cloud(class));
    let unused = of_clouds.iter().map(|class| {
        let class = name(&class.metadata);
        format!(
            "the IngressClass {class} may create billed resources, so it is tested only with \
             --ingress-class {class}"
        )
    });
    let is_default = |class: &&IngressClass| {
        class.metadata.annotations.iter().flatten().any(|(key, value)| key == DEFAULT && value == "true")
    };
    let defaults: Vec<&str> = classes.iter().filter(is_default).map(|class| name(&class.metadata)).collect();
    let classes: Vec<&str> = classes.iter().map(|class| name(&class.metadata)).collect();
    Ok((choose(desired, &classes, &defaults, proxy)?, unused.collect()))
}

fn is_of_cloud(class: &IngressClass) -> bool {
    let controller = class.spec.as_ref().and_then(|spec| spec.controller.as_deref()).unwrap_or_default();
    CLOUD_CONTROLLERS.iter().any(|begin| controller.starts_with(begin))
}

fn choose(
    desired: Option<&str>,
    classes: &[&str],
    defaults: &[&str],
    proxy: Option<&str>,
) -> Result<Option<IngressController>, ClusterError> {
    let class = |name: &str| Ok(Some(IngressController::Class(name.to_owned())));
    match (desired, classes, defaults) {
        (Some(desired), ..) if classes.contains(&desired) => class(desired),
        (Some(desired), ..) => Err(ClusterError::Missing {
            missing: format!("there is no IngressClass {desired:?}"),
            remedy: "run `kubectl get ingressclasses` to list the available classes".to_owned(),
        }),
        (None, [only], _) | (None, _, [only]) => class(only),
        (None, [], _) => Ok(proxy.map(|proxy| IngressController::StandIn(proxy.to_owned()))),
        (None, ..) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_users_controller_is_used_and_a_stand_in_only_if_there_is_none() {
        let class = |name: &str| Some(IngressController::Class(name.to_owned()));
        let proxy = Some("kindest/haproxy:v1");
        let choose = |desired, classes: &[&str]| {
            let defaults: Vec<&str> = classes.iter().copied().filter(|class| class.ends_with('!')).collect();
            choose(desired, classes, &defaults, proxy).map_err(|error| error.to_string())
        };
        assert_eq!(choose(None, &[]), Ok(Some(IngressController::StandIn("kindest/haproxy:v1".to_owned()))));
        assert_eq!(choose(None, &["nginx"]), Ok(class("nginx")));
        assert_eq!(choose(None, &["nginx", "traefik"]), Ok(None), "the user must choose the class");
        assert_eq!(choose(None, &["nginx", "traefik!"]), Ok(class("traefik!")), "the default one");
        assert_eq!(choose(None, &["nginx!", "traefik!"]), Ok(None));
        assert_eq!(choose(Some("traefik"), &["nginx", "traefik"]), Ok(class("traefik")));
        let unknown = choose(Some("x"), &["nginx"]).unwrap_err();
        assert!(unknown.contains("there is no IngressClass \"x\""), "{unknown}");
    }
}
