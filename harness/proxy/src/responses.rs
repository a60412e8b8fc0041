//! Builds error responses with the same headers and bodies that API servers and load balancers send.

use http_body_util::Full;
use hyper::{
    Response, StatusCode,
    header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS},
};
use recoup_model::{cluster::request::ApiRequest, faults::Sender};
use serde_json::{Value, json};

use crate::{Body, boxed};

/// A `Status` object.
pub fn status(code: u16, reason: &str, message: &str) -> Value {
    json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": reason, "code": code,
    })
}

/// Builds the response that `from` would send with the status `code`.
///
/// An API server sends 429 as plain text with `Retry-After`. See `tooManyRequests` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/filters/priority-and-fairness.go>.
pub fn error_response(code: u16, from: Sender, request: &ApiRequest) -> Response<Body> {
    let code = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let is_throttled = from == Sender::ApiServer && code == StatusCode::TOO_MANY_REQUESTS;
    let (content, body) = match from {
        Sender::LoadBalancer => ("text/html", format!("<html><body><h1>{code}</h1></body></html>\n")),
        _ if is_throttled => {
            ("text/plain; charset=utf-8", "Too many requests, please try again later.\n".to_owned())
        }
        Sender::ApiServer => ("application/json", format!("{}\n", of_api_server(code.as_u16(), request))),
    };
    let mut response = Response::new(boxed(Full::from(body)));
    *response.status_mut() = code;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
    if is_throttled {
        headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    }
    response
}

/// Builds an API server's `Status`. Clients check the reason, and some also match the message. See
/// `NewConflict` and the other constructors in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/api/errors/errors.go>.
fn of_api_server(code: u16, request: &ApiRequest) -> Value {
    let ApiRequest { verb, group, resource, name, .. } = request;
    let kind = if group.is_empty() { resource.clone() } else { format!("{resource}.{group}") };
    let object = if name.is_empty() { kind } else { format!("{kind} {name:?}") };
    let (reason, message) = match code {
        401 => ("Unauthorized", "Unauthorized".to_owned()),
        403 => (
            "Forbidden",
            format!("{object} is forbidden: User cannot {verb} resource {resource:?} in API group {group:?}"),
        ),
        409 if verb == "create" => ("AlreadyExists", format!("{object} already exists")),
        409 => (
            "Conflict",
            format!(
                "Operation cannot be fulfilled on {object}: the object has been modified; please apply your changes to \
                 the latest version and try again"
            ),
        ),
        503 => ("ServiceUnavailable", "the server is currently unable to handle the request".to_owned()),
        504 => ("Timeout", "Timeout: request did not complete within the allotted timeout".to_owned()),
        _ => ("InternalError", "Internal error occurred: etcdserver: request timed out".to_owned()),
    };
    let mut status = status(code, reason, &message);
    if matches!(code, 403 | 409) {
        status["details"] = json!({ "name": name, "group": group, "kind": resource });
    }
    status
}
