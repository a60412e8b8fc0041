//! The relay, which intercepts the node's new connections to API servers. It offers the connections of the
//! experiment's clients to recoup's proxy, and does not terminate TLS.
//!
//! The relay redirects connections only while recoup's control connection is open. When that connection
//! closes, the relay removes its rules and exits, so clients connect directly again if recoup crashes.
//!
//! A NAT rule redirects the node's new API connections to the relay. The relay connects to the client's original
//! destination, so other network and API server faults still apply.
//!
//! The relay identifies the client's pod through `/proc`, because the API may not know a new pod's IP address yet.
//! Connections of selected clients go through the proxy. The relay forwards all others unread. Running pods that are
//! not selected are exempt from the NAT rule.
//!
//! While an API server is down, the NAT rule points to a closed port. This preserves client-go's behaviour, which
//! backs off after "connection refused" but not after a reset. Those failed connections do not appear as requests in
//! the record.
//!
//! If recoup hangs, a three-minute deadline on the node stops the relay. Every connection through the relay then
//! closes, including those of unselected clients.
//!
//! # Dead connections
//!
//! If the proxy merely stopped responding, its kernel would still acknowledge TCP keep-alives. The relay therefore
//! attaches a socket filter that drops every packet. The filter disappears with the socket, so it needs no undo.

mod connections;
mod owner;
mod pods;
mod redirect;
mod rule_manager;
mod sync;

