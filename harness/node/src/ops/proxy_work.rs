//! Reads kube-proxy's CPU time and its metrics, which it serves only on localhost.

use std::{
    io::{Read as _, Write as _},
    net::{Ipv4Addr, SocketAddr, TcpStream},
    time::Duration,
};

use recoup_action::{
    action::{ActionReport, Process, ProxyWork},
    time::Span,
};

use crate::{
    error::{Result, with_operation},
    node::{Node, now},
};

/// kube-proxy's default metrics port. See `ProxyStatusPort` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/cluster/ports/ports.go>.
pub const PORT: u16 = 10249;
/// The timeout for connecting and for each read.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The kernel counts CPU time in hundredths of a second.
const TICK: Duration = Duration::from_millis(10);

pub fn read(node: &Node, port: u16) -> Result<ActionReport> {
    let metrics = request(port, "/metrics").map_err(with_operation("read kube-proxy's metrics"))?;
    let total = |name: &str| values(&metrics, name).sum::<f64>();
    let span = |seconds: f64| Span(Duration::try_from_secs_f64(seconds).unwrap_or_default());
    let now = now().as_secs_f64();
    // A timestamp metric is zero until the event first happens.
    let ago = |name: &str| {
        let last = values(&metrics, name).fold(0.0, f64::max);
        (last > 0.0).then(|| span((now - last).max(0.0)))
    };
    let mode = request(port, "/proxyMode").ok().and_then(|response| body(&response));
    let rules: Vec<f64> = values(&metrics, "kubeproxy_sync_proxy_rules_iptables_total").collect();
    let rules = if rules.is_empty() {
        mode.as_ref().and_then(|mode| count_rules(node, mode))
    } else {
        Some(rules.iter().sum::<f64>() as u64)
    };
    let pids: Vec<u32> =
        node.find_component(Process::KubeProxy).iter().map(|process| process.id.pid).collect();
    let work = ProxyWork {
        mode,
        cpu: Span(cpu_time_with_children(node, &pids)),
        syncs: total("kubeproxy_sync_proxy_rules_duration_seconds_count") as u64,
        syncing: span(total("kubeproxy_sync_proxy_rules_duration_seconds_sum")),
        changes: total("kubeproxy_network_programming_duration_seconds_count") as u64,
        programming: span(total("kubeproxy_network_programming_duration_seconds_sum")),
        queued: ago("kubeproxy_sync_proxy_rules_last_queued_timestamp_seconds"),
        synced: ago("kubeproxy_sync_proxy_rules_last_timestamp_seconds"),
        rules,
    };
    Ok(ActionReport { proxy: Some(work), ..ActionReport::default() })
}

/// Counts kube-proxy's rules in the modes that have no metric for them. For nftables, counts only IPv4 rules.
fn count_rules(node: &Node, mode: &str) -> Option<u64> {
    let count = match mode {
        // Three lines of headings, then one for each virtual server and each of its endpoints.
        "ipvs" => node.text("/proc/net/ip_vs")?.lines().skip(3).count(),
        "nftables" => {
            let list = ["--handle", "--terse", "list", "table", "ip", "kube-proxy"];
            let table = node.run("nft", &list).ok()?;
            // The table itself, its chains and its sets have a handle, too.
            let is_rule = |line: &&str| line.contains(" # handle ") && !line.contains("{ # handle ");
            table.lines().filter(is_rule).count()
        }
        _ => return None,
    };
    Some(count as u64)
}

/// The body of a successful response.
fn body(response: &str) -> Option<String> {
    let (head, body) = response.split_once("\r\n\r\n")?;
    head.contains(" 200 ").then(|| body.trim().to_owned())
}

/// Sends a GET request. Uses HTTP/1.0, so the response is not chunked and the server closes the connection.
fn request(port: u16, path: &str) -> std::io::Result<String> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text)
}

/// The values of a metric, one for each set of labels.
fn values(metrics: &str, name: &str) -> impl Iterator<Item = f64> {
    metrics.lines().filter_map(move |line| {
        let rest = line.strip_prefix(name)?;
        let labelled = || Some(rest.strip_prefix('{')?.rsplit_once("} ")?.1);
        rest.strip_prefix(' ').or_else(labelled)?.parse().ok()
    })
}

/// The CPU time of processes and of their children. A single `iptables-restore` can run for many seconds.
fn cpu_time_with_children(node: &Node, pids: &[u32]) -> Duration {
    let counts =
        |pid: &u32| pids.contains(pid) || node.stat(*pid).is_some_and(|stat| pids.contains(&stat.parent));
    node.pids().into_iter().filter(counts).filter_map(|pid| cpu_time(node, pid)).sum()
}

