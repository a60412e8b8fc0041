//! API requests, described by their RBAC attributes, and the matchers that select them.

use std::{fmt, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::similar::choices;

/// The verbs of the API.
pub const VERBS: [&str; 8] =
    ["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"];

/// The attributes of an API request. The request's headers, query string and body are not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiRequest {
    /// One of [`VERBS`].
    pub verb: String,
    /// The API group; empty for the core group.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// The resource, for example `pods`, or a non-resource path, for example `/version`.
    pub resource: String,
    /// The subresource, for example `status`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subresource: String,
    /// The namespace. Empty for a request across all namespaces, or for a cluster-scoped object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The object's name, from the path or from a field selector. A `create` has none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// A hash of the request's selectors, which distinguishes two watches of the same resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selectors: Option<u32>,
    /// Whether the request sets `timeoutSeconds`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_timeout: bool,
    /// Whether the request is a dry run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

impl ApiRequest {
    /// True for a watch.
    pub fn is_watch(&self) -> bool {
        self.verb == "watch"
    }

    /// Whether the request changes a stored object. Access reviews and token requests do not.
    pub fn is_write(&self) -> bool {
        let is_question = ["authentication.k8s.io", "authorization.k8s.io"].contains(&self.group.as_str())
            || ["token", "exec", "attach", "portforward", "proxy"].contains(&self.subresource.as_str());
        !["get", "list", "watch"].contains(&self.verb.as_str()) && !is_question && !self.dry_run
    }

    /// Whether the request is for a Lease or an Event. Such requests do not count as the application's work.
    pub fn is_bookkeeping(&self) -> bool {
        ["events", "leases"].contains(&self.resource.as_str())
    }

    /// How long a built-in controller waits after this request has failed `failures` times. Every failure doubles the delay,
    /// even if an event and not a retry caused the request. See `DefaultTypedControllerRateLimiter` in client-go, and
    /// `defaultSyncBackOff` in
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/endpointslice/endpointslice_controller.go>.
    pub fn backoff_after(&self, failures: u32) -> Duration {
        let first = Duration::from_millis(if self.resource == "endpointslices" { 1000 } else { 5 });
        first * (1 << failures.saturating_sub(1).min(20))
    }

    /// The verb and the resource, for example `patch pods/status`.
    pub fn kind(&self) -> String {
        let slash = if self.subresource.is_empty() { "" } else { "/" };
        format!("{} {}{slash}{}", self.verb, self.resource, self.subresource)
    }
}

/// Formats the request, for example `patch endpoints db/pg` or `watch pods in db`.
impl fmt::Display for ApiRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind())?;
        match (self.namespace.as_str(), self.name.as_str()) {
            ("", "") => Ok(()),
            ("", name) => write!(f, " {name}"),
            (namespace, "") => write!(f, " in {namespace}"),
            (namespace, name) => write!(f, " {namespace}/{name}"),
        }
    }
}

/// A single value, or a list of values of which any may match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
pub enum AnyOf {
    /// Matches this value.
    One(String),
    /// Matches any of these values.
    List(Vec<String>),
}

impl AnyOf {
    /// The values that match.
    pub fn words(&self) -> &[String] {
        match self {
            AnyOf::One(word) => std::slice::from_ref(word),
            AnyOf::List(words) => words,
        }
    }
}

/// Selects API requests. Each field takes a string or a list of strings. An omitted field matches every
/// request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestMatch {
    /// The RBAC verb: `get`, `list`, `watch`, `create`, `update`, `patch`, `delete` or `deletecollection`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verb: Option<AnyOf>,
    /// The plural resource name, optionally with its API group, for example `pods` or `widgets.example.com`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<AnyOf>,
    /// The subresource, for example `status` or `binding`. Use `""` to match only the main resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subresource: Option<AnyOf>,
    /// The namespace in the request's path. A request for all namespaces has no namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<AnyOf>,
    /// The object's name in the request's path or field selector. A `create` request has no name there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<AnyOf>,
    /// Only for a `requests` step: the number of the action, counted from 1, in the next `exercise` step that
    /// activates the rule. The rule stops when that exercise finishes, if it has not stopped earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_action: Option<u32>,
}