use std::{
    collections::BTreeSet,
    io::{self, BufRead as _, BufReader, Read as _},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use recoup_action::relay::RelaySettings;
use recoup_node::{
    hash_token,
    relay_protocol::{ConnectionPurpose, Hello, RELAY_PORT, RelayEvent},
};

pub use self::redirect::remove_rules;
use self::{connections::Connections, redirect::Redirection};
use crate::{
    error::{Error, Result},
    node::{Node, remove_with_folder, to_json, write},
    packet_filter::API_PORT,
    process::this_process,
    sys,
};

/// The file to which the relay writes its process ID once it is listening.
pub const PROCESS_FILE: &str = "/run/recoup/relay";
/// The relay exits if recoup has not connected within this time.
const CONTROL_LIMIT: Duration = Duration::from_secs(30);
const HELLO_LIMIT: Duration = Duration::from_secs(5);
const LONGEST_HELLO: usize = 512;
/// The stack size of each thread, which must fit one copy buffer.
const STACK: usize = 192 * 1024;
const API_SERVER_MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
const HTTPS_PORT: u16 = 443;

/// Runs the relay until recoup's control connection closes.
pub fn run(node: &Node, settings: RelaySettings) -> Result<()> {
    let address = SocketAddr::new(settings.address, RELAY_PORT);
    let listener =
        TcpListener::bind(address).map_err(|source| Error::Listen { addresses: vec![address], source })?;
    let file = node.path(PROCESS_FILE);
    write(&file, &to_json(&this_process())?)?;
    let connections = Arc::new(Connections::new(node.clone(), settings));
    let (found, control) = mpsc::channel();
    accept(listener, address, Arc::clone(&connections), found.clone());
    let mut for_pods = address;
    if let Some((listener, address)) = listen_for_pods(node, &connections.settings) {
        for_pods = address;
        accept(listener, address, Arc::clone(&connections), found);
    }
    if let Ok(control) = control.recv_timeout(CONTROL_LIMIT) {
        // Any error means that recoup is gone.
        let _ = serve_control_connection(node, &connections, &control, for_pods);
    }
    connections.rule_manager.end()?;
    remove_with_folder(&file).map(drop)
}

/// Opens a listener for pods on port 443 or 6443. NetworkPolicies see the port after DNAT, and policies that
/// allow API access usually allow these ports.
fn listen_for_pods(node: &Node, settings: &RelaySettings) -> Option<(TcpListener, SocketAddr)> {
    settings.service?;
    let port = if node.path(API_SERVER_MANIFEST).exists() { HTTPS_PORT } else { API_PORT };
    let address = SocketAddr::new(settings.address, port);
    Some((TcpListener::bind(address).ok()?, address))
}

fn accept(
    listener: TcpListener,
    own: SocketAddr,
    connections: Arc<Connections>,
    control: mpsc::Sender<TcpStream>,
) {
    spawn(move || {
        loop {
            let Ok((stream, _)) = listener.accept() else {
                // Out of file descriptors, until other connections close.
                thread::sleep(Duration::from_millis(50));
                continue;
            };
            let connections = Arc::clone(&connections);
            let control = control.clone();
            spawn(move || drop(dispatch(stream, own, &connections, &control)));
        }
    });
}

/// Redirects new connections, and then closes the clients' existing connections. Returns the UIDs of the
/// interrupted pods.
fn redirect(node: &Node, connections: &Arc<Connections>, for_pods: SocketAddr) -> Result<BTreeSet<String>> {
    let settings = &connections.settings;
    let exempt_pods = pods::exempt_pods(node, settings);
    connections.rule_manager.begin(Redirection {
        for_node: SocketAddr::new(settings.address, RELAY_PORT),
        for_pods,
        service: settings.service,
        exempt_pods: exempt_pods.keys().copied().collect(),
        refusing: BTreeSet::new(),
    })?;
    let following = Arc::clone(connections);
    spawn(move || following.rule_manager.expire_exemptions(exempt_pods));
    pods::close_connections(node, settings)
}

/// Runs `work` in a new thread. If the thread cannot be created, `work` is dropped, which closes its
/// connection.
fn spawn(work: impl FnOnce() + Send + 'static) {
    let _ = thread::Builder::new().stack_size(STACK).spawn(work);
}

/// Dispatches an accepted connection, which was either redirected or opened by recoup.
fn dispatch(
    stream: TcpStream,
    own: SocketAddr,
    connections: &Connections,
    control: &mpsc::Sender<TcpStream>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    if let Some(server) = sys::original_destination(&stream).ok().filter(|server| *server != own) {
        return connections.offer(stream, server);
    }
    let hello = read_hello(&stream)?;
    match hello.wants {
        _ if hash_token(&hello.token) != connections.settings.token_hash => {}
        ConnectionPurpose::Control => drop(control.send(stream)),
        ConnectionPurpose::InterceptionCheck(pod) => serde_json::to_writer(stream, &connections.prove(&pod))?,
        ConnectionPurpose::Client(id) => connections.hand_over_client(id, stream),
        ConnectionPurpose::Server(id) => connections.hand_over_server(id, stream),
    }
    Ok(())
}

/// Reads the first line without buffering, because the bytes after it must be forwarded.
fn read_hello(mut stream: &TcpStream) -> io::Result<Hello> {
    stream.set_read_timeout(Some(HELLO_LIMIT))?;
    let mut line = Vec::new();
    let mut byte = [0];
    while byte != *b"\n" && line.len() < LONGEST_HELLO {
        stream.read_exact(&mut byte)?;
        line.extend(byte);
    }
    stream.set_read_timeout(None)?;
    Ok(serde_json::from_slice(&line)?)
}

fn serve_control_connection(
    node: &Node,
    connections: &Arc<Connections>,
    control: &TcpStream,
    for_pods: SocketAddr,
) -> io::Result<()> {
    connections.report_to(control.try_clone()?);
    match redirect(node, connections, for_pods) {
        Ok(pods) => connections.notify(&RelayEvent::Interrupted(pods))?,
        Err(error) => return connections.notify(&RelayEvent::Refused(error.full_message())),
    }
    connections.notify(&RelayEvent::Ready)?;
    for line in BufReader::new(control).lines() {
        connections.execute(serde_json::from_str(&line?)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn only_the_holder_of_the_token_gets_control_and_nothing_after_the_hello_is_consumed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let own = listener.local_addr().unwrap();
        let settings = RelaySettings {
            address: own.ip(),
            token_hash: hash_token("right"),
            processes: Vec::new(),
            service: None,
            pods: Vec::new(),
        };
        let connections = Connections::new(FakeNode::new().node, settings);
        let (found, control) = mpsc::channel();
        for token in ["wrong", "right"] {
            let hello =
                to_json(&Hello { token: token.to_owned(), wants: ConnectionPurpose::Control }).unwrap();
            write!(TcpStream::connect(own).unwrap(), "{hello}\n{token}").unwrap();
            dispatch(listener.accept().unwrap().0, own, &connections, &found).unwrap();
        }
        let rest: Vec<String> = control.try_iter().map(|one| io::read_to_string(one).unwrap()).collect();
        assert_eq!(rest, ["right"]);
    }
}
