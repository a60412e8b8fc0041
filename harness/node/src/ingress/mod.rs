//! A minimal ingress controller. It runs in kind's load balancer image, and configures that image's proxy
//! with a route for every Ingress of recoup's IngressClass.
//!
//! It uses only each rule's host and the Service of the rule's first path. Requests go to the Service's
//! cluster IP.

mod envoy;
mod haproxy;

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader},
    net::{IpAddr, SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::mpsc::{Sender, channel},
    thread,
    time::{Duration, Instant},
};

use recoup_node::{INGRESS_CLASS, INGRESS_FOLDER, INGRESS_PORT};
use serde_json::Value;

use crate::{
    error::{Error, Result, with_operation, with_path},
    node::write,
    sys, workload,
};

const INGRESSES: &str = "/apis/networking.k8s.io/v1/ingresses";
const SERVICES: &str = "/api/v1/services";
/// The minimum time between reloads. Real controllers also limit reloads, because each may leave an old
/// process behind.
const PERIOD: Duration = Duration::from_millis(500);
/// The proxy's timeout for a backend's response.
const PROXY_TIMEOUT_SECONDS: u32 = 5;
/// The timeout for the proxy to start listening.
const START_LIMIT: Duration = Duration::from_secs(20);

/// Maps a hostname to a Service (`NAMESPACE/NAME`) and port.
type Backends = BTreeMap<String, (String, u16)>;
/// Maps a hostname to the cluster IP and port of its Service.
type Routes = BTreeMap<String, SocketAddr>;

/// The settings that depend on the proxy.
struct ProxyType {
    program: &'static str,
    /// The proxy's arguments. Paths are relative to [`INGRESS_FOLDER`].
    arguments: &'static [&'static str],
    /// Returns the names and contents of the configuration files for a proxy that listens on `address`.
    /// Requests time out after [`PROXY_TIMEOUT_SECONDS`]. With `retries`, the proxy makes up to three
    /// attempts.
    files: fn(address: SocketAddr, routes: &Routes, retries: bool) -> Vec<(&'static str, String)>,
    /// Whether the proxy needs SIGHUP to reload. Otherwise, it watches its configuration files.
    needs_signal: bool,
}

static PROXIES: [ProxyType; 2] = [haproxy::PROXY, envoy::PROXY];

/// Serves Ingresses forever. `mode` determines how changes are applied:
///
/// - `reload` reloads the proxy.
/// - `restart` restarts the proxy, which drops its connections.
/// - `retry` reloads the proxy, and also makes it retry requests that time out.
pub fn serve(mode: &str) -> Result<()> {
    let mut proxy = Proxy::find(workload::on_node(INGRESS_PORT)?)?;
    let (sender, changes) = channel();
    thread::spawn(move || {
        loop {
            if let Err(error) = follow(&sender) {
                eprintln!("{}", error.full_message());
            }
            thread::sleep(PERIOD);
        }
    });
    let mut configured = None;
    for mut backends in &changes {
        // Coalesce pending changes into one reload.
        while let Ok(newer) = changes.try_recv() {
            backends = newer;
        }
        if configured.as_ref() == Some(&backends) {
            continue;
        }
        let services = loop {
            match read(SERVICES) {
                Ok(services) => break services,
                Err(error) => eprintln!("{}", error.full_message()),
            }
            thread::sleep(PERIOD);
        };
        proxy.configure(&resolve(&backends, &services), mode)?;
        configured = Some(backends);
        thread::sleep(PERIOD);
    }
    Ok(())
}

