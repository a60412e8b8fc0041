//! The client pod, which uses the cluster as an application does: on the pod network, with its own DNS settings and
//! its own ServiceAccount token.

use std::{
    fs,
    net::{IpAddr, SocketAddr, TcpStream},
    thread,
    time::{Duration, Instant},
};

use recoup_node::{FetchResult, SENDER_PORT, TOKEN_HASH, WORKLOAD_PORT};
use serde_json::json;

use super::{
    NO_TOKEN, all_addresses, fetch, fetch_for,
    http::{Response, message, parameter},
    listen, on_node,
    resolver::{self, RESOLV_CONF},
    timeout_of, token, variable,
};
use crate::error::{Error, Result};

/// How often the pod tells the sender pod its address. The sender pod may have restarted.
const REGISTER_PERIOD: Duration = Duration::from_secs(1);
/// For how long [`check_once`] retries.
const CHECK_LIMIT: Duration = Duration::from_secs(8);
/// The timeout of each request of [`check_once`].
const CHECK_TIMEOUT: Duration = Duration::from_millis(700);
/// The Service that every cluster has.
const KUBERNETES: &str = "kubernetes.default";

/// Serves the requests that the sender pod of this node relays.
pub fn serve() -> Result<()> {
    let sender_pod: SocketAddr = on_node(SENDER_PORT)?;
    thread::spawn(move || {
        loop {
            register(sender_pod);
            thread::sleep(REGISTER_PERIOD);
        }
    });
    let hash = variable(TOKEN_HASH);
    let identity =
        json!({ "pod": variable("POD_NAME"), "node": variable("NODE_NAME"), "app": variable("APP") })
            .to_string();
    listen(&all_addresses(WORKLOAD_PORT), move |target| match target.split_once('?') {
        None => (200, identity.clone()),
        Some((_, query)) => respond(&hash, query),
    })
}

/// Tells the sender pod this pod's address, which changes with a reboot. The API may be down then.
fn register(sender_pod: SocketAddr) {
    let connection = TcpStream::connect_timeout(&sender_pod, REGISTER_PERIOD);
    if let Ok(own) = connection.and_then(|connection| connection.local_addr()) {
        let path = format!("/register?addr={}", SocketAddr::new(own.ip(), WORKLOAD_PORT));
        fetch::fetch(sender_pod, "sender", &path, REGISTER_PERIOD);
    }
}

/// Handles `check=dns&name=SERVICE.NAMESPACE`, `check=api` and `check=fetch`, which has the parameters of `/fetch`.
fn respond(hash: &str, query: &str) -> Response {
    if token(hash, query).is_none() {
        return message(403, NO_TOKEN);
    }
    let result: FetchResult = match (parameter(query, "check"), timeout_of(query)) {
        (Some("dns"), Some(timeout)) => look_up(parameter(query, "name").unwrap_or(KUBERNETES), timeout),
        (Some("api"), Some(timeout)) => request_api(timeout),
        (Some("fetch"), _) => return fetch_for(hash, query),
        _ => return message(400, "check or timeoutMs=N is missing"),
    };
    (200, json!(result).to_string())
}

fn look_up(service: &str, timeout: Duration) -> FetchResult {
    resolver::look_up(&fs::read_to_string(RESOLV_CONF).unwrap_or_default(), 53, service, timeout)
}

fn request_api(timeout: Duration) -> FetchResult {
    let host: IpAddr = match variable("KUBERNETES_SERVICE_HOST").parse() {
        Ok(host) => host,
        // AKS can set a name outside of the cluster here. The Service leads to the same servers.
        Err(_) => {
            let found: FetchResult = look_up(KUBERNETES, timeout);
            let Ok(host) = found.body.parse() else { return found };
            host
        }
    };
    let port: u16 = variable("KUBERNETES_SERVICE_PORT").parse().unwrap_or(443);
    let server = SocketAddr::new(host, port);
    #[cfg(feature = "tls")]
    return super::api_request::request(
        server,
        "/var/run/secrets/kubernetes.io/serviceaccount".as_ref(),
        timeout,
    );
    #[cfg(not(feature = "tls"))]
    return super::tls_hello::greet(server, timeout);
}

/// Does what an application does when it starts: resolves a name, and sends a request to the API.
///
/// # Errors
/// The last failure, if one of them did not succeed in time.
pub fn check_once() -> Result<()> {
    let began = Instant::now();
    let resolve: fn(Duration) -> FetchResult = |timeout| look_up(KUBERNETES, timeout);
    for (what, check) in [("resolve a name", resolve), ("use the API", request_api)] {
        let mut timeout: Duration = CHECK_TIMEOUT;
        loop {
            let result: FetchResult = check(timeout);
            if result.status == 200 || result.class == "local" {
                break;
            }
            if began.elapsed() > CHECK_LIMIT {
                let why: String = if result.ok { result.body } else { result.message };
                return Err(Error::PodCheck { message: format!("cannot {what}: {why}") });
            }
            timeout += CHECK_TIMEOUT / 2;
            thread::sleep(Duration::from_millis(100));
        }
    }
    Ok(())
}