/// Returns the CPU time of a process and its terminated children: fields 14 to 17 of `/proc/PID/stat`.
fn cpu_time(node: &Node, pid: u32) -> Option<Duration> {
    let stat = node.text(&format!("/proc/{pid}/stat"))?;
    let fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(4);
    Some(TICK * fields.filter_map(|ticks| ticks.parse::<u32>().ok()).sum::<u32>())
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, thread};

    use super::*;
    use crate::node::tests::FakeNode;

    /// Reads from a fake kube-proxy in nftables mode that serves `metrics`.
    fn read_from(metrics: &'static str) -> Result<ProxyWork> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            for response in [metrics, "HTTP/1.0 200 OK\r\n\r\nnftables"] {
                let (mut stream, _) = listener.accept().unwrap();
                let _ = stream.read(&mut [0; 1024]).unwrap();
                stream.write_all(response.as_bytes()).unwrap();
            }
        });
        read(&FakeNode::new().node, port).map(|report| report.proxy.unwrap())
    }

    #[test]
    fn series_with_and_without_labels_are_added_up() {
        let work = read_from(
            "HTTP/1.0 200 OK\r\n\r\n# TYPE kubeproxy_sync_proxy_rules_duration_seconds histogram\n\
             kubeproxy_sync_proxy_rules_duration_seconds_bucket{ip_family=\"IPv4\",le=\"+Inf\"} 3\n\
             kubeproxy_sync_proxy_rules_duration_seconds_sum{ip_family=\"IPv4\"} 1.5\n\
             kubeproxy_sync_proxy_rules_duration_seconds_sum{ip_family=\"IPv6\"} 0.5\n\
             kubeproxy_sync_proxy_rules_duration_seconds_count{ip_family=\"IPv4\"} 3\n\
             kubeproxy_network_programming_duration_seconds_sum 2.5e-01\n\
             kubeproxy_sync_proxy_rules_last_timestamp_seconds 1.7e+09\n\
             kubeproxy_sync_proxy_rules_last_queued_timestamp_seconds 0\n\
             kubeproxy_sync_proxy_rules_iptables_total{table=\"filter\"} 5\n\
             kubeproxy_sync_proxy_rules_iptables_total{table=\"nat\"} 70\n",
        );
        let work = work.unwrap();
        assert_eq!((work.syncs, work.syncing, work.programming), (3, Span::seconds(2), Span::millis(250)));
        assert!(work.synced.is_some_and(|ago| ago > Span::seconds(1)) && work.queued.is_none());
        assert_eq!((work.rules, work.changes), (Some(75), 0));
        assert_eq!(work.mode.as_deref(), Some("nftables"));
    }

    #[test]
    fn rules_are_counted_where_the_metrics_do_not_have_them() {
        let fake = FakeNode::new();
        let table = "table ip kube-proxy { # handle 1\n\tchain services { # handle 20\n\t\t\
                     ip daddr . meta l4proto . th dport vmap @service-ips # handle 120\n\t\t\
                     numgen random mod 2 vmap { 0 : goto a, 1 : goto b } # handle 121\n\t}\n}\n";
        fake.write("/table", table);
        fake.command("nft", "cat \"$ROOT/table\"");
        let servers = "IP Virtual Server version 1.2.1 (size=4096)\nProt LocalAddress:Port Scheduler Flags\n  \
                       -> RemoteAddress:Port Forward Weight ActiveConn InActConn\nTCP  0A600001:01BB rr\n  \
                       -> AC120002:192B      Masq    1      0          0\n  \
                       -> AC120003:192B      Masq    1      0          0\n";
        fake.write("/proc/net/ip_vs", servers);
        let count = |mode| count_rules(&fake.node, mode);
        assert_eq!(["nftables", "ipvs", "userspace"].map(count), [Some(2), Some(3), None]);
    }

    #[test]
    fn cpu_time_includes_programs_that_have_ended_or_still_run() {
        let fake = FakeNode::new();
        fake.write("/proc/7/stat", "7 (kube-proxy) S 1 7 7 0 -1 0 0 0 0 0 100 50 30 20 20 0 9 0 1000 0 0\n");
        fake.write(
            "/proc/8/stat",
            "8 (iptables-restor) R 7 7 7 0 -1 0 0 0 0 0 200 100 0 0 20 0 1 0 1000 0 0\n",
        );
        fake.write("/proc/9/stat", "9 (kubelet) R 1 9 9 0 -1 0 0 0 0 0 700 100 0 0 20 0 1 0 1000 0 0\n");
        assert_eq!(cpu_time_with_children(&fake.node, &[7]), Duration::from_secs(5));
    }
}
