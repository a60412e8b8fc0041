//! Sends requests to the node's etcd member with curl, so they work while Kubernetes is down.
//!
//! Requests use kubeadm's health check client certificate and etcd's JSON gateway:
//! <https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway/>.

use std::time::Duration;

use serde_json::Value;

use crate::{
    error::{Error, Result},
    node::Node,
};

/// The client URL of the node's etcd member.
pub const LOCAL: &str = "https://127.0.0.1:2379";
pub const KEY: &str = "/etc/kubernetes/pki/etcd/healthcheck-client.key";
pub const CERTIFICATE: &str = "/etc/kubernetes/pki/etcd/healthcheck-client.crt";
pub const AUTHORITY: &str = "/etc/kubernetes/pki/etcd/ca.crt";
/// The time limit of a request, in seconds.
pub const TIMEOUT: u32 = 10;

/// Encodes a key or value in base64, as the gateway requires.
pub fn encode(node: &Node, text: &str) -> Result<String> {
    node.run_with_input("base64", &["--wrap=0"], text)
}

/// Parses a number, which the gateway writes as a string.
pub fn parse_number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// Sends a request with a timeout of `seconds`, and returns the HTTP status and body. An error status is not
/// an `Err`.
pub fn send(node: &Node, url: &str, body: Option<&Value>, seconds: u32) -> Result<(u16, String)> {
    send_with(node, &[], url, body, seconds)
}

/// Like [`send`], with additional curl options.
pub fn send_with(
    node: &Node,
    options: &[&str],
    url: &str,
    body: Option<&Value>,
    seconds: u32,
) -> Result<(u16, String)> {
    let seconds = seconds.to_string();
    let body_text = body.map(Value::to_string).unwrap_or_default();
    let mut arguments = vec!["--silent", "--show-error", "--noproxy", "*", "--max-time", &seconds];
    arguments.extend(["--write-out", "\n%{http_code}"]);
    arguments.extend(["--cacert", AUTHORITY, "--cert", CERTIFICATE, "--key", KEY]);
    if body.is_some() {
        // Use stdin, because a value may exceed the maximum length of an argument.
        arguments.extend(["--data-binary", "@-"]);
    }
    arguments.extend(options);
    arguments.push(url);
    let output = node.run_with_input("curl", &arguments, &body_text)?;
    let (response, status) = output.trim_end().rsplit_once('\n').unwrap_or(("", &output));
    Ok((status.trim().parse().unwrap_or_default(), response.to_owned()))
}

/// Calls a gateway method on a member. Makes up to three attempts, one second apart.
///
/// # Errors
/// Returns the last error if no attempt gets HTTP 200.
pub fn call(node: &Node, member: &str, method: &str, body: &Value) -> Result<Value> {
    let mut attempts_left: u32 = 3;
    loop {
        let error = match send(node, &format!("{member}/v3/{method}"), Some(body), TIMEOUT) {
            Ok((200, response)) => return Ok(serde_json::from_str(&response).unwrap_or_default()),
            Ok((status, response)) => Error::EtcdStatus { status, body: response },
            Err(error) => error,
        };
        attempts_left -= 1;
        if attempts_left == 0 {
            return Err(call_failed(member, method, error));
        }
        node.pause(Duration::from_secs(1));
    }
}

/// Adds the member and the gateway method to an error.
pub fn call_failed(member: &str, method: &str, source: Error) -> Error {
    Error::EtcdCall { method: method.to_owned(), member: member.to_owned(), source: Box::new(source) }
}
