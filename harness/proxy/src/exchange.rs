//! Handles one request: applies the rules, forwards the request and reports it.

use std::{sync::Arc, time::Duration};

use http_body_util::{BodyExt as _, Empty};
use hyper::{
    Request, Response, StatusCode, Uri,
    header::{ACCEPT_ENCODING, UPGRADE, USER_AGENT},
    upgrade::{self, OnUpgrade},
};
use hyper_util::rt::TokioIo;
use recoup_model::faults::{NoAnswer, RequestFault};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Body, BoxError, Proxy, boxed, creation::NewObject, peer::Connection, request, responses,
    rule::ActiveRule, state::ProxiedRequest, upstream::Upstream, watch, websocket,
};

/// How long a write waits for the revision of a stale view. The timeout prevents a deadlock, because the
/// exercise's action may itself wait for that write through a webhook.
const VIEW_TIMEOUT: Duration = Duration::from_secs(2);

/// Reports a request when dropped, so that requests that the client cancels are reported too.
struct Report<'a> {
    proxy: &'a Proxy,
    seen: &'a ProxiedRequest,
    status: Option<u16>,
    applied: bool,
}

impl Drop for Report<'_> {
    fn drop(&mut self) {
        self.proxy.state().answered(self.seen, self.status, self.applied);
    }
}

/// Responds to a request. An error resets the HTTP/2 stream, or closes the HTTP/1.1 connection.
pub(crate) async fn respond(
    proxy: Proxy,
    connection: Arc<Connection>,
    upstream: Upstream,
    mut request: Request<Body>,
) -> Result<Response<Body>, BoxError> {
    // Forward the kubelet's health probes of the API server unchanged. They do not count as API requests.
    if request.headers().get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"kube-probe/")) {
        return upstream(request).await;
    }
    let id = proxy.state().number();
    let sent = Instant::now();
    let about = request::read(request.method(), request.uri());
    let is_creation = about.verb == "create" && about.is_write() && about.name.is_empty();
    let new_object = if is_creation { NewObject::of(&mut request).await? } else { None };
    let seen = ProxiedRequest {
        id,
        connection,
        request: about,
        sent,
        new_object,
        timeout: request::timeout(request.uri()),
    };
    let mut report = Report { proxy: &proxy, seen: &seen, status: None, applied: false };
    if seen.request.is_watch() {
        // Disable compression, because the proxy cannot append an event to a compressed stream.
        request.headers_mut().remove(ACCEPT_ENCODING);
    }
    // Delay writes until the stale view has its revision. Otherwise, a fast client could remove its finalizer
    // first, and the view would lack the terminating object.
    let pending_view = proxy.state().pending_view().filter(|_| seen.request.is_write());
    if let Some(has_view) = pending_view {
        timeout(VIEW_TIMEOUT, has_view.cancelled()).await.ok();
    }
    let upgraded = request.headers().contains_key(UPGRADE).then(|| upgrade::on(&mut request));
    let mut response = match before(&proxy, &seen, &upstream, &request).await? {
        Some(response) => response,
        None => upstream(request).await?,
    };
    report.applied = response.status().is_success();
    if report.applied && seen.request.is_write() {
        response = after_write(&proxy, &seen, response).await?;
    }
    report.status = Some(response.status().as_u16());
    drop(report);
    match (response.status(), upgraded) {
        (StatusCode::OK, _) if seen.request.is_watch() => return Ok(watch::follow(&proxy, &seen, response)),
        (StatusCode::SWITCHING_PROTOCOLS, Some(client)) if seen.request.is_watch() => {
            drop(tokio::spawn(websocket::follow(proxy, seen, client, upgrade::on(&mut response))))
        }
        (StatusCode::SWITCHING_PROTOCOLS, Some(client)) => {
            drop(tokio::spawn(join(client, upgrade::on(&mut response))))
        }
        _ => {}
    }
    Ok(response)
}

