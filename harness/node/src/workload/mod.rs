//! The echo pods that run during an experiment, and the sender pod that sends requests to them from each node.
//!
//! An echo pod (`serve`) responds with its identity. A sender pod (`prober`) runs in the node's network namespace and
//! relays each request from recoup, so that recoup tests a route from the node's point of view. Echo pods
//! do the same for the pod network. For a suite's own streams, the sender pod also opens tunnels and sends DNS
//! queries.
//!
//! A client pod (`client`) is an ordinary pod, which the sender pod of its node asks to use the cluster's DNS, its
//! API and the pod network.
//!
//! All of them relay a request only if it carries the token of the run that started them.

mod agent;
#[cfg(feature = "tls")]
mod api_request;
pub mod canary;
pub mod client;
mod client_relay;
mod connect;
mod dns;
mod fetch;
mod http;
mod keep_alive;
mod measurement;
mod resolver;
mod server;
mod tls_hello;
mod tunnel;
mod websocket;
mod websocket_server;

use std::{
    env,
    net::{SocketAddr, TcpListener},
    process,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
    time::Duration,
};

use self::measurement::Measurements;
use recoup_node::{AGENT_PORT, SENDER_PORT, SlowCount, TOKEN_HASH, WORKLOAD_PORT, hash_token};
use serde_json::json;

use crate::{
    error::{Error, Result},
    sys,
};
pub use agent::{PATH, enter, install};
use http::{Response, message, parameter};

/// The maximum number of incoming connections.
///
/// recoup uses one per in-flight request: 300 if routes hang for 3 s and two streams each send a request
/// every 20 ms. Together with the outgoing connections, the total stays below 1,024, the lowest open file
/// limit of a container.
const MAX_CONNECTIONS: usize = 480;

/// How long a pod serves after SIGTERM. No grace period of recoup's pods is longer.
const LINGER: Duration = Duration::from_secs(5);

const NO_TOKEN: &str = "the request does not have this run's token";

/// The numbers of deliberately slow requests that have started and finished.
static SLOW_BEGUN: AtomicU64 = AtomicU64::new(0);
static SLOW_ENDED: AtomicU64 = AtomicU64::new(0);

pub fn serve_workload() -> Result<()> {
    // Faults find the process by its name, which the kernel does not derive from a file in memory.
    std::fs::write("/proc/self/comm", recoup_node::WORKLOAD_PROGRAM).ok();
    let identity = json!({
        "pod": variable("POD_NAME"), "node": variable("NODE_NAME"), "app": variable("APP"),
    });
    let identity = identity.to_string();
    let hash = variable(TOKEN_HASH);
    listen(&all_addresses(WORKLOAD_PORT), move |target| respond_as_workload(&identity, &hash, target))
}

pub fn serve_sender_pod() -> Result<()> {
    let hash = variable(TOKEN_HASH);
    if hash.is_empty() {
        return Err(Error::MissingTokenHash);
    }
    let own_hash = hash.clone();
    let measurements = Measurements::new(move |query| {
        let (_, body) = respond_as_sender_pod(&own_hash, query);
        serde_json::from_str(&body).unwrap_or_else(|_| measurement::unmeasured(body))
    });
    listen(&[on_node(SENDER_PORT)?], move |target| match target.strip_prefix("/collect?") {
        Some(query) => collect(&measurements, &hash, query),
        None => respond_as_sender_pod(&hash, target),
    })
}

/// Handles `/collect?request=HEX&token=T`. The request is a hex-encoded `CollectRequest`.
fn collect(measurements: &Measurements, hash: &str, query: &str) -> Response {
    if token(hash, query).is_none() {
        return message(403, NO_TOKEN);
    }
    let request =
        parameter(query, "request").and_then(|hex| serde_json::from_slice(&agent::from_hex(hex).ok()?).ok());
    match request.and_then(|request| measurements.collect(request)) {
        Some(collected) => (200, serde_json::to_string(&collected).unwrap_or_default()),
        None => message(400, "the request is invalid, or its measurement was stopped"),
    }
}

pub fn serve_agent() -> Result<()> {
    let agent = agent::Agent::new(variable("AGENT_KEY"))?;
    listen(&[on_node(AGENT_PORT)?], move |target| agent.respond(target))
}

/// Returns the wildcard addresses for a port: dual-stack first, then IPv4 as a fallback for hosts without
/// IPv6.
fn all_addresses(port: u16) -> [SocketAddr; 2] {
    [SocketAddr::from(([0_u16; 8], port)), SocketAddr::from(([0_u8; 4], port))]
}

pub fn on_node(port: u16) -> Result<SocketAddr> {
    let host = variable("HOST_IP");
    let ip = host.parse().map_err(|source| Error::InvalidAddress { what: "HOST_IP", value: host, source })?;
    Ok(SocketAddr::new(ip, port))
}

