//! The sender pod's side of the client pod: it learns the pod's address, and relays recoup's requests to it.

use std::{
    net::SocketAddr,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use recoup_node::{FetchResult, client_token};
use serde_json::json;

use super::{
    fetch::fetch,
    http::{Response, message, parameter},
    measurement::unmeasured,
    timeout_of,
};

/// A client pod that has been silent for this long is gone, and another pod may have its address.
const EXPIRY: Duration = Duration::from_secs(30);

/// The address of this node's client pod, and when the pod last reported it.
static CLIENT: Mutex<Option<(SocketAddr, Instant)>> = Mutex::new(None);

/// Handles `/register?addr=IP:PORT`.
pub fn register(query: &str) -> Response {
    let Some(address) = parameter(query, "addr").and_then(|address| address.parse().ok()) else {
        return message(400, "addr=IP:PORT is missing");
    };
    *CLIENT.lock().unwrap_or_else(PoisonError::into_inner) = Some((address, Instant::now()));
    message(200, "registered")
}

/// Handles `/client?QUERY`, and returns the client pod's result.
///
/// A client pod that does not respond says nothing about DNS or the API, so that is a local failure. With
/// `required=true`, it is a failure of the cluster, which has to run the pod and to connect it to its node.
pub fn relay(token: &str, query: &str) -> Response {
    let Some(timeout) = timeout_of(query) else { return message(400, "timeoutMs=N is missing") };
    let is_required: bool = parameter(query, "required").is_some();
    let result: FetchResult = ask(token, query, timeout).unwrap_or_else(|message| match is_required {
        true => FetchResult { class: "refused".to_owned(), message, ..FetchResult::default() },
        false => unmeasured(message),
    });
    (200, json!(result).to_string())
}

fn ask(token: &str, query: &str, timeout: Duration) -> Result<FetchResult, String> {
    let client = *CLIENT.lock().unwrap_or_else(PoisonError::into_inner);
    let (address, _) = client
        .filter(|(_, registered)| registered.elapsed() < EXPIRY)
        .ok_or("recoup's client pod is not running on the node, or cannot reach the node")?;
    let others: Vec<&str> = query
        .split('&')
        .filter(|pair| !pair.starts_with("token=") && !pair.starts_with("timeoutMs="))
        .collect();
    let path = format!(
        "/?{}&timeoutMs={}&token={}",
        others.join("&"),
        (timeout * 8 / 10).as_millis(),
        client_token(token)
    );
    let response: FetchResult = fetch(address, "client", &path, timeout);
    match serde_json::from_str::<FetchResult>(&response.body) {
        Ok(result) if response.status == 200 => Ok(FetchResult { micros: response.micros, ..result }),
        _ => Err(format!(
            "the node cannot reach its client pod at {address}: {}{}",
            response.message, response.body
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::workload::server;

    #[test]
    fn the_client_pod_gets_another_token_and_its_absence_is_a_failure_only_if_it_is_required() {
        let result =
            |query: &str| -> FetchResult { serde_json::from_str(&relay("secret", query).1).unwrap() };
        assert_eq!(result("timeoutMs=5000").class, "local");
        assert_eq!(result("timeoutMs=5000&required=true").class, "refused");

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        register(&format!("addr={}", listener.local_addr().unwrap()));
        std::thread::spawn(move || {
            server::serve(&listener, 4, |target| {
                (200, json!(FetchResult { body: target.to_owned(), ..FetchResult::default() }).to_string())
            })
        });
        let expected = format!("/?check=api&timeoutMs=4000&token={}", client_token("secret"));
        assert_eq!(result("check=api&timeoutMs=5000&token=secret").body, expected);
    }
}
