//! A proxy in front of the shop that causes outages of known length, and counts the affected requests.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

use anyhow::Result;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    runtime::Runtime,
};

/// A TCP proxy that can reject connections on demand.
pub struct Gate {
    /// The shop's URL through the proxy.
    pub url: String,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    is_closed: AtomicBool,
    rejected: AtomicU32,
}

impl Gate {
    /// Serves on a port of this host for as long as the runtime lives.
    pub fn open(runtime: &Runtime, shop: SocketAddr) -> Result<Gate> {
        let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))?;
        let gate = Gate { url: format!("http://{}/", listener.local_addr()?), shared: Arc::default() };
        let shared = Arc::clone(&gate.shared);
        runtime.spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                if shared.is_closed.load(SeqCst) {
                    shared.rejected.fetch_add(1, SeqCst);
                    continue;
                }
                tokio::spawn(async move {
                    copy_bidirectional(&mut client, &mut TcpStream::connect(shop).await?).await
                });
            }
        });
        Ok(gate)
    }

    /// Rejects new connections for `length`. Returns true if any connection was rejected.
    pub fn outage(&self, length: Duration) -> bool {
        self.shared.rejected.store(0, SeqCst);
        self.shared.is_closed.store(true, SeqCst);
        thread::sleep(length);
        self.shared.is_closed.store(false, SeqCst);
        self.shared.rejected.load(SeqCst) > 0
    }
}
