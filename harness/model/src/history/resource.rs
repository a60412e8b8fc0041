//! The API resources that the history can contain.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! resources {
    ($($kind:ident: $api_version:literal $plural:literal,)*) => {
        /// An API resource, named after its kind. `Canary` is the custom resource of the canaries.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "named after the Kubernetes API")]
        pub enum Resource {
            #[default]
            $($kind,)*
        }

        impl Resource {
            /// All resources.
            pub const ALL: &[Resource] = &[$(Resource::$kind),*];

            /// The `apiVersion`, the kind and the plural name.
            pub fn names(self) -> (&'static str, &'static str, &'static str) {
                match self {
                    $(Resource::$kind => ($api_version, stringify!($kind), $plural),)*
                }
            }
        }
    };
}

resources! {
    Pod: "v1" "pods",
    Node: "v1" "nodes",
    Namespace: "v1" "namespaces",
    Service: "v1" "services",
    Endpoints: "v1" "endpoints",
    EndpointSlice: "discovery.k8s.io/v1" "endpointslices",
    Deployment: "apps/v1" "deployments",
    ReplicaSet: "apps/v1" "replicasets",
    StatefulSet: "apps/v1" "statefulsets",
    DaemonSet: "apps/v1" "daemonsets",
    Job: "batch/v1" "jobs",
    CronJob: "batch/v1" "cronjobs",
    PodDisruptionBudget: "policy/v1" "poddisruptionbudgets",
    ResourceQuota: "v1" "resourcequotas",
    PersistentVolumeClaim: "v1" "persistentvolumeclaims",
    ConfigMap: "v1" "configmaps",
    PodTemplate: "v1" "podtemplates",
    Canary: "canaries.recoup.dev/v1" "canaries",
    PersistentVolume: "v1" "persistentvolumes",
    ControllerRevision: "apps/v1" "controllerrevisions",
    ServiceAccount: "v1" "serviceaccounts",
    Secret: "v1" "secrets",
}

impl Resource {
    /// The resources that are watched in the user's namespaces.
    pub const OF_APPLICATIONS: &[Resource] = &[
        Resource::Pod,
        Resource::Service,
        Resource::EndpointSlice,
        Resource::Deployment,
        Resource::ReplicaSet,
        Resource::StatefulSet,
        Resource::DaemonSet,
        Resource::Job,
        Resource::CronJob,
        Resource::PodDisruptionBudget,
        Resource::ResourceQuota,
    ];

    /// Finds the resource of an `apiVersion` and a kind.
    pub fn find(api_version: &str, kind: &str) -> Option<Resource> {
        Resource::ALL.iter().copied().find(|one| (one.names().0, one.names().1) == (api_version, kind))
    }

    /// Finds the resource of `KIND/NAME`.
    pub fn of_name(name: &str) -> Option<Resource> {
        let (kind, _) = name.split_once('/')?;
        Resource::ALL.iter().copied().find(|resource| resource.names().1 == kind)
    }

    /// Whether an experiment records the history of the resource. Of the others, it reads only the final state.
    pub fn has_history(self) -> bool {
        !matches!(
            self,
            Resource::PersistentVolume
                | Resource::ControllerRevision
                | Resource::ServiceAccount
                | Resource::Secret
        )
    }

    /// The kind with its API group, for example `Deployment.apps`.
    pub fn qualified_kind(self) -> String {
        format!("{}.{}", self.names().1, self.group())
    }

    /// The API group, which is empty for the core group.
    pub fn group(self) -> &'static str {
        self.names().0.split_once('/').map_or("", |(group, _)| group)
    }

    /// Whether the objects belong to a namespace.
    pub fn is_namespaced(self) -> bool {
        !matches!(self, Resource::Node | Resource::Namespace | Resource::PersistentVolume)
    }

    /// The objects in one namespace.
    pub fn in_namespace(self, namespace: &str) -> WatchTarget {
        WatchTarget { resource: self, namespace: Some(namespace.to_owned()) }
    }

    /// The objects in the whole cluster.
    pub fn in_cluster(self) -> WatchTarget {
        WatchTarget { resource: self, namespace: None }
    }
}

/// The objects that one watch covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WatchTarget {
    /// The resource.
    pub resource: Resource,
    /// The namespace, or `None` for the whole cluster.
    pub namespace: Option<String>,
}

impl WatchTarget {
    /// Whether the watch covers a resource in a namespace.
    pub fn covers(&self, resource: Resource, namespace: &str) -> bool {
        self.resource == resource && self.namespace.as_ref().is_none_or(|own| own == namespace)
    }
}

impl fmt::Display for WatchTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.resource.names().2)?;
        self.namespace.iter().try_for_each(|namespace| write!(f, " in {namespace}"))
    }
}