impl RequestMatch {
    fn fields(&self) -> [(&'static str, &Option<AnyOf>); 5] {
        let RequestMatch { verb, resource, subresource, namespace, name, .. } = self;
        [
            ("verb", verb),
            ("resource", resource),
            ("subresource", subresource),
            ("namespace", namespace),
            ("name", name),
        ]
    }

    /// Whether no field is set, so that every request matches.
    pub fn is_empty(&self) -> bool {
        *self == RequestMatch::default()
    }

    /// Whether a request with this verb can match.
    pub fn allows(&self, verb: &str) -> bool {
        self.verb.as_ref().is_none_or(|verbs| verbs.words().iter().any(|word| word == verb))
    }

    /// Whether `request` matches every field that is set.
    pub fn matches(&self, request: &ApiRequest) -> bool {
        let has = |field: &Option<AnyOf>, value: &str| {
            field.as_ref().is_none_or(|any| any.words().iter().any(|word| word == value))
        };
        self.allows(&request.verb)
            && (has(&self.resource, &request.resource)
                || has(&self.resource, &format!("{}.{}", request.resource, request.group)))
            && has(&self.subresource, &request.subresource)
            && has(&self.namespace, &request.namespace)
            && has(&self.name, &request.name)
    }

    /// Validates the match in the field `at`. `reject_if` takes a condition, the field and a message.
    pub fn check(&self, at: &str, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        for (field, any) in self.fields() {
            let (Some(any), at) = (any, format!("{at}.{field}")) else { continue };
            reject_if(
                any.words().is_empty(),
                &at,
                "is empty, so no request would match: omit the field to match all requests",
            );
            for message in any.words().iter().filter_map(|word| mistake_in(field, word)) {
                reject_if(true, &at, &message);
            }
        }
    }
}

/// Whether `word` is an unknown verb or a malformed resource name.
fn is_malformed(field: &str, word: &str) -> bool {
    match field {
        "verb" => !VERBS.contains(&word),
        "resource" => word.contains(char::is_uppercase) || word.find('/').is_some_and(|at| at > 0),
        _ => false,
    }
}

/// Why a word in a field of a `match` can never match.
fn mistake_in(field: &str, word: &str) -> Option<String> {
    const METHODS: [(&str, &str); 2] = [("post", "create"), ("put", "update")];
    const COMMON: [&str; 16] = [
        "configmaps",
        "cronjobs",
        "daemonsets",
        "deployments",
        "endpointslices",
        "events",
        "ingresses",
        "jobs",
        "leases",
        "nodes",
        "persistentvolumeclaims",
        "pods",
        "replicasets",
        "secrets",
        "services",
        "statefulsets",
    ];
    let lower = word.to_lowercase();
    match field {
        _ if word == "*" => Some("does not support `*`: omit the field to match all requests".to_owned()),
        "verb" if is_malformed(field, word) => {
            Some(match METHODS.iter().find(|(method, _)| *method == lower) {
                Some((_, verb)) => {
                    format!("{word} is an HTTP method: use the Kubernetes verb `{verb}`")
                }
                None => format!("unknown verb {word:?}; {}", choices(word, &VERBS)),
            })
        }
        "resource" if is_malformed(field, word) => Some(
            "must be a lower-case plural, for example `pods`; put a subresource in `subresource`".to_owned(),
        ),
        "resource" => {
            let singular = word.strip_suffix(".apps").unwrap_or(word);
            let plural =
                COMMON.iter().find(|plural| matches!(plural.strip_prefix(singular), Some("s" | "es")))?;
            Some(format!("must be the plural: write `{plural}`"))
        }
        "subresource" if word != lower => Some(format!("must be in lower case: write `{lower}`")),
        _ => None,
    }
}

/// Lists the fields that are set, for example `verb patch, resource endpoints`.
impl fmt::Display for RequestMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let given = self.fields().into_iter().filter_map(|(field, any)| {
            let words = any.as_ref()?.words().iter().map(|word| if word.is_empty() { "none" } else { word });
            Some(format!("{field} {}", words.collect::<Vec<_>>().join(" or ")))
        });
        let given = given.chain(self.from_action.map(|action| format!("from action {action}")));
        f.write_str(&given.collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn every_given_field_must_match() {
        let request = json!({"verb": "patch", "group": "apps", "resource": "deployments", "subresource": "status", "name": "a"});
        let request: ApiRequest = from_value(request).unwrap();
        let matches = |given| from_value::<RequestMatch>(given).unwrap().matches(&request);
        assert!(
            matches(json!({})) && matches(json!({"verb": ["update", "patch"], "resource": "deployments"}))
        );
        assert!(matches(json!({"resource": "deployments.apps", "subresource": "status", "name": "a"})));
        for other in [
            json!({"verb": "get"}),
            json!({"resource": "deployments.example.com"}),
            json!({"subresource": ""}),
            json!({"namespace": "shop"}),
            json!({"name": "b"}),
        ] {
            assert!(!matches(other.clone()), "{other}");
        }
    }
}
