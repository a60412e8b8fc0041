//! Derives a request's verb, resource and name from its method and URL, as the API server does. See
//! `NewRequestInfo` in
//! <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/endpoints/request/requestinfo.go>.

use hyper::{Method, Uri};
use percent_encoding::percent_decode_str;
use recoup_model::{cluster::request::ApiRequest, hash};

/// The maximum length of a recorded name. Longer path segments are truncated.
const LONGEST: usize = 253;

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn parameter(uri: &Uri, name: &str) -> Option<String> {
    let mut pairs = uri.query()?.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| decode(value))
}

/// Parses the attributes of a request.
pub fn read(method: &Method, uri: &Uri) -> ApiRequest {
    let parts: Vec<&str> = uri.path().split('/').filter(|part| !part.is_empty()).collect();
    let short = |text: &str| decode(text).chars().take(LONGEST).collect::<String>();
    let (group, rest) = match &parts[..] {
        ["api", _, rest @ ..] if !rest.is_empty() => ("", rest),
        ["apis", group, _, rest @ ..] if !rest.is_empty() => (*group, rest),
        _ => {
            let verb = method.as_str().to_lowercase();
            let resource = short(uri.path());
            return ApiRequest { verb, resource, ..ApiRequest::default() };
        }
    };
    let (by_path, rest) = match rest {
        ["watch", rest @ ..] => (true, rest),
        rest => (false, rest),
    };
    let (namespace, rest) = match rest {
        ["namespaces", _, "status" | "finalize"] => ("", rest),
        ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
        rest => ("", rest),
    };
    let segment = |index: usize| short(rest.get(index).unwrap_or(&""));
    let resource = segment(0);
    let mut name = segment(1);
    let subresource = segment(2);
    let watches = parameter(uri, "watch").is_some_and(|on| !["0", "false"].contains(&&*on.to_lowercase()));
    let verb = match *method {
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE if name.is_empty() => "deletecollection",
        Method::DELETE => "delete",
        _ if by_path || (watches && name.is_empty()) => "watch",
        _ if name.is_empty() => "list",
        _ => "get",
    };
    let fields = parameter(uri, "fieldSelector").unwrap_or_default();
    let labels = parameter(uri, "labelSelector").unwrap_or_default();
    if let Some(only) = fields.split(',').find_map(|term| term.strip_prefix("metadata.name=")) {
        name = short(only.trim_start_matches('='));
    }
    // Clients may write the terms in any order.
    let terms = fields.split(',').chain(labels.split(',')).filter(|term| !term.is_empty());
    let selectors = terms.map(|term| hash::stable(0, term) as u32).reduce(u32::wrapping_add);
    let verb = verb.to_owned();
    let group = short(group);
    let namespace = short(namespace);
    let has_timeout = parameter(uri, "timeoutSeconds").is_some();
    let dry_run = parameter(uri, "dryRun").is_some();
    ApiRequest { verb, group, resource, subresource, namespace, name, selectors, has_timeout, dry_run }
}

/// Returns `timeoutSeconds`, after which the server closes a watch.
pub fn timeout(uri: &Uri) -> Option<u32> {
    parameter(uri, "timeoutSeconds")?.parse().ok()
}

/// Rewrites the URL of a list so that it returns the state at exactly `revision`.
///
/// Returns `None` unless an API server could legitimately serve that state: the list must have the semantics
/// "Any", or "Not older than" a resourceVersion up to `revision`. See
/// <https://kubernetes.io/docs/reference/using-api/api-concepts/#resource-versions>.
pub fn at_revision(uri: &Uri, revision: u64) -> Option<Uri> {
    let least: u64 = parameter(uri, "resourceVersion")?.parse().ok()?;
    let is_exact = match parameter(uri, "resourceVersionMatch") {
        Some(how) => how == "Exact",
        None => least > 0 && parameter(uri, "limit").is_some(),
    };
    if is_exact || least > revision {
        return None;
    }
    let others = uri.query()?.split('&').filter(|pair| !pair.starts_with("resourceVersion"));
    let others: String = others.map(|pair| format!("{pair}&")).collect();
    let mut parts = uri.clone().into_parts();
    let path = format!("{}?{others}resourceVersion={revision}&resourceVersionMatch=Exact", uri.path());
    parts.path_and_query = Some(path.parse().ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_named_as_in_rbac() {
        for (method, url, expected) in [
            ("GET", "/api/v1/pods?limit=500", "list pods"),
            ("GET", "/api/v1/namespaces/db/pods?watch=True", "watch pods in db"),
            ("GET", "/api/v1/namespaces/db/pods?watch=false", "list pods in db"),
            ("GET", "/api/v1/watch/namespaces/db/pods/a", "watch pods db/a"),
            ("GET", "/api/v1/nodes?fieldSelector=metadata.name%3Dw1&watch=1", "watch nodes w1"),
            ("GET", "/api/v1/namespaces/db", "get namespaces db"),
            ("PUT", "/api/v1/namespaces/db/finalize", "update namespaces/finalize db"),
            ("POST", "/api/v1/namespaces/db/pods/a/exec?command=secret", "create pods/exec db/a"),
            ("PATCH", "/apis/apps/v1/namespaces/db/deployments/a/scale", "patch deployments/scale db/a"),
            ("DELETE", "/apis/example.com/v1/widgets", "deletecollection widgets"),
            ("GET", "/apis/apps/v1?timeout=32s", "get /apis/apps/v1"),
        ] {
            assert_eq!(read(&method.parse().unwrap(), &url.parse().unwrap()).to_string(), expected);
        }
    }

    #[test]
    fn only_a_list_that_accepts_a_cached_response_gets_an_older_one() {
        let older = |query: &str| Some(at_revision(&format!("/p?{query}").parse().ok()?, 50)?.to_string());
        let exact = "resourceVersion=50&resourceVersionMatch=Exact";
        assert_eq!(older("limit=500&resourceVersion=0"), Some(format!("/p?limit=500&{exact}")));
        assert_eq!(older("resourceVersion=7&resourceVersionMatch=NotOlderThan"), Some(format!("/p?{exact}")));
        for consistent in [
            "limit=500",
            "resourceVersion=",
            "resourceVersion=51",
            "resourceVersion=7&limit=5",
            "resourceVersion=7&resourceVersionMatch=Exact",
        ] {
            assert_eq!(older(consistent), None, "{consistent}");
        }
    }
}