/// Builds a command that reads an API path with the node's kubectl and admin.conf.
fn kubectl(path: &str) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.args(["enter", "kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "get", "--raw", path]);
    command.stdin(Stdio::null());
    command
}

fn read(path: &str) -> Result<Value> {
    let output = kubectl(path).output().map_err(with_operation("run kubectl"))?;
    if !output.status.success() {
        return Err(Error::Command {
            command: format!("kubectl get --raw {path}"),
            status: output.status,
            output: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        });
    }
    crate::parse(&String::from_utf8_lossy(&output.stdout))
}

/// Lists the Ingresses, and follows their changes until the watch is closed.
fn follow(changes: &Sender<Backends>) -> Result<()> {
    let list = read(INGRESSES)?;
    let version = list["metadata"]["resourceVersion"].as_str().unwrap_or_default();
    let path = format!("{INGRESSES}?watch=true&resourceVersion={version}");
    let mut watch = kubectl(&path).stdout(Stdio::piped()).spawn().map_err(with_operation("run kubectl"))?;
    let followed = match watch.stdout.take() {
        Some(events) => apply_events(&list, BufReader::new(events), changes),
        None => Ok(()),
    };
    let _ = watch.kill();
    let _ = watch.wait();
    followed
}

/// Sends the backends of the listed Ingresses to `changes`, and an update after each watch event.
fn apply_events(list: &Value, events: impl BufRead, changes: &Sender<Backends>) -> Result<()> {
    let id = |ingress: &Value| ingress["metadata"]["uid"].to_string();
    let listed = list["items"].as_array().into_iter().flatten();
    let mut ingresses: BTreeMap<String, Value> =
        listed.map(|ingress| (id(ingress), ingress.clone())).collect();
    let send = |ingresses: &BTreeMap<String, Value>| {
        changes.send(ingresses.values().flat_map(backends).collect()).map_err(|_| Error::ThreadPanicked)
    };
    send(&ingresses)?;
    for event in events.lines() {
        let mut event: Value = crate::parse(&event.map_err(with_operation("read a watch event"))?)?;
        let ingress = event["object"].take();
        match event["type"].as_str() {
            Some("ADDED" | "MODIFIED") => drop(ingresses.insert(id(&ingress), ingress)),
            Some("DELETED") => drop(ingresses.remove(&id(&ingress))),
            // Usually, the resourceVersion is too old. The caller relists.
            _ => return Err(Error::IngressWatch { object: ingress.to_string() }),
        }
        send(&ingresses)?;
    }
    Ok(())
}

/// Returns the backends of an Ingress, or an empty map if it has another IngressClass.
fn backends(ingress: &Value) -> Backends {
    let rules = ingress["spec"]["rules"].as_array().into_iter().flatten();
    let is_ours = ingress["spec"]["ingressClassName"] == INGRESS_CLASS;
    let found = rules.filter(|_| is_ours).filter_map(|rule| {
        let service = &rule["http"]["paths"][0]["backend"]["service"];
        let namespace = ingress["metadata"]["namespace"].as_str()?;
        let name = service["name"].as_str()?;
        let port = u16::try_from(service["port"]["number"].as_u64()?).ok()?;
        Some((rule["host"].as_str()?.to_owned(), (format!("{namespace}/{name}"), port)))
    });
    found.collect()
}

fn resolve(backends: &Backends, services: &Value) -> Routes {
    let services = services["items"].as_array().into_iter().flatten().filter_map(|service| {
        let metadata = &service["metadata"];
        let name = format!("{}/{}", metadata["namespace"].as_str()?, metadata["name"].as_str()?);
        Some((name, service["spec"]["clusterIP"].as_str()?.parse::<IpAddr>().ok()?))
    });
    let services: BTreeMap<String, IpAddr> = services.collect();
    let routes = backends.iter().filter_map(|(host, (service, port))| {
        Some((host.clone(), SocketAddr::new(*services.get(service)?, *port)))
    });
    routes.collect()
}

/// The proxy of this image.
struct Proxy {
    kind: &'static ProxyType,
    program: PathBuf,
    address: SocketAddr,
    running: Option<Child>,
}

impl Proxy {
    fn find(address: SocketAddr) -> Result<Proxy> {
        let folders = || workload::PATH.split(':').map(Path::new);
        let mut places =
            PROXIES.iter().flat_map(|kind| folders().map(move |folder| (kind, folder.join(kind.program))));
        let (kind, program) = places.find(|(_, program)| program.exists()).ok_or(Error::NoIngressProxy)?;
        Ok(Proxy { kind, program, address, running: None })
    }

    /// Applies `routes`, and starts the proxy if it is not running.
    fn configure(&mut self, routes: &Routes, mode: &str) -> Result<()> {
        for (name, text) in (self.kind.files)(self.address, routes, mode == "retry") {
            write(&Path::new(INGRESS_FOLDER).join(name), &text)?;
        }
        if let Some(mut running) = self.running.take() {
            let runs = matches!(running.try_wait(), Ok(None));
            if runs && mode != "restart" {
                if self.kind.needs_signal {
                    sys::send_signal(running.id(), libc::SIGHUP).map_err(with_path(&self.program))?;
                }
                self.running = Some(running);
                return Ok(());
            }
            if runs {
                sys::send_signal(running.id(), libc::SIGTERM).map_err(with_path(&self.program))?;
                running.wait().map_err(with_path(&self.program))?;
            }
        }
        let mut command = Command::new(&self.program);
        command.args(self.kind.arguments).current_dir(INGRESS_FOLDER).stdin(Stdio::null());
        self.running = Some(command.spawn().map_err(with_path(&self.program))?);
        // SIGHUP would kill a proxy that does not listen yet.
        let began = Instant::now();
        while TcpStream::connect(self.address).is_err() {
            if began.elapsed() > START_LIMIT {
                return Err(Error::ProxyNotListening { binary: self.program.clone(), address: self.address });
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ingress(class: &str, host: &str, service: &str) -> Value {
        let backend = json!({ "service": { "name": service, "port": { "number": 8080 } } });
        json!({
            "metadata": { "uid": service, "namespace": "n", "resourceVersion": "7" },
            "spec": {
                "ingressClassName": class,
                "rules": [{ "host": host, "http": { "paths": [{ "path": "/", "backend": backend }] } }],
            },
        })
    }

    #[test]
    fn every_change_of_an_ingress_of_its_class_is_followed() {
        let list = json!({ "items": [ingress(INGRESS_CLASS, "a", "one"), ingress("nginx", "x", "other")] });
        let events = [
            ("ADDED", ingress(INGRESS_CLASS, "b", "two")),
            ("MODIFIED", ingress(INGRESS_CLASS, "c", "one")),
            ("DELETED", ingress(INGRESS_CLASS, "b", "two")),
        ];
        let events = events.map(|(kind, object)| format!("{}\n", json!({ "type": kind, "object": object })));
        let (sender, changes) = channel();
        apply_events(&list, events.concat().as_bytes(), &sender).unwrap();
        drop(sender);
        let hosts: Vec<String> =
            changes.iter().map(|backends| backends.into_keys().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(hosts, ["a", "a b", "b c", "c"]);
        let gone = r#"{"type":"ERROR","object":{"code":410}}"#;
        let (sender, _changes) = channel();
        assert!(apply_events(&list, gone.as_bytes(), &sender).unwrap_err().full_message().contains("410"));
    }

    #[test]
    fn requests_go_to_the_cluster_ips_of_services_that_exist() {
        let service = |name: &str, ip: &str| {
            let metadata = json!({ "namespace": "n", "name": name });
            json!({ "metadata": metadata, "spec": { "clusterIP": ip } })
        };
        let services = json!({ "items": [service("one", "10.96.0.7"), service("headless", "None")] });
        let desired =
            ["one", "headless", "missing"].map(|name| backends(&ingress(INGRESS_CLASS, name, name)));
        let routes = resolve(&desired.into_iter().flatten().collect(), &services);
        assert_eq!(routes, Routes::from([("one".to_owned(), ([10, 96, 0, 7], 8080).into())]));
    }
}
