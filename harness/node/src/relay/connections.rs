//! Forwards each redirected connection to its original server or to recoup's proxy.

use std::{
    collections::BTreeMap,
    io::{self, Read as _, Write as _},
    net::{IpAddr, Shutdown, SocketAddr, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use recoup_action::{action::Signal, relay::RelaySettings};
use recoup_node::relay_protocol::{InterceptionCheck, Opened, RelayCommand, RelayEvent};

use super::{
    owner::{Owner, Owners},
    pods::sandboxes,
    redirect::MARK,
    rule_manager::RuleManager,
    spawn,
    sync::lock,
};
use crate::{node::Node, sys};

/// The timeout for establishing and accepting a test connection within the node.
const PROOF_LIMIT: Duration = Duration::from_secs(3);
const PROOF_LOOKS: u32 = 300;

/// A connection that was offered to recoup.
struct Offered {
    client: Arc<TcpStream>,
    /// The connection to the API server, or `None` once the proxy has taken it over.
    server: Option<TcpStream>,
    owner: Owner,
    is_dead: Arc<AtomicBool>,
}

pub struct Connections {
    node: Node,
    pub settings: RelaySettings,
    pub rule_manager: RuleManager,
    /// When the last redirected connection came from each address.
    arrivals: Mutex<BTreeMap<IpAddr, Instant>>,
    owners: Owners,
    control: Mutex<Option<TcpStream>>,
    next: AtomicU64,
    offered: Mutex<BTreeMap<u64, Offered>>,
}

impl Connections {
    pub fn new(node: Node, settings: RelaySettings) -> Connections {
        Connections {
            rule_manager: RuleManager::new(node.clone()),
            node,
            settings,
            arrivals: Mutex::default(),
            owners: Owners::default(),
            control: Mutex::default(),
            next: AtomicU64::default(),
            offered: Mutex::default(),
        }
    }

    pub fn report_to(&self, control: TcpStream) {
        *lock(&self.control) = Some(control);
    }

    pub fn notify(&self, notice: &RelayEvent) -> io::Result<()> {
        let line = serde_json::to_string(notice)? + "\n";
        lock(&self.control).as_mut().ok_or(io::ErrorKind::NotConnected)?.write_all(line.as_bytes())
    }

    /// Tests whether a pod's connections reach the relay, by connecting to the `kubernetes` Service from its
    /// network namespace. `pod` is the pod's UID. The calling thread stays in that namespace.
    pub fn prove(&self, pod: &str) -> InterceptionCheck {
        let Some((sandbox, service)) = sandboxes(&self.node).remove(pod).zip(self.settings.service) else {
            return InterceptionCheck::NotRunning;
        };
        let began = Instant::now();
        let connected = sys::enter_network(&self.node.path(&format!("/proc/{}/ns/net", sandbox.pid)))
            .and_then(|()| TcpStream::connect_timeout(&service, PROOF_LIMIT))
            .and_then(|stream| Ok((stream.local_addr()?.ip(), stream)));
        let (address, _open) = match connected {
            Ok(connected) => connected,
            Err(_) if self.node.find_process(&sandbox).is_none() => return InterceptionCheck::NotRunning,
            Err(error) => return InterceptionCheck::Failed(error.to_string()),
        };
        let has_arrived = || lock(&self.arrivals).get(&address).is_some_and(|at| *at >= began);
        self.node.wait_until(has_arrived, PROOF_LOOKS, PROOF_LIMIT / PROOF_LOOKS);
        if has_arrived() { InterceptionCheck::Intercepted } else { InterceptionCheck::Bypassed }
    }

    /// Resets a client whose server is unreachable. While the server returns "connection refused", new
    /// clients get the same error.
    fn reject_client(&self, client: TcpStream, server: SocketAddr) -> io::Result<()> {
        sys::reset_on_close(&client)?;
        if self.rule_manager.mirror_refusal(server) {
            drop(client);
            self.rule_manager.await_return(server);
        }
        Ok(())
    }

    /// Offers a redirected connection to recoup, or forwards it directly if recoup is not interested in its
    /// owner.
    ///
    /// Connects to the server first, so that the client fails if the server is down, and hangs if it is
    /// unreachable.
    pub fn offer(&self, client: TcpStream, to: SocketAddr) -> io::Result<()> {
        lock(&self.arrivals).insert(client.peer_addr()?.ip(), Instant::now());
        let server = match sys::connect_with_mark(to, MARK) {
            Ok(server) => server,
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                return self.reject_client(client, to);
            }
            Err(_) => return sys::reset_on_close(&client),
        };
        server.set_nodelay(true)?;
        let owner = self.owners.find(&self.node, client.peer_addr()?, to);
        let process = owner.as_ref().and_then(|one| one.process(&self.node, &self.settings.processes));
        let pod = owner.as_ref().and_then(Owner::pod).filter(|_| self.settings.service.is_some());
        let client = Arc::new(client);
        let Some(owner) = owner.filter(|_| process.is_some() || pod.is_some()) else {
            join(client, server, Arc::default());
            return Ok(());
        };
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let container = owner.container_number();
        lock(&self.offered)
            .insert(id, Offered { client, server: Some(server), owner, is_dead: Arc::default() });
        self.notify(&RelayEvent::Opened(Opened { id, process, pod, container }))
    }

    pub fn hand_over_client(&self, id: u64, proxy: TcpStream) {
        let found =
            lock(&self.offered).get(&id).map(|one| (Arc::clone(&one.client), Arc::clone(&one.is_dead)));
        let Some((client, is_dead)) = found else { return };
        join(client, proxy, Arc::clone(&is_dead));
        // Keep a blackholed connection open, because closing it would send a packet.
        if !is_dead.load(Ordering::SeqCst) {
            lock(&self.offered).remove(&id);
        }
    }

    pub fn hand_over_server(&self, id: u64, proxy: TcpStream) {
        let server = lock(&self.offered).get_mut(&id).and_then(|one| one.server.take());
        if let Some(server) = server {
            join(Arc::new(proxy), server, Arc::default());
        }
    }

    /// Executes a command from recoup. Commands for closed connections are ignored.
    pub fn execute(&self, order: RelayCommand) {
        let mut offered = lock(&self.offered);
        match order {
            RelayCommand::Pass(id) => {
                if let Some(Offered { client, server: Some(server), .. }) = offered.remove(&id) {
                    spawn(move || join(client, server, Arc::default()));
                }
            }
            RelayCommand::Close(id) => {
                if let Some(closed) = offered.remove(&id) {
                    // Both calls fail if the client has already closed the connection.
                    let _ = sys::reset_on_close(&closed.client);
                    let _ = closed.client.shutdown(Shutdown::Both);
                }
            }
            RelayCommand::Blackhole(id) => {
                if let Some(one) = offered.get(&id) {
                    one.is_dead.store(true, Ordering::SeqCst);
                    // If the filter cannot be attached, the client still gets no data, but the kernel
                    // acknowledges its packets.
                    let _ = sys::ignore_packets(&one.client);
                }
            }
            RelayCommand::Kill(id) => {
                if let Some(one) = offered.get(&id) {
                    self.node.signal(Signal::Kill, one.owner.container(&self.node));
                }
            }
        }
    }
}

/// Copies data in both directions until both are closed. Once `is_dead` is set, nothing more is sent to the
/// client.
fn join(client: Arc<TcpStream>, server: TcpStream, is_dead: Arc<AtomicBool>) {
    let server = Arc::new(server);
    let from = Arc::clone(&server);
    let to = Arc::clone(&client);
    spawn(move || copy(&from, &to, &is_dead));
    copy(&client, &server, &AtomicBool::new(false));
}

/// Copies data in one direction, and propagates EOF. An error shuts down both directions.
fn copy(mut from: &TcpStream, mut to: &TcpStream, is_dead: &AtomicBool) {
    let mut buffer = [0; 32 * 1024];
    let end = loop {
        let read = from.read(&mut buffer);
        if is_dead.load(Ordering::SeqCst) {
            return;
        }
        match read {
            Ok(0) => break Shutdown::Write,
            Ok(length) if to.write_all(&buffer[..length]).is_ok() => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            _ => break Shutdown::Both,
        }
    };
    // Fails if the peer has already closed the connection.
    let _ = to.shutdown(end);
}
