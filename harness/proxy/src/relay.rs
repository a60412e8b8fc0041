//! The client of the relay on a node. recoup opens all connections, so the proxy needs no listening port.

use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;
use recoup_node::{
    hash_token,
    relay_protocol::{
        ConnectionPurpose, Hello, InterceptionCheck, Opened, RELAY_PORT, RelayCommand, RelayEvent,
    },
    to_hex,
};
use serde::Serialize;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, Lines},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    task::JoinSet,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use crate::{BoxError, Identities, Peer, Proxy, ProxyError, peer::Link, upstream};

/// The timeout for a relay to become ready. It first runs iptables, which may wait for a lock that kube-proxy
/// holds.
const READY_LIMIT: Duration = Duration::from_secs(20);

/// A secret that authenticates its holder.
#[derive(Clone)]
pub struct Token(pub(crate) String);

impl Token {
    /// Generates a random token.
    pub fn random() -> Token {
        Token(to_hex(&rand::random::<[u8; 32]>()))
    }

    /// Returns the token's hash, which need not be secret.
    pub fn hash(&self) -> String {
        hash_token(&self.0)
    }
}

/// The decision about a new connection.
pub enum AdmissionDecision {
    /// The connection belongs to a client of the experiment, and goes through the proxy.
    Client(Peer),
    /// The connection belongs to an exempt pod or process, and goes directly to the API server.
    Exempt,
    /// The owner is unknown. The connection is reset, so that no client bypasses the proxy.
    Unknown,
}

/// A callback that classifies each new connection.
pub type Admission = Arc<dyn Fn(Opened) -> BoxFuture<'static, AdmissionDecision> + Send + Sync>;

/// The control connection to a relay. The node redirects connections until this is dropped.
pub struct Relay {
    /// Opens further connections to the relay.
    pub connector: RelayConnector,
    /// The UIDs of the pods whose open connections the relay closed when it started.
    pub interrupted: BTreeSet<String>,
    notices: Lines<BufReader<OwnedReadHalf>>,
    orders: OwnedWriteHalf,
    /// Connections that were opened before the relay was ready.
    early: Vec<Opened>,
}

/// Opens further connections to a relay.
#[derive(Clone)]
pub struct RelayConnector {
    address: SocketAddr,
    token: Token,
}

impl RelayConnector {
    /// Tests the interception: the relay connects to the API from the network namespace of the pod with this
    /// UID.
    ///
    /// # Errors
    /// If the relay does not respond.
    pub async fn prove(&self, pod: &str) -> io::Result<InterceptionCheck> {
        let asking = async {
            BufReader::new(self.open(ConnectionPurpose::InterceptionCheck(pod.to_owned())).await?)
                .lines()
                .next_line()
                .await
        };
        let response = timeout(READY_LIMIT, asking).await??.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(serde_json::from_str(&response)?)
    }

    async fn open(&self, wants: ConnectionPurpose) -> io::Result<TcpStream> {
        let mut stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        send(&mut stream, Hello { token: self.token.0.clone(), wants }).await?;
        Ok(stream)
    }
}

async fn send(to: &mut (impl AsyncWrite + Unpin), message: impl Serialize) -> io::Result<()> {
    to.write_all((serde_json::to_string(&message)? + "\n").as_bytes()).await
}

async fn receive(notices: &mut Lines<BufReader<OwnedReadHalf>>) -> io::Result<RelayEvent> {
    Ok(serde_json::from_str(&notices.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?)?)
}

struct RelayLink {
    id: u64,
    container: u32,
    orders: mpsc::UnboundedSender<RelayCommand>,
}

impl RelayLink {
    fn order(&self, order: fn(u64) -> RelayCommand) {
        // Sending fails only if the relay exited, which also closed the connection.
        let _ = self.orders.send(order(self.id));
    }
}

impl Link for RelayLink {
    fn blackhole(&self) {
        self.order(RelayCommand::Blackhole);
    }

    fn close(&self) {
        self.order(RelayCommand::Close);
    }

    fn container(&self) -> u32 {
        self.container
    }

    fn kill(&self) {
        self.order(RelayCommand::Kill);
    }
}

impl Relay {
    /// Connects to the relay that was started on the node with this address, and waits until it redirects
    /// connections.
    ///
    /// # Errors
    /// If the relay is unreachable, or its node cannot redirect connections.
    pub async fn connect(node: IpAddr, token: Token) -> Result<Relay, ProxyError> {
        let connector = RelayConnector { address: SocketAddr::new(node, RELAY_PORT), token };
        let connecting = async {
            let (notices, orders) = connector.open(ConnectionPurpose::Control).await?.into_split();
            let mut relay = Relay {
                connector: connector.clone(),
                interrupted: BTreeSet::new(),
                notices: BufReader::new(notices).lines(),
                orders,
                early: Vec::new(),
            };
            loop {
                match receive(&mut relay.notices).await? {
                    RelayEvent::Ready => return Ok(relay),
                    RelayEvent::Interrupted(pods) => relay.interrupted = pods,
                    RelayEvent::Refused(why) => return Err(ProxyError::Refused(why)),
                    RelayEvent::Opened(opened) => relay.early.push(opened),
                }
            }
        };
        let response = timeout(READY_LIMIT, connecting).await;
        response
            .map_err(|_| io::Error::other(format!("the relay at {} did not respond", connector.address)))?
    }

    /// Serves the connections of the node's clients until the control connection fails, and returns that
    /// error.
    pub async fn serve(
        mut self,
        proxy: Proxy,
        identities: Arc<Identities>,
        admission: Admission,
    ) -> io::Error {
        let (orders, mut ordered) = mpsc::unbounded_channel();
        let mut connections = JoinSet::new();
        loop {
            for opened in self.early.drain(..) {
                let link = RelayLink { id: opened.id, container: opened.container, orders: orders.clone() };
                let connector = self.connector.clone();
                let proxy = proxy.clone();
                let identities = Arc::clone(&identities);
                let admitting = admission(opened);
                connections.spawn(async move {
                    let peer = match admitting.await {
                        AdmissionDecision::Client(peer) => peer,
                        AdmissionDecision::Exempt => return link.order(RelayCommand::Pass),
                        AdmissionDecision::Unknown => return link.close(),
                    };
                    let client = peer.instance.title();
                    if let Err(error) = take_over(&connector, &proxy, &identities, peer, link).await {
                        tracing::debug!(client, %error, "a connection closed before its first request");
                    }
                });
            }
            let done = tokio::select! {
                notice = receive(&mut self.notices) => notice.map(|notice| {
                    if let RelayEvent::Opened(opened) = notice {
                        self.early.push(opened);
                    }
                }),
                Some(order) = ordered.recv() => send(&mut self.orders, order).await,
                Some(_) = connections.join_next() => Ok(()),
            };
            if let Err(error) = done {
                return error;
            }
        }
    }
}

async fn take_over(
    connector: &RelayConnector,
    proxy: &Proxy,
    identities: &Identities,
    peer: Peer,
    link: RelayLink,
) -> Result<(), BoxError> {
    let (server, client) = tokio::try_join!(
        connector.open(ConnectionPurpose::Server(link.id)),
        connector.open(ConnectionPurpose::Client(link.id))
    )?;
    let (client, server) = identities.handshake(client, server).await?;
    let closing = CancellationToken::new();
    let upstream = upstream::open(server, closing.clone()).await?;
    proxy.serve(client, peer, Box::new(link), upstream, closing).await;
    Ok(())
}