/// Serves `handler` on the first of `addresses` that can be bound.
fn listen(
    addresses: &[SocketAddr],
    handler: impl Fn(&str) -> Response + Send + Sync + 'static,
) -> Result<()> {
    let listener = TcpListener::bind(addresses)
        .map_err(|source| Error::Listen { addresses: addresses.to_vec(), source })?;
    if process::id() != 1 {
        server::serve(&listener, MAX_CONNECTIONS, handler)
    }
    // The kernel does not terminate a container's first process. A node that shuts down would wait 90 s for it.
    sys::catch_termination();
    thread::spawn(move || server::serve(&listener, MAX_CONNECTIONS, handler));
    while !sys::is_terminated() {
        thread::sleep(Duration::from_millis(500));
    }
    thread::sleep(LINGER);
    Ok(())
}

/// Handles a request to an echo pod. `/` returns the pod's identity, and `/fetch/IP:PORT/MILLIS&token=T`
/// relays a request.
///
/// The `/fetch` path has no `?`, because it is embedded in a query to the sender pod, which appends the token.
fn respond_as_workload(identity: &str, hash: &str, target: &str) -> Response {
    if target == "/" {
        return (200, identity.to_owned());
    }
    match target.strip_prefix("/fetch/").and_then(|rest| rest.split_once('/')) {
        Some((address, rest)) => fetch_for(hash, &format!("addr={address}&path=/&timeoutMs={rest}")),
        None => respond_late(target).unwrap_or_else(|| message(404, "path not found")),
    }
}

/// Handles `/slow/MILLISECONDS`, which sleeps even if the client disconnects, and `/slow`, which returns the
/// counters. Returns `None` for other paths.
fn respond_late(target: &str) -> Option<Response> {
    let rest = target.strip_prefix("/slow")?;
    if rest.is_empty() {
        let count = SlowCount { begun: SLOW_BEGUN.load(Relaxed), ended: SLOW_ENDED.load(Relaxed) };
        return Some((200, json!(count).to_string()));
    }
    let millis = rest.strip_prefix('/')?.parse().ok()?;
    SLOW_BEGUN.fetch_add(1, Relaxed);
    thread::sleep(Duration::from_millis(millis));
    SLOW_ENDED.fetch_add(1, Relaxed);
    Some((200, json!({}).to_string()))
}

fn respond_as_sender_pod(hash: &str, target: &str) -> Response {
    match target.split_once('?') {
        None if target == "/" => (200, json!({ "node": variable("NODE_NAME") }).to_string()),
        Some(("/fetch", query)) => fetch_for(hash, query),
        Some(("/register", query)) => client_relay::register(query),
        Some(("/client", query)) => match token(hash, query) {
            Some(token) => client_relay::relay(token, query),
            None => message(403, NO_TOKEN),
        },
        Some((path @ ("/tunnel" | "/dns" | "/tls"), query)) => match (token(hash, query), destination(query))
        {
            (None, _) => message(403, NO_TOKEN),
            (_, None) => message(400, "addr=IP:PORT or timeoutMs=N is missing"),
            (_, Some((server, timeout))) if path == "/dns" => {
                let found = dns::look_up(server, parameter(query, "name").unwrap_or_default(), timeout);
                (200, serde_json::to_string(&found).unwrap_or_default())
            }
            (_, Some((server, timeout))) if path == "/tls" => {
                (200, json!(tls_hello::greet(server, timeout)).to_string())
            }
            _ => message(200, "the tunnel may be opened"),
        },
        _ => message(404, "path not found"),
    }
}

/// Returns the query's token if it matches `hash`.
fn token<'a>(hash: &str, query: &'a str) -> Option<&'a str> {
    parameter(query, "token").filter(|token| hash_token(token) == hash)
}

/// The `addr` and the `timeoutMs` of a query.
fn destination(query: &str) -> Option<(SocketAddr, Duration)> {
    Some((parameter(query, "addr")?.parse().ok()?, timeout_of(query)?))
}

fn timeout_of(query: &str) -> Option<Duration> {
    let millis: u64 = parameter(query, "timeoutMs")?.parse().ok()?;
    Some(Duration::from_millis(millis.clamp(1, 60_000)))
}