/// Applies the first matching rule that acts before the server receives the request. Returns `None` if the
/// request must be forwarded.
fn before<'a>(
    proxy: &'a Proxy,
    seen: &'a ProxiedRequest,
    upstream: &'a Upstream,
    request: &Request<Body>,
) -> impl Future<Output = Result<Option<Response<Body>>, BoxError>> + use<'a> {
    let is_list = seen.request.verb == "list";
    let older = |revision| request::at_revision(request.uri(), revision);
    let applies = |active: &ActiveRule| match active.request_fault {
        _ if follows_write(active, seen) => false,
        RequestFault::Status(..) | RequestFault::NoAnswer(NoAnswer::Never) | RequestFault::Delay(_) => true,
        RequestFault::OldView => is_list && older(active.rule.revision).is_some(),
        RequestFault::NoAnswer(NoAnswer::Lost)
        | RequestFault::Kill
        | RequestFault::Watches(_)
        | RequestFault::DeadConnections => false,
    };
    let mut state = proxy.state();
    let taken = state.take(seen, applies).map(|(rule, request_fault)| {
        let old_view = match request_fault {
            RequestFault::OldView => older(rule.revision).map(|uri| copy(request, uri)),
            _ => None,
        };
        if old_view.is_none() {
            state.hit(rule.step, seen);
        }
        (rule, request_fault, old_view, state.released.clone())
    });
    async move {
        let Some((rule, request_fault, old_view, released)) = taken else { return Ok(None) };
        if let Some(old_view) = old_view {
            // If the revision was compacted, forward the original list, which could never fail for that
            // reason.
            let response = upstream(old_view).await?;
            if !response.status().is_success() {
                return Ok(None);
            }
            proxy.state().hit(rule.step, seen);
            return Ok(Some(response));
        }
        if let Some(delay) = rule.settings.delay {
            released.run_until_cancelled(sleep(delay.0)).await;
        }
        match request_fault {
            RequestFault::Status(code, from) => {
                Ok(Some(responses::error_response(code, from, &seen.request)))
            }
            RequestFault::Delay(_) => Ok(None),
            _ => {
                released.cancelled().await;
                Err("a rule withheld the response".into())
            }
        }
    }
}

/// Returns true if the request is forwarded to the server before the rule acts on it.
fn follows_write(active: &ActiveRule, seen: &ProxiedRequest) -> bool {
    active.request_fault.follows_write()
        || active.rule.settings.delays_answer()
        || needs_object(active.request_fault, seen)
}

/// Returns true if the rule responds to the creation of a named object with AlreadyExists. The request is
/// then forwarded first, so that the object really exists and watches report it.
fn needs_object(request_fault: RequestFault, seen: &ProxiedRequest) -> bool {
    matches!(request_fault, RequestFault::Status(409, _))
        && seen.new_object.as_ref().is_some_and(NewObject::has_name)
}

/// Copies a read request, with another URL.
fn copy(request: &Request<Body>, uri: Uri) -> Request<Body> {
    let mut copy = Request::new(boxed(Empty::new()));
    *copy.uri_mut() = uri;
    *copy.version_mut() = request.version();
    copy.headers_mut().clone_from(request.headers());
    copy
}

/// Applies the first matching rule to a write that the server has already applied.
async fn after_write(
    proxy: &Proxy,
    seen: &ProxiedRequest,
    response: Response<Body>,
) -> Result<Response<Body>, BoxError> {
    let (request_fault, released) = {
        let mut state = proxy.state();
        let Some((rule, request_fault)) = state.take(seen, |active| follows_write(active, seen)) else {
            return Ok(response);
        };
        state.hit(rule.step, seen);
        (request_fault, state.released.clone())
    };
    if let RequestFault::Delay(delay) = request_fault {
        released.run_until_cancelled(sleep(delay.0)).await;
        return Ok(response);
    }
    if request_fault == RequestFault::Kill {
        seen.connection.link.kill();
        // The client must not receive the response. The connection closes when the client dies.
        released.cancelled().await;
    }
    // Read the response to its end, so that the server does not see a cancelled request.
    response.into_body().collect().await?;
    match request_fault {
        RequestFault::Status(code, from) => Ok(responses::error_response(code, from, &seen.request)),
        _ => Err("a rule dropped the response".into()),
    }
}

/// Copies data in both directions of an upgraded connection.
async fn join(client: OnUpgrade, server: OnUpgrade) -> Result<(), BoxError> {
    let mut client = TokioIo::new(client.await?);
    let mut server = TokioIo::new(server.await?);
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}
