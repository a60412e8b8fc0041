//! Resolves a name such as `deploy` or `Deployment.apps` to an API resource, as kubectl does.

use std::collections::BTreeSet;

use kube::{
    api::ApiResource,
    core::discovery::v2::{APIGroupDiscoveryList, APIResourceDiscovery},
};

/// A resource in one version of its group.
#[derive(Clone, Debug)]
pub struct Resource {
    pub api: ApiResource,
    pub namespaced: bool,
    /// Whether the resource has the `status` subresource.
    pub has_status: bool,
    /// The resource's kind, plural, singular and short names, in lower case.
    names: Vec<String>,
}

/// The resources of a cluster, in the order of their priority.
#[derive(Debug, Default)]
pub struct Resources {
    all: Vec<Resource>,
    /// The API groups whose discovery document the API server could not fetch, so that their resources may be
    /// missing. See `Freshness` in <https://github.com/kubernetes/api/blob/v0.35.0/apidiscovery/v2/types.go>.
    stale: Vec<String>,
}

impl Resources {
    /// Indexes the aggregated discovery responses of `/api` and `/apis`, in this order.
    pub fn new(lists: [APIGroupDiscoveryList; 2]) -> Resources {
        let mut found = Resources::default();
        for group in lists.into_iter().flat_map(|list| list.items) {
            let name = group.metadata.and_then(|metadata| metadata.name).unwrap_or_default();
            for version in group.versions {
                found.stale.extend((version.freshness.as_deref() == Some("Stale")).then(|| name.clone()));
                let number = version.version.unwrap_or_default();
                found
                    .all
                    .extend(version.resources.into_iter().filter_map(|one| resource(&name, &number, one)));
            }
        }
        found
    }

    /// Finds the resource `NAME` or `NAME.GROUP` in `version`, or in the preferred version. `NAME.` selects
    /// the core group.
    pub fn find(&self, kind: &str, version: Option<&str>) -> Option<&Resource> {
        let kind = kind.to_lowercase();
        let (name, group) = kind.split_once('.').map_or((&*kind, None), |(name, group)| (name, Some(group)));
        self.all.iter().find(|one| {
            one.names.iter().any(|known| known == name)
                && group.is_none_or(|group| group == one.api.group)
                && version.is_none_or(|version| version == one.api.version)
        })
    }

    /// All API versions and kinds, in the format of Helm's `.Capabilities.APIVersions`.
    pub fn api_versions(&self) -> BTreeSet<String> {
        let both = |Resource { api, .. }: &Resource| {
            [api.api_version.clone(), format!("{}/{}", api.api_version, api.kind)]
        };
        self.all.iter().flat_map(both).collect()
    }

    /// Whether `kind` belongs to an API group whose discovery document is stale.
    pub fn is_stale(&self, kind: &str) -> bool {
        kind.split_once('.').is_some_and(|(_, group)| self.stale.iter().any(|stale| stale == group))
    }
}

fn resource(group: &str, version: &str, listed: APIResourceDiscovery) -> Option<Resource> {
    let plural = listed.resource?;
    let kind = listed.response_kind?.kind?;
    let names = [kind.to_lowercase(), plural.clone()].into_iter();
    let names = names.chain(listed.singular_resource).chain(listed.short_names).collect();
    let api_version = if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") };
    let api = ApiResource { group: group.to_owned(), version: version.to_owned(), api_version, kind, plural };
    let has_status = listed.subresources.iter().any(|one| one.subresource.as_deref() == Some("status"));
    Some(Resource { api, has_status, namespaced: listed.scope.as_deref() == Some("Namespaced"), names })
}
