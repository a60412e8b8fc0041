//! A small HTTP/1.1 server: GET, WebSocket pings and tunnels only, keep-alive, one thread per connection up to a limit.

use std::{
    io::{self, BufReader},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
    time::Duration,
};

use super::{
    destination,
    http::{Response, STACK, header, message, read_head, write_response},
    tunnel::relay,
    websocket_server::respond_to_pings,
};

/// An idle connection is closed after this time, which is longer than clients keep one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// A client that does not read its response within this time is disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves connections forever, and calls `handler` with each request target, for example `/path?query`.
///
/// Clients beyond `limit` concurrent connections get HTTP 503. If the handler accepts `/tunnel?…`, the
/// connection becomes a tunnel.
pub fn serve(
    listener: &TcpListener,
    limit: usize,
    handler: impl Fn(&str) -> Response + Send + Sync + 'static,
) -> ! {
    // Each connection holds a reference, so the reference count tracks the open connections.
    let handler = Arc::new(handler);
    loop {
        let Ok((stream, _)) = listener.accept() else {
            // The client has already disconnected, or no file descriptor is free.
            thread::sleep(Duration::from_millis(10));
            continue;
        };
        if Arc::strong_count(&handler) > limit {
            let _ = write_response(&stream, &message(503, "too many connections"), false);
            continue;
        }
        let handler = Arc::clone(&handler);
        // If no thread can be started, the connection is closed. Later errors affect only its client.
        let _ = thread::Builder::new().stack_size(STACK).spawn(move || serve_connection(&stream, &*handler));
    }
}

fn serve_connection(stream: &TcpStream, handler: &impl Fn(&str) -> Response) -> io::Result<()> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    let mut reader = BufReader::new(stream);
    while let Some(head) = read_head(&mut reader)? {
        let mut words = head.split_whitespace();
        let (Some("GET"), Some(target)) = (words.next(), words.next()) else {
            return write_response(stream, &message(400, "only GET is supported"), false);
        };
        if header(&head, "upgrade").is_some_and(|protocol| protocol.eq_ignore_ascii_case("websocket")) {
            return respond_to_pings(stream, &mut reader);
        }
        let is_persistent = words.next() == Some("HTTP/1.1");
        let keep_alive = header(&head, "connection")
            .map_or(is_persistent, |connection| !connection.eq_ignore_ascii_case("close"));
        let response = handler(target);
        if let (200, Some((address, timeout))) =
            (response.0, target.strip_prefix("/tunnel?").and_then(destination))
        {
            return relay(&mut reader, address, timeout);
        }
        write_response(stream, &response, keep_alive)?;
        if !keep_alive {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};

    use super::*;

    fn request(stream: &mut TcpStream, head: &str) -> io::Result<String> {
        write!(stream, "{head}\r\n\r\n")?;
        let mut buffer = [0; 1024];
        let length = stream.read(&mut buffer)?;
        Ok(String::from_utf8_lossy(&buffer[..length]).into_owned())
    }

    #[test]
    fn a_connection_serves_many_requests_and_too_many_connections_are_rejected() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || serve(&listener, 1, |target| (200, format!("{target:?}"))));
        let connect = || TcpStream::connect(address).unwrap();
        let mut first = connect();
        for target in ["/a", "/b?c=d", "/c"] {
            let response = request(&mut first, &format!("GET {target} HTTP/1.1\r\nHost: x")).unwrap();
            assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
            assert!(response.ends_with(&format!("Connection: keep-alive\r\n\r\n{target:?}")), "{response}");
        }
        // The server closes the connection without reading it, so the reset may discard the 503.
        let rejected = request(&mut connect(), "GET / HTTP/1.1");
        assert!(
            rejected.map_or(true, |response| response.starts_with("HTTP/1.1 503")),
            "the limit is one connection"
        );
        drop(first);
        for (head, status, connection) in [
            ("GET / HTTP/1.1\r\nconnection: Close", 200, "close"),
            ("GET / HTTP/1.0", 200, "close"),
            ("POST / HTTP/1.1", 400, "close"),
        ] {
            let answered = (0..100).any(|_| {
                thread::sleep(Duration::from_millis(10));
                let response = request(&mut connect(), head).unwrap_or_default();
                response.starts_with(&format!("HTTP/1.1 {status}"))
                    && response.contains(&format!("Connection: {connection}\r\n"))
            });
            assert!(answered, "a closed connection makes room for {head:?}");
        }
        assert!(read_head(&mut "GET / HTTP/1.1\r\n".repeat(10_000).as_bytes()).is_err(), "an endless head");
    }
}