/// Handles `/fetch?addr=IP:PORT&path=/…&timeoutMs=N&token=T` if the token matches `hash`. Values are not
/// percent-encoded. The optional parameters are:
///
/// - `host=NAME` sets the Host header.
/// - `kept=http` uses a keep-alive connection.
/// - `kept=websocket` sends a ping on a persistent WebSocket.
fn fetch_for(hash: &str, query: &str) -> Response {
    let Some(token) = token(hash, query) else { return message(403, NO_TOKEN) };
    let (Some((address, timeout)), Some(path)) = (destination(query), parameter(query, "path")) else {
        return message(400, "addr=IP:PORT, path or timeoutMs=N is missing");
    };
    let path = &if path.starts_with("/fetch/") { format!("{path}&token={token}") } else { path.to_owned() };
    let host = parameter(query, "host").map_or_else(|| address.to_string(), str::to_owned);
    let fetched = match parameter(query, "kept") {
        Some("websocket") => websocket::ping(address, &host, path, timeout),
        Some(_) => keep_alive::fetch(address, &host, path, timeout),
        None => fetch::fetch(address, &host, path, timeout),
    };
    (200, serde_json::to_string(&fetched).unwrap_or_default())
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_reachable_at(loopback: &str) {
        let listener = TcpListener::bind(&all_addresses(0)[..]).unwrap();
        let port = listener.local_addr().unwrap().port();
        std::net::TcpStream::connect((loopback, port)).unwrap();
    }

    #[test]
    fn an_echo_pod_is_reachable_over_ipv4() {
        assert_reachable_at("127.0.0.1");
    }

    #[test]
    #[ignore = "needs an IPv6 loopback address"]
    fn an_echo_pod_is_reachable_over_ipv6() {
        assert_reachable_at("::1");
    }

    #[test]
    fn a_sender_pod_relays_a_request_from_one_pod_to_another() {
        let serve = || {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            thread::spawn(move || {
                server::serve(&listener, 4, |target| respond_as_workload("me", &hash_token("t"), target))
            });
            address
        };
        let one = serve();
        let other = serve();
        let send_request = |path: &str| {
            respond_as_sender_pod(
                &hash_token("t"),
                &format!("/fetch?addr={one}&path={path}&timeoutMs=2000&token=t"),
            )
            .1
        };
        let body = send_request(&format!("/fetch/{other}/1000"));
        assert!(body.contains(r#"{\"ok\":true,\"status\":200,\"body\":\"me\""#), "{body}");
        for (path, status) in [("/", 200), ("/fetch/nobody/1000", 400), ("/other", 404)] {
            let body = send_request(path);
            assert!(body.contains(&format!("\"status\":{status}")), "{body}");
        }
        assert_eq!(
            respond_as_sender_pod(&hash_token("t"), "/fetch?addr=127.0.0.1:1&path=/&timeoutMs=soon&token=t")
                .0,
            400
        );
    }

    #[test]
    fn nothing_is_relayed_without_the_token_of_the_run() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let target = listener.local_addr().unwrap();
        let hash = hash_token("t");
        for token in
            [String::new(), "&token=".to_owned(), "&token=other".to_owned(), format!("&token={hash}")]
        {
            let request = format!("/fetch?addr={target}&path=/&timeoutMs=100{token}");
            assert_eq!(respond_as_sender_pod(&hash, &request).0, 403, "{token}");
            for hash in [&*hash, ""] {
                assert_eq!(
                    respond_as_workload("me", hash, &format!("/fetch/{target}/100{token}")).0,
                    403,
                    "{token}"
                );
            }
        }
        assert!(listener.accept().is_err(), "no request was sent");
    }

    #[test]
    fn slow_requests_are_counted_when_they_begin_and_when_they_end() {
        let count = || -> SlowCount { serde_json::from_str(&respond_late("/slow").unwrap().1).unwrap() };
        assert_eq!(count(), SlowCount { begun: 0, ended: 0 });
        let slow = thread::spawn(|| respond_late("/slow/1000").unwrap().0);
        while count().begun == 0 {
            thread::sleep(Duration::from_millis(5));
        }
        assert_eq!(slow.join().unwrap(), 200);
        assert_eq!(count(), SlowCount { begun: 1, ended: 1 });
        assert!(respond_late("/slow/soon").is_none() && respond_late("/slower").is_none());
    }

    #[test]
    fn only_a_sender_pod_opens_tunnels_and_only_with_the_token() {
        use std::io::{BufReader, Write as _};
        let start = |handler: fn(&str) -> Response| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            thread::spawn(move || server::serve(&listener, 8, handler));
            address
        };
        let sender_pod = start(|target| respond_as_sender_pod(&hash_token("t"), target));
        let pod = start(|target| respond_as_workload("me", &hash_token("t"), target));
        let send_request = |stream: &mut BufReader<std::net::TcpStream>, target: &str| {
            stream.get_mut().write_all(format!("GET {target} HTTP/1.1\r\n\r\n").as_bytes()).unwrap();
            fetch::read_response(stream).unwrap().0
        };
        for (server, token, status) in [(sender_pod, "t", 200), (sender_pod, "x", 403), (pod, "t", 404)] {
            let mut stream = BufReader::new(std::net::TcpStream::connect(server).unwrap());
            let opened =
                send_request(&mut stream, &format!("/tunnel?addr={pod}&timeoutMs=5000&token={token}"));
            assert_eq!(opened.status, status);
            assert_eq!(send_request(&mut stream, "/").body == "me", status != 403);
        }
        assert_eq!(
            respond_as_sender_pod(&hash_token("t"), &format!("/dns?addr={pod}&timeoutMs=1&token=x")).0,
            403
        );
    }
}
