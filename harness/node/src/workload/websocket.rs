//! A WebSocket client (RFC 6455) that only sends pings. It detects when a proxy closes long-lived
//! connections.

use std::{
    io::{Read, Write as _},
    net::SocketAddr,
    time::{Duration, Instant},
};

use recoup_node::FetchResult;

use super::{
    fetch::{Connection, FailedOperation, measure, send, while_doing},
    http::read_head,
    keep_alive::{keep, take},
    websocket_server::{KEY, PING, PONG, malformed},
};

/// Sends a ping on the pooled WebSocket to `address` and `host`, and opens one if needed. If the pooled
/// WebSocket was closed, the ping fails and the next ping reconnects.
pub fn ping(address: SocketAddr, host: &str, path: &str, timeout: Duration) -> FetchResult {
    measure(timeout, |deadline| {
        let purpose = ("websocket", address, host.to_owned());
        let mut connection = match take(&purpose) {
            Some(stream) => Connection { stream, deadline, connected: 0 },
            None => open(address, host, path, deadline)?,
        };
        let mut pong = [0; PONG.len()];
        let answered = connection.stream.write_all(&PING).and_then(|()| connection.read_exact(&mut pong));
        answered.map_err(while_doing("ping on an open WebSocket"))?;
        if pong != PONG {
            return Err(("ping on an open WebSocket", malformed("the response is not a pong frame")));
        }
        keep(purpose, connection.stream);
        Ok(FetchResult { ok: true, status: 200, ..FetchResult::default() })
    })
}

fn open(
    address: SocketAddr,
    host: &str,
    path: &str,
    deadline: Instant,
) -> Result<Connection, FailedOperation> {
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Key: {KEY}\r\nSec-WebSocket-Version: 13\r\n\r\n"
    );
    let mut reader = send(address, &request, deadline)?;
    let head = read_head(&mut reader).map_err(while_doing("open a WebSocket"))?.unwrap_or_default();
    if !head.starts_with("HTTP/1.1 101 ") {
        let first = head.lines().next().unwrap_or("connection closed without a response");
        return Err(("open a WebSocket", malformed(first)));
    }
    // The server sends nothing before the first ping, so no buffered data is lost.
    Ok(reader.into_inner())
}

#[cfg(test)]
mod tests {
    use std::{io::BufReader, net::TcpListener, thread};

    use super::*;
    use crate::workload::{server::serve, websocket_server::respond_to_pings};

    fn pings(address: SocketAddr) -> Vec<String> {
        let ping = |_| ping(address, "host", "/", Duration::from_secs(5)).class;
        (0..4).map(ping).collect()
    }

    #[test]
    fn one_websocket_carries_all_pings() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        // The server would reject a second connection.
        thread::spawn(move || serve(&listener, 1, |_| (404, String::new())));
        assert_eq!(pings(address), [""; 4]);
    }

    #[test]
    fn a_websocket_that_was_closed_is_a_failure_and_the_next_ping_opens_another() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let mut reader = BufReader::new(&stream);
                read_head(&mut reader).unwrap();
                // Close the connection after one ping.
                let _ = respond_to_pings(&stream, &mut reader.take(PING.len() as u64));
            }
        });
        assert_eq!(pings(address), ["", "reset", "", "reset"]);
    }
}
