//! A test server that follows an outage script and records the ground truth.

use std::{convert::Infallible, io, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use http_body_util::Full;
use hyper::{Response, body::Bytes, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use recoup_engine::recorder::Clock;
use recoup_model::time::Offset;
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde::Serialize;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use tokio_rustls::TlsAcceptor;

use super::script::{Mode, OutageCycle, end};

/// A true outage. Its start and end each lie between two clock readings, taken just before and just after.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct TrueOutage {
    /// The bounds of the outage's start.
    pub start: (Offset, Offset),
    /// The bounds of the outage's end.
    pub end: (Offset, Offset),
}

/// How a target currently handles requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behavior {
    Up,
    Reset,
    Hang,
    Late,
}

/// A server with its own address. It runs on the runtime that opened it.
pub struct Target {
    mode: Mode,
    late: Duration,
    address: SocketAddr,
    authority: Option<Vec<u8>>,
    tls: Option<TlsAcceptor>,
    listener: Option<TcpListener>,
    behavior: watch::Sender<Behavior>,
    connections: JoinSet<()>,
}

impl Target {
    /// Opens a server on a loopback address that no client sends from, so that no client takes its port while it is
    /// closed. `late` is the response delay in [`Mode::Late`].
    pub async fn open(number: u16, mode: Mode, tls: bool, late: Duration) -> Result<Target> {
        let [high, low] = number.to_be_bytes();
        let listener = TcpListener::bind(SocketAddr::from(([127, 77, high, low], 0)))
            .await
            .context("cannot bind a loopback address other than 127.0.0.1; only Linux has them by default")?;
        let address = listener.local_addr()?;
        let (authority, tls) =
            if tls { identity(address).map(|(a, t)| (Some(a), Some(t)))? } else { (None, None) };
        let (behavior, _) = watch::channel(Behavior::Up);
        Ok(Target {
            mode,
            late,
            address,
            authority,
            tls,
            listener: Some(listener),
            behavior,
            connections: JoinSet::new(),
        })
    }

    /// The server's URL.
    pub fn url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// The server's certificate in DER format, if it uses TLS.
    pub fn authority(&self) -> Option<&[u8]> {
        self.authority.as_deref()
    }

    /// Serves until dropped.
    pub async fn serve(&mut self) -> Infallible {
        loop {
            self.serve_until(Instant::now() + Duration::from_secs(3600)).await;
        }
    }

    /// Serves for `settle` periods, then runs an outage script made for this period. The server is up afterwards.
    pub async fn play(
        &mut self,
        settle: u32,
        script: &[OutageCycle],
        period: Duration,
        clock: Clock,
    ) -> Result<Vec<TrueOutage>> {
        let mut planned = Instant::now() + period * settle;
        self.serve_until(planned).await;
        let mut truths = Vec::new();
        for cycle in script {
            planned = end(planned + cycle.up, Instant::now(), period);
            self.serve_until(planned).await;
            let began = Instant::now();
            let start = self.down(clock).await;
            planned = end(planned + cycle.down, began, period);
            self.serve_until(planned).await;
            let end = self.up(clock).await?;
            truths.push(TrueOutage { start, end });
        }
        Ok(truths)
    }

    async fn down(&mut self, clock: Clock) -> (Offset, Offset) {
        let before = clock.now();
        match self.mode {
            Mode::Refuse | Mode::Flap => {
                self.listener = None;
                self.connections.shutdown().await;
            }
            Mode::Reset => {
                self.behavior.send_replace(Behavior::Reset);
                self.connections.shutdown().await;
            }
            Mode::Hang | Mode::Freeze => {
                self.behavior.send_replace(Behavior::Hang);
            }
            Mode::Late => {
                self.behavior.send_replace(Behavior::Late);
            }
        }
        (before, clock.now())
    }

    async fn up(&mut self, clock: Clock) -> Result<(Offset, Offset)> {
        let before = clock.now();
        self.behavior.send_replace(Behavior::Up);
        if self.listener.is_none() {
            let listener = TcpListener::bind(self.address).await;
            self.listener =
                Some(listener.with_context(|| format!("cannot listen on {} again", self.address))?);
        }
        Ok((before, clock.now()))
    }

    /// Accepts and serves connections until the given time.
    async fn serve_until(&mut self, until: Instant) {
        let mut over = std::pin::pin!(sleep_until(until));
        // A hung process accepts nothing: connections wait in the kernel's queue.
        let open = self.listener.as_ref().filter(|_| *self.behavior.borrow() != Behavior::Hang);
        loop {
            tokio::select! {
                () = &mut over => return,
                accepted = accept(open) => {
                    if let Ok(stream) = accepted {
                        let behavior = self.behavior.subscribe();
                        if *behavior.borrow() == Behavior::Reset || self.mode == Mode::Reset {
                            // Make any close of this connection send a reset.
                            let _ = stream.set_zero_linger();
                        }
                        if *behavior.borrow() != Behavior::Reset {
                            self.connections.spawn(connection(stream, self.tls.clone(), behavior, self.late));
                        }
                    }
                }
                Some(_) = self.connections.join_next() => {}
            }
        }
    }
}

async fn accept(listener: Option<&TcpListener>) -> io::Result<TcpStream> {
    match listener {
        Some(listener) => listener.accept().await.map(|(stream, _)| stream),
        None => std::future::pending().await,
    }
}

async fn connection(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    behavior: watch::Receiver<Behavior>,
    late: Duration,
) {
    let _ = stream.set_nodelay(true);
    let service = service_fn(move |_| respond(behavior.clone(), late));
    let server = auto::Builder::new(TokioExecutor::new());
    // Ignore errors: clients may close connections at any time.
    match tls {
        None => drop(server.serve_connection(TokioIo::new(stream), service).await),
        Some(tls) => {
            if let Ok(stream) = tls.accept(stream).await {
                drop(server.serve_connection(TokioIo::new(stream), service).await);
            }
        }
    }
}

async fn respond(
    mut behavior: watch::Receiver<Behavior>,
    late: Duration,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let now = *behavior.borrow();
    match now {
        Behavior::Late => sleep(late).await,
        Behavior::Hang => drop(behavior.wait_for(|behavior| *behavior != Behavior::Hang).await),
        Behavior::Up | Behavior::Reset => {}
    }
    Ok(Response::new(Full::new(Bytes::from_static(b"well"))))
}

/// A self-signed certificate for one address, and its TLS acceptor.
fn identity(address: SocketAddr) -> Result<(Vec<u8>, TlsAcceptor)> {
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let certificate =
        rcgen::CertificateParams::new([address.ip().to_string()])?.self_signed(&pair)?.der().clone();
    let key = PrivateKeyDer::try_from(pair.serialize_der()).map_err(anyhow::Error::msg)?;
    let mut config = ServerConfig::builder_with_provider(Arc::new(recoup_transport::crypto::provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![certificate.clone()], key)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok((certificate.to_vec(), TlsAcceptor::from(Arc::new(config))))
}
