//! Checks that a TLS server responds, without a TLS library.

use std::{io::Read as _, net::SocketAddr, time::Duration};

use recoup_node::FetchResult;

use super::fetch::{measure, send, while_doing};

/// The shortest ClientHello of TLS 1.2 (RFC 5246, section 7.4.1.2): the record and handshake headers, the
/// version, 32 "random" bytes, no session, one cipher suite and no compression.
const CLIENT_HELLO: &str = concat!(
    "\x16\x03\x01\x00\x2d\x01\x00\x00\x29\x03\x03",
    "recoup checks that you respond..",
    "\x00\x00\x02\x00\x2f\x01\x00"
);

/// Starts a handshake. Any response counts, even an alert. A TCP connection alone would not be enough, because
/// the kernel accepts connections for a frozen process.
pub fn greet(address: SocketAddr, timeout: Duration) -> FetchResult {
    measure(timeout, |deadline| {
        send(address, CLIENT_HELLO, deadline)?.read_exact(&mut [0]).map_err(while_doing("receive"))?;
        Ok(FetchResult { ok: true, status: 200, ..FetchResult::default() })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_only_accepts_connections_times_out() {
        assert_eq!(CLIENT_HELLO.len(), 5 + 0x2d);
        let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(greet(frozen.local_addr().unwrap(), Duration::from_millis(50)).class, "timeout");
    }
}
