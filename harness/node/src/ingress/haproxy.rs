//! Configures HAProxy. After SIGHUP, new processes take over the listening sockets, and the old processes run
//! until their connections are closed.

use std::{fmt::Write as _, net::SocketAddr};

use super::{PROXY_TIMEOUT_SECONDS, ProxyType, Routes};

/// The start of the configuration. Without `no strict-limits`, HAProxy does not start if the open file limit
/// is too low for `maxconn`.
const START: &str = "global
  no strict-limits
  maxconn 1000
defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout tunnel 1h
";
/// The settings for `retry` mode: a request that times out is sent up to three times.
const RETRIES: &str = "  retries 2\n  retry-on conn-failure response-timeout\n";

pub(super) const PROXY: ProxyType = ProxyType {
    program: "haproxy",
    arguments: &["-W", "-db", "-f", "haproxy.cfg"],
    files,
    needs_signal: true,
};

fn files(address: SocketAddr, routes: &Routes, retries: bool) -> Vec<(&'static str, String)> {
    let retries = if retries { RETRIES } else { "" };
    let mut text = format!(
        "{START}  timeout server {PROXY_TIMEOUT_SECONDS}s\n{retries}frontend http\n  bind {address}\n"
    );
    for host in routes.keys() {
        let _ = writeln!(text, "  use_backend {host} if {{ hdr(host) -i {host} }}");
    }
    for (host, service) in routes {
        let _ = writeln!(text, "backend {host}\n  server service {service}");
    }
    vec![("haproxy.cfg", text)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_has_a_back_end_of_its_own() {
        let routes = Routes::from([("a.local".to_owned(), ([10, 96, 0, 7], 8080).into())]);
        let files = files(([172, 18, 0, 3], 80).into(), &routes, false);
        let lines = "  timeout server 5s\nfrontend http\n  bind 172.18.0.3:80\n\
                     \x20 use_backend a.local if { hdr(host) -i a.local }\n\
                     backend a.local\n  server service 10.96.0.7:8080\n";
        assert_eq!(files, [("haproxy.cfg", format!("{START}{lines}"))]);
        let retrying = super::files(([172, 18, 0, 3], 80).into(), &routes, true);
        assert!(retrying[0].1.contains("  retries 2\n"), "{retrying:?}");
    }
}
