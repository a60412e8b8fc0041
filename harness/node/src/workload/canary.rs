//! The process of a canary container. It responds to probes and UDP packets, and logs its own lifecycle.

use std::{
    fs::OpenOptions,
    io::Write as _,
    net::{IpAddr, SocketAddr, UdpSocket},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use recoup_action::{
    canary::{ContainerEvent, ContainerRef, DIRECTORY, JournalEntry, UDP_PORT},
    time::Span,
};

use super::{
    all_addresses,
    http::{Response, message},
    listen, variable,
};
use crate::{
    error::{Error, Result, with_operation},
    node::{now, to_json},
    sys,
};

/// The startup probe fails for this long after the process has started.
const STARTUP_TIME: Duration = Duration::from_secs(1);
/// A real health check does some work, so the readiness probe takes this long.
const READINESS_TIME: Duration = Duration::from_millis(500);
/// The default time between SIGTERM and the exit.
const SHUTDOWN_TIME: Duration = Duration::from_millis(300);
/// The number of UDP flows. With two backends, the chance that all flows keep their backend by accident is 1
/// in 4,096.
const FLOWS: u16 = 12;
const FLOW_PERIOD: Duration = Duration::from_millis(500);
/// A flow has no backend after this many packets in a row without a response.
const LOST_PACKETS: u32 = 4;

/// Runs until SIGTERM. The options are `--run-for=DURATION`, `--shutdown=DURATION`, `--http=PORT`,
/// `--fail`, `--udp-server` and `--udp-client=ADDRESS`.
pub fn run(options: &[&str]) -> Result<()> {
    sys::catch_termination();
    let started = Instant::now();
    log(ContainerEvent::Started);
    let mut lifetime = Duration::MAX;
    let mut result: Result<()> = Ok(());
    let mut shutdown = SHUTDOWN_TIME;
    let mut tasks: Vec<thread::JoinHandle<Result<()>>> = Vec::new();
    for option in options {
        let invalid = || Error::InvalidOption { option: (*option).to_owned() };
        match option.split_once('=').unwrap_or((option, "")) {
            ("--run-for", value) => lifetime = value.parse::<Span>().map_err(|_| invalid())?.0,
            ("--shutdown", value) => shutdown = value.parse::<Span>().map_err(|_| invalid())?.0,
            ("--http", value) => {
                let port: u16 = value.parse().map_err(|_| invalid())?;
                let probes = Probes::default();
                let respond = move |path: &str| probes.respond(path, started.elapsed());
                tasks.push(thread::spawn(move || listen(&all_addresses(port), respond)));
            }
            ("--fail", _) => result = Err(Error::RequestedFailure),
            ("--udp-server", _) => tasks.push(thread::spawn(serve_udp)),
            ("--udp-client", value) => {
                let service: IpAddr = value.parse().map_err(|_| invalid())?;
                tasks.extend((0..FLOWS).map(|number| thread::spawn(move || send_flow(service, number))));
            }
            _ => return Err(invalid()),
        }
    }
    while started.elapsed() < lifetime && !sys::is_terminated() {
        if let Some(failed) = tasks.iter().position(thread::JoinHandle::is_finished) {
            return tasks.swap_remove(failed).join().unwrap_or(Err(Error::ThreadPanicked));
        }
        thread::sleep(Duration::from_millis(100));
    }
    if sys::is_terminated() {
        log(ContainerEvent::Terminating);
        thread::sleep(shutdown);
    }
    log(ContainerEvent::Exited);
    result
}

/// Writes to stdout and, if it is mounted, to the node's journal, which outlives the pod and its logs.
fn log(event: ContainerEvent) {
    let [pod, uid, container] = ["POD_NAME", "POD_UID", "CANARY_CONTAINER"].map(variable);
    let entry =
        JournalEntry { time: now().as_micros() as u64, source: ContainerRef { pod, uid, container }, event };
    let line = to_json(&entry).unwrap_or_default() + "\n";
    if let Ok(mut journal) = OpenOptions::new().append(true).open(format!("{DIRECTORY}/journal")) {
        journal.write_all(line.as_bytes()).ok();
    }
    // Nothing reads stdout while the container runtime is down, and `print!` would panic on an error.
    std::io::stdout().write_all(line.as_bytes()).ok();
}

#[derive(Default)]
struct Probes {
    is_serving: AtomicBool,
}

impl Probes {
    /// `/startup` succeeds from the end of the initialization until the first readiness probe.
    fn respond(&self, path: &str, uptime: Duration) -> Response {
        if path == "/startup" {
            if uptime < STARTUP_TIME || self.is_serving.load(Relaxed) {
                return message(503, "the canary is still initializing or is already serving");
            }
            log(ContainerEvent::StartupProbePassed);
        } else if path != "/ready" {
            // After a reboot, this pod may have another pod's former address and receive requests meant for
            // that pod.
            return message(404, "this canary serves only its probes");
        } else {
            if !self.is_serving.swap(true, Relaxed) {
                log(ContainerEvent::ReadinessProbed);
            }
            thread::sleep(READINESS_TIME);
        }
        message(200, "ok")
    }
}

/// Responds to every packet with the UID of the pod.
fn serve_udp() -> Result<()> {
    let socket =
        UdpSocket::bind(&all_addresses(UDP_PORT)[..]).map_err(with_operation("bind a UDP socket"))?;
    let uid = variable("POD_UID");
    loop {
        if let Ok((_, client)) = socket.recv_from(&mut [0; 1]) {
            socket.send_to(uid.as_bytes(), client).ok();
        }
    }
}

/// Sends packets from one source port, so that they share a conntrack entry, and logs each change of the backend.
fn send_flow(service: IpAddr, number: u16) -> Result<()> {
    let local: SocketAddr = all_addresses(0)[usize::from(service.is_ipv4())];
    let socket = UdpSocket::bind(local).map_err(with_operation("bind a UDP socket"))?;
    socket.set_nonblocking(true).map_err(with_operation("configure a UDP socket"))?;
    let mut logged: Option<Option<String>> = None;
    let mut lost: u32 = 0;
    loop {
        socket.send_to(b"?", (service, UDP_PORT)).ok();
        thread::sleep(FLOW_PERIOD);
        let mut buffer = [0; 64];
        let mut backend: Option<String> = None;
        while let Ok(length) = socket.recv(&mut buffer) {
            backend = Some(String::from_utf8_lossy(&buffer[..length]).into_owned());
        }
        lost = if backend.is_some() { 0 } else { lost.saturating_add(1) };
        if (lost == 0 || lost >= LOST_PACKETS) && logged.as_ref() != Some(&backend) {
            logged = Some(backend.clone());
            log(ContainerEvent::Flow { service: service.to_string(), number, backend });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_for_another_pod_does_not_count_as_a_readiness_probe() {
        let probes = Probes::default();
        for (path, is_probe) in [("/", false), ("/healthz", false), ("/ready", true)] {
            probes.respond(path, STARTUP_TIME);
            assert_eq!(probes.is_serving.load(Relaxed), is_probe, "{path}");
        }
    }
}
