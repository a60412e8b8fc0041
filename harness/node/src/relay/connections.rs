//! The connections that the relay has received: each goes to its server, or to recoup's proxy.

use std::{
    collections::BTreeMap,
    io::{self, Read as _, Write as _},
    net::{Shutdown, SocketAddr, TcpStream},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use recoup_action::{action::Signal, relay::RelaySettings};
use recoup_node::relay_protocol::{Notice, Opened, Order};

use super::{
    owner::{Owner, Owners},
    redirect::MARK,
    spawn,
};
use crate::{node::Node, sys};

/// A connection that was offered to recoup.
struct Offered {
    client: Arc<TcpStream>,
    /// None once it was handed over.
    server: Option<TcpStream>,
    owner: Owner,
    is_dead: Arc<AtomicBool>,
}

pub struct Connections {
    node: Node,
    pub settings: RelaySettings,
    owners: Owners,
    control: Mutex<Option<TcpStream>>,
    next: AtomicU64,
    offered: Mutex<BTreeMap<u64, Offered>>,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Connections {
    pub fn new(node: Node, settings: RelaySettings) -> Connections {
        let (owners, control, next, offered) = Default::default();
        Connections { node, settings, owners, control, next, offered }
    }

    pub fn report_to(&self, control: TcpStream) {
        *lock(&self.control) = Some(control);
    }

    pub fn tell(&self, notice: &Notice) -> io::Result<()> {
        let line = serde_json::to_string(notice)? + "\n";
        lock(&self.control).as_mut().ok_or(io::ErrorKind::NotConnected)?.write_all(line.as_bytes())
    }

    /// Connects to the server first, so that the client is reset if that is down, and waits if that is unreachable.
    pub fn offer(&self, client: TcpStream, to: SocketAddr) -> io::Result<()> {
        let server = sys::connect_with_mark(to, MARK).inspect_err(|_| drop(sys::reset_on_close(&client)))?;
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
        lock(&self.offered)
            .insert(id, Offered { client, server: Some(server), owner, is_dead: Arc::default() });
        self.tell(&Notice::Opened(Opened { id, process, pod }))
    }

    pub fn hand_over_client(&self, id: u64, proxy: TcpStream) {
        let found =
            lock(&self.offered).get(&id).map(|one| (Arc::clone(&one.client), Arc::clone(&one.is_dead)));
        let Some((client, is_dead)) = found else { return };
        join(client, proxy, Arc::clone(&is_dead));
        // Closing a dead connection would send a packet.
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

    /// An order about a connection that has ended is ignored.
    pub fn carry_out(&self, order: Order) {
        let mut offered = lock(&self.offered);
        match order {
            Order::Pass(id) => {
                if let Some(Offered { client, server: Some(server), .. }) = offered.remove(&id) {
                    spawn(move || join(client, server, Arc::default()));
                }
            }
            Order::Deaden(id) => {
                if let Some(one) = offered.get(&id) {
                    one.is_dead.store(true, Ordering::SeqCst);
                    // Without the filter, it is silent all the same, but the kernel acknowledges what arrives.
                    let _ = sys::ignore_packets(&one.client);
                }
            }
            Order::Kill(id) => {
                if let Some(one) = offered.get(&id) {
                    self.node.signal(Signal::Kill, one.owner.container(&self.node));
                }
            }
        }
    }
}

/// Copies in both directions until both have ended. Once `is_dead` is set, the client gets nothing more.
fn join(client: Arc<TcpStream>, server: TcpStream, is_dead: Arc<AtomicBool>) {
    let server = Arc::new(server);
    let (from, to) = (Arc::clone(&server), Arc::clone(&client));
    spawn(move || copy(&from, &to, &is_dead));
    copy(&client, &server, &AtomicBool::new(false));
}

/// Passes the end of the stream on as well. After an error, the other direction ends too.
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
    // Fails if the peer has closed it already.
    let _ = to.shutdown(end);
}
