//! Opens TCP connections from consecutive source ports.
//!
//! A connection attempt to a dead pod keeps its conntrack entry for two minutes. A later connection from the same
//! port follows that entry, whatever kube-proxy's rules are by then. Linux skips ahead when it chooses ports, so a
//! sender pod would reuse them within that time, and would see failures long after the routes were repaired.

use std::{
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr, TcpStream},
    ops::Range,
    sync::{
        LazyLock,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use socket2::{Domain, Socket, Type};

/// Linux's default range of ephemeral ports, which starts above the node ports.
const PORTS: Range<u32> = 32_768..61_000;
/// After this many occupied ports in a row, the kernel chooses the port.
const MAX_OCCUPIED: usize = 8;

/// The number of ports used so far. It starts at a value that differs for a restarted pod.
static USED: LazyLock<AtomicU32> =
    LazyLock::new(|| SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_micros().into());

/// Like [`TcpStream::connect_timeout`].
pub fn connect(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let any: IpAddr = if address.is_ipv4() { [0_u8; 4].into() } else { [0_u16; 8].into() };
    for _ in 0..MAX_OCCUPIED {
        let port: u32 = PORTS.start + USED.fetch_add(1, Relaxed) % (PORTS.end - PORTS.start);
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        // Otherwise, a connection to this port of the local host would connect to itself.
        if port == u32::from(address.port()) {
            continue;
        }
        let source = SocketAddr::new(any, u16::try_from(port).unwrap_or_default());
        match socket.bind(&source.into()).and_then(|()| socket.connect_timeout(&address.into(), timeout)) {
            Err(error) if matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::AddrNotAvailable) => {}
            connected => return connected.map(|()| socket.into()),
        }
    }
    TcpStream::connect_timeout(&address, timeout)
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, net::TcpListener};

    use super::*;

    #[test]
    fn ports_are_used_up_slowly_and_not_reused() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let ports = Vec::from_iter((0..100).map(|_| {
            let stream = connect(address, Duration::from_secs(5)).unwrap();
            listener.accept().unwrap();
            stream.local_addr().unwrap().port()
        }));
        assert_eq!(BTreeSet::from_iter(&ports).len(), 100);
        // Other tests take some ports in between.
        let consecutive = ports.windows(2).filter(|pair| pair[1] == pair[0] + 1).count();
        assert!(consecutive > 20, "{ports:?}");
    }
}
