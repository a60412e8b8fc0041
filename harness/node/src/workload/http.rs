//! A small HTTP/1.1 server: GET, WebSocket pings and tunnels only, keep-alive, one thread per connection up to a limit.

use std::{
    io::{self, BufRead, BufReader, ErrorKind, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
    time::Duration,
};

use serde_json::json;

use super::{destination, tunnel::relay, websocket_server::answer_pings};

/// The largest head of a message, in bytes. The target of a request may contain a command with the addresses of hundreds of
/// nodes.
const MAX_HEAD: u64 = 64 * 1024;
/// An idle connection is closed after this time, which is longer than clients keep one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// A client that does not read its answer is dropped.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Handlers are shallow, and there may be hundreds of threads.
pub const STACK: usize = 256 * 1024;

/// The status and the JSON body of an answer.
pub type Answer = (u16, String);

/// An answer that consists of a message.
pub fn message(status: u16, message: &str) -> Answer {
    (status, json!({ "message": message }).to_string())
}

/// Reads the head of a request or an answer: its first line and its headers. None if the connection was closed before.
pub fn read_head(reader: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut reader = reader.take(MAX_HEAD);
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        match reader.read_until(b'\n', &mut head)? {
            0 if head.is_empty() => return Ok(None),
            0 => return Err(io::Error::new(ErrorKind::UnexpectedEof, "closed before the end of the head")),
            _ => {}
        }
    }
    Ok(Some(String::from_utf8_lossy(&head).into_owned()))
}

pub fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    headers.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

pub fn parameter<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// Serves connections for ever. The handler gets the target of each request, as in `/path?query`. Beyond `limit` connections
/// at a time, clients get the status 503. If the handler accepts `/tunnel?…`, the connection becomes a tunnel.
pub fn serve(
    listener: &TcpListener,
    limit: usize,
    handler: impl Fn(&str) -> Answer + Send + Sync + 'static,
) -> ! {
    // Each connection has a reference.
    let handler = Arc::new(handler);
    loop {
        let Ok((stream, _)) = listener.accept() else {
            // The client is gone again, or no file descriptor is free.
            thread::sleep(Duration::from_millis(10));
            continue;
        };
        if Arc::strong_count(&handler) > limit {
            let _ = write_answer(&stream, &message(503, "too many connections"), false);
            continue;
        }
        let handler = Arc::clone(&handler);
        // If no thread can be started, the connection is closed. Later errors affect only its client.
        let _ = thread::Builder::new().stack_size(STACK).spawn(move || serve_connection(&stream, &*handler));
    }
}

fn serve_connection(stream: &TcpStream, handler: &impl Fn(&str) -> Answer) -> io::Result<()> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(IDLE_TIMEOUT))?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    let mut reader = BufReader::new(stream);
    while let Some(head) = read_head(&mut reader)? {
        let mut words = head.split_whitespace();
        let (Some("GET"), Some(target)) = (words.next(), words.next()) else {
            return write_answer(stream, &message(400, "only GET is supported"), false);
        };
        if header(&head, "upgrade").is_some_and(|protocol| protocol.eq_ignore_ascii_case("websocket")) {
            return answer_pings(stream, &mut reader);
        }
        let is_persistent = words.next() == Some("HTTP/1.1");
        let keep_alive = header(&head, "connection")
            .map_or(is_persistent, |connection| !connection.eq_ignore_ascii_case("close"));
        let answer = handler(target);
        if let (200, Some((address, timeout))) =
            (answer.0, target.strip_prefix("/tunnel?").and_then(destination))
        {
            return relay(&mut reader, address, timeout);
        }
        write_answer(stream, &answer, keep_alive)?;
        if !keep_alive {
            break;
        }
    }
    Ok(())
}

/// Writes head and body in one segment.
pub fn write_answer(mut stream: &TcpStream, (status, body): &Answer, keep_alive: bool) -> io::Result<()> {
    let reason = match status {
        200 => "OK",
        400 => "Bad Request",
        403 => "Forbidden",
        404 => "Not Found",
        _ => "Service Unavailable",
    };
    let connection = if keep_alive { "keep-alive" } else { "close" };
    let length = body.len();
    let answer = format!(
        "HTTP/1.1 {status} {reason}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\
         Connection: {connection}\r\n\r\n{body}"
    );
    stream.write_all(answer.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(stream: &mut TcpStream, head: &str) -> io::Result<String> {
        write!(stream, "{head}\r\n\r\n")?;
        let mut buffer = [0; 1024];
        let length = stream.read(&mut buffer)?;
        Ok(String::from_utf8_lossy(&buffer[..length]).into_owned())
    }

    #[test]
    fn a_connection_serves_many_requests_and_too_many_connections_are_refused() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || serve(&listener, 1, |target| (200, format!("{target:?}"))));
        let connect = || TcpStream::connect(address).unwrap();
        let mut first = connect();
        for target in ["/a", "/b?c=d", "/c"] {
            let answer = request(&mut first, &format!("GET {target} HTTP/1.1\r\nHost: x")).unwrap();
            assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
            assert!(answer.ends_with(&format!("Connection: keep-alive\r\n\r\n{target:?}")), "{answer}");
        }
        // It is closed unread, so that the 503 may be lost in the reset.
        let refused = request(&mut connect(), "GET / HTTP/1.1");
        assert!(
            refused.map_or(true, |answer| answer.starts_with("HTTP/1.1 503")),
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
                let answer = request(&mut connect(), head).unwrap_or_default();
                answer.starts_with(&format!("HTTP/1.1 {status}"))
                    && answer.contains(&format!("Connection: {connection}\r\n"))
            });
            assert!(answered, "a closed connection makes room for {head:?}");
        }
        assert!(read_head(&mut "GET / HTTP/1.1\r\n".repeat(10_000).as_bytes()).is_err(), "an endless head");
    }
}
