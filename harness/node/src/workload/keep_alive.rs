//! A pool of keep-alive connections, and HTTP GET requests that use it.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, ErrorKind, Write as _},
    net::{SocketAddr, TcpStream},
    sync::{Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use recoup_node::FetchResult;

use super::fetch::{Connection, measure, read_response, send, while_doing};

/// The idle timeout. A connection that has been idle for this long belongs to an earlier experiment.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a TCP reset if the server closes the connection while a request is in flight.
const RESET: Duration = Duration::from_millis(50);

/// The key of a pooled connection: protocol, address and host.
pub type PoolKey = (&'static str, SocketAddr, String);

/// The keep-alive connections, each with the time of its last use.
type Connections = BTreeMap<PoolKey, (Instant, TcpStream)>;

fn connections() -> MutexGuard<'static, Connections> {
    static CONNECTIONS: Mutex<Connections> = Mutex::new(BTreeMap::new());
    CONNECTIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

pub fn keep(purpose: PoolKey, stream: TcpStream) {
    connections().insert(purpose, (Instant::now(), stream));
}

/// Removes a connection from the pool for exclusive use. Return it with [`keep`].
pub fn take(purpose: &PoolKey) -> Option<TcpStream> {
    let (used, stream) = connections().remove(purpose)?;
    (used.elapsed() < IDLE_TIMEOUT).then_some(stream)
}

/// Requests `path` on the keep-alive connection to `address` and `host`. Opens a new connection if there is
/// none, or if the server closed it between requests.
pub fn fetch(address: SocketAddr, host: &str, path: &str, timeout: Duration) -> FetchResult {
    measure(timeout, |deadline| {
        let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n");
        let purpose = ("http", address, host.to_owned());
        let mut reader = match take(&purpose).and_then(|stream| send_again(stream, &request, deadline)) {
            Some(reader) => reader,
            None => send(address, &request, deadline)?,
        };
        let (response, closes) = read_response(&mut reader).map_err(while_doing("receive"))?;
        if !closes {
            keep(purpose, reader.into_inner().stream);
        }
        Ok(response)
    })
}

/// Sends a request on a keep-alive connection. Returns `None` if the server closed the connection without
/// reading the request. That is not a failure, because HTTP clients retry such requests (RFC 9112, section
/// 9.3.1).
fn send_again(mut stream: TcpStream, request: &str, deadline: Instant) -> Option<BufReader<Connection>> {
    stream.set_nonblocking(true).ok()?;
    let is_open = stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
    stream.set_nonblocking(false).ok()?;
    if !is_open || stream.write_all(request.as_bytes()).is_err() {
        return None;
    }
    let mut reader = BufReader::new(Connection { stream, deadline, connected: 0 });
    let is_closed = reader.fill_buf().map(<[u8]>::is_empty);
    // TCP responds to unread data with a reset, which may arrive after the FIN.
    let was_read = match is_closed {
        Ok(true) => {
            thread::sleep(RESET);
            matches!(reader.get_ref().stream.take_error(), Ok(None))
        }
        Ok(false) => true,
        Err(error) => error.kind() != ErrorKind::ConnectionReset,
    };
    was_read.then_some(reader)
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::workload::{http::read_head, server::serve};

    fn fetch_often(address: SocketAddr) -> Vec<FetchResult> {
        (0..4).map(|_| fetch(address, "host", "/", Duration::from_secs(5))).collect()
    }

    /// Returns the error classes of four requests. The server responds to the first request on each
    /// connection with `header`, calls `then`, and closes the connection.
    fn responded_once(header: &str, then: fn(&mut BufReader<&TcpStream>)) -> Vec<String> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let response = format!("HTTP/1.1 200 OK\r\n{header}Content-Length: 2\r\n\r\nhi");
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let mut reader = BufReader::new(&stream);
                read_head(&mut reader).unwrap();
                (&stream).write_all(response.as_bytes()).unwrap();
                then(&mut reader);
            }
        });
        fetch_often(address).into_iter().map(|fetched| fetched.class).collect()
    }

    #[test]
    fn one_connection_carries_all_requests() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        // A second connection would get the status 503.
        thread::spawn(move || serve(&listener, 1, |_| (200, String::new())));
        assert!(fetch_often(address).iter().all(|fetched| fetched.status == 200));
    }

    #[test]
    fn a_connection_that_is_closed_between_two_requests_loses_none() {
        assert_eq!(responded_once("", |_| ()), [""; 4]);
        let on_its_way = responded_once("", |reader| drop(reader.get_ref().peek(&mut [0])));
        assert_eq!(on_its_way, [""; 4], "the server does not read the next request");
        let announced = responded_once("Connection: close\r\n", |reader| drop(read_head(reader)));
        assert_eq!(announced, [""; 4], "the client closes the connection");
    }

    #[test]
    fn a_request_that_the_server_has_read_without_responding_is_lost() {
        assert_eq!(responded_once("", |reader| drop(read_head(reader))), ["", "reset", "", "reset"]);
    }
}
