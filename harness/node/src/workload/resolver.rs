//! Resolves the name of a Service with the DNS settings that the kubelet gave this pod.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use recoup_node::FetchResult;

use super::dns;

/// The path of the pod's DNS settings.
pub const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The name servers and the domain of Services, for example `svc.cluster.local`.
fn parse(settings: &str) -> (Vec<IpAddr>, Option<&str>) {
    let values = |key: &'static str| {
        let lines = settings.lines().map(str::split_whitespace);
        lines.filter_map(move |mut words| (words.next()? == key).then_some(words)).flatten()
    };
    let servers = values("nameserver").filter_map(|server| server.parse().ok()).collect();
    (servers, values("search").find(|domain| domain.starts_with("svc.")))
}

/// Looks up `service`, which is `NAME.NAMESPACE`. Like glibc, it asks the next server only if one does not respond.
pub fn look_up(settings: &str, port: u16, service: &str, timeout: Duration) -> FetchResult {
    let unusable = |what: &str| FetchResult {
        ok: true,
        status: 503,
        body: format!("the pod's {RESOLV_CONF} has no {what}"),
        ..FetchResult::default()
    };
    let (servers, domain) = parse(settings);
    let Some(domain) = domain else { return unusable("search domain for Services") };
    let share: Duration = timeout / u32::try_from(servers.len().max(1)).unwrap_or(1);
    let name = format!("{service}.{domain}");
    let mut last: FetchResult = unusable("nameserver");
    for server in servers {
        last = dns::look_up(SocketAddr::new(server, port), &name, share);
        if last.status == 200 {
            break;
        }
        let text: &mut String = if last.ok { &mut last.body } else { &mut last.message };
        *text = format!("{name} at the pod's nameserver {server}: {text}");
        if last.status == 404 {
            break;
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    #[test]
    fn a_lookup_uses_the_servers_and_the_domain_of_the_pod() {
        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        let port = server.local_addr().unwrap().port();
        let asked = std::thread::spawn(move || {
            let mut query = [0; 512];
            let (length, from) = server.recv_from(&mut query).unwrap();
            query[3] = 3;
            server.send_to(&query[..length], from).unwrap();
            query[12..length - 4].to_vec()
        });
        let settings = "search shop.svc.corp svc.corp corp\nnameserver 127.0.0.2\nnameserver 127.0.0.1\n";
        let found = look_up(settings, port, "web.shop", Duration::from_secs(4));
        assert_eq!(asked.join().unwrap(), b"\x03web\x04shop\x03svc\x04corp\0");
        assert_eq!(found.status, 404);
        assert!(found.body.starts_with("web.shop.svc.corp at the pod's nameserver 127.0.0.1:"), "{found:?}");
    }

    #[test]
    fn the_settings_of_the_host_resolve_no_service() {
        let found = look_up("nameserver 127.0.0.1\nsearch example.com", 1, "a.b", Duration::from_secs(1));
        assert_eq!((found.status, found.body.contains("no search domain")), (503, true));
    }
}
