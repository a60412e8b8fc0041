//! Sends an HTTP GET on a new connection, with one deadline for connecting, sending and receiving.

use std::{
    io::{self, BufRead, BufReader, ErrorKind, Read, Write as _},
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use recoup_node::FetchResult;

use super::http::{header, read_head};

/// The maximum number of bytes read from a response body.
const MAX_BODY: u64 = 64 * 1024;
/// The maximum number of body bytes reported to recoup.
const MAX_EXCERPT: usize = 1024;

/// The operation that failed, for example `connect`, and its error.
pub type FailedOperation = (&'static str, io::Error);

/// Requests `path` of a host at `address` on a new connection.
pub fn fetch(address: SocketAddr, host: &str, path: &str, timeout: Duration) -> FetchResult {
    measure(timeout, |deadline| {
        let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        let mut stream = send(address, &request, deadline)?;
        let (response, _) = read_response(&mut stream).map_err(while_doing("receive"))?;
        Ok(FetchResult { connected: stream.get_ref().connected, ..response })
    })
}

/// Calls `exchange` with a deadline, and returns its result with the elapsed time.
pub fn measure(
    timeout: Duration,
    exchange: impl FnOnce(Instant) -> Result<FetchResult, FailedOperation>,
) -> FetchResult {
    let began = Instant::now();
    let result = exchange(began + timeout).unwrap_or_else(|(doing, error)| FetchResult {
        class: classify(&error).to_owned(),
        // Linux reports the timeout of a socket as EAGAIN.
        message: match error.kind() {
            ErrorKind::WouldBlock => format!("{doing}: timed out"),
            _ => format!("{doing}: {error}"),
        },
        ..FetchResult::default()
    });
    FetchResult { micros: micros_since(began), ..result }
}

fn micros_since(began: Instant) -> u64 {
    u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX)
}

/// Returns a `map_err` closure that adds the name of the operation.
pub fn while_doing(doing: &'static str) -> impl FnOnce(io::Error) -> FailedOperation {
    move |error| (doing, error)
}

/// Connects and sends a request.
pub fn send(
    address: SocketAddr,
    request: &str,
    deadline: Instant,
) -> Result<BufReader<Connection>, FailedOperation> {
    let began = Instant::now();
    let mut stream = time_left(deadline)
        .and_then(|left| super::connect::connect(address, left))
        .map_err(while_doing("connect"))?;
    let connected = micros_since(began);
    time_left(deadline)
        .and_then(|left| stream.set_write_timeout(Some(left)))
        .and_then(|()| stream.write_all(request.as_bytes()))
        .map_err(while_doing("send"))?;
    Ok(BufReader::new(Connection { stream, deadline, connected }))
}

/// The time until the deadline.
///
/// # Errors
/// Fails if the deadline has passed, because a socket timeout cannot be zero.
fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// A connection with one deadline for all reads.
pub struct Connection {
    pub stream: TcpStream,
    pub deadline: Instant,
    /// How long it took to connect, in microseconds.
    pub connected: u64,
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(Some(time_left(self.deadline)?))?;
        self.stream.read(buffer)
    }
}

impl io::Write for Connection {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(time_left(self.deadline)?))?;
        self.stream.write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

/// Reads a response. Also returns whether it has the header `Connection: close`.
pub fn read_response(reader: &mut impl BufRead) -> io::Result<(FetchResult, bool)> {
    let closed =
        |when| io::Error::new(ErrorKind::UnexpectedEof, format!("connection closed {when} the response"));
    let head = read_head(reader)?.ok_or_else(|| closed("before"))?;
    let status = head.strip_prefix("HTTP/1.").and_then(|rest| rest.split_whitespace().nth(1)?.parse().ok());
    let status =
        status.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "the response is not HTTP/1.1"))?;
    let length = header(&head, "content-length").and_then(|length| length.parse::<u64>().ok());
    let mut body = Vec::new();
    let read = reader.take(length.unwrap_or(MAX_BODY).min(MAX_BODY)).read_to_end(&mut body)?;
    if length.is_some_and(|length| (read as u64) < length.min(MAX_BODY)) {
        return Err(closed("in the middle of"));
    }
    body.truncate(MAX_EXCERPT);
    let body = String::from_utf8_lossy(&body).into_owned();
    let closes = header(&head, "connection").is_some_and(|value| value.eq_ignore_ascii_case("close"));
    Ok((FetchResult { ok: true, status, body, ..FetchResult::default() }, closes))
}

/// The Linux error numbers for exhausted resources: EMFILE, ENFILE, ENOMEM, EADDRNOTAVAIL and ENOBUFS.
const LACK_OF_RESOURCES: [i32; 5] = [24, 23, 12, 99, 105];

/// Classifies an error. An unreachable address counts as `refused`, because the request fails immediately.
fn classify(error: &io::Error) -> &'static str {
    match error.kind() {
        _ if error.raw_os_error().is_some_and(|number| LACK_OF_RESOURCES.contains(&number)) => "local",
        ErrorKind::TimedOut | ErrorKind::WouldBlock => "timeout",
        ErrorKind::InvalidData => "malformed",
        ErrorKind::ConnectionReset
        | ErrorKind::ConnectionAborted
        | ErrorKind::BrokenPipe
        | ErrorKind::UnexpectedEof
        | ErrorKind::NotConnected => "reset",
        _ => "refused",
    }
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, thread};

    use super::*;

    /// Fetches from a server that sends a fixed response and closes the connection after `wait`.
    fn fetch_response(response: &'static str, wait: Duration) -> FetchResult {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 1024]).unwrap();
            stream.write_all(response.as_bytes()).unwrap();
            thread::sleep(wait);
        });
        fetch(address, "host", "/", Duration::from_millis(500))
    }

    #[test]
    fn a_response_ends_after_its_length_or_with_the_connection() {
        let busy = "HTTP/1.1 503 Busy\r\ncontent-length: 2\r\n\r\nno";
        let fetched = fetch_response(busy, Duration::from_secs(5));
        assert_eq!((fetched.ok, fetched.status, fetched.body.as_str()), (true, 503, "no"));
        assert!(fetched.micros < 400_000 && (1..=fetched.micros).contains(&fetched.connected), "{fetched:?}");
        let fetched = fetch_response("HTTP/1.1 200 OK\r\n\r\nhello", Duration::ZERO);
        assert_eq!((fetched.ok, fetched.body.as_str()), (true, "hello"));
    }

    #[test]
    fn failures_are_classified() {
        let unused = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        assert_eq!(fetch(unused, "host", "/", Duration::from_millis(500)).class, "refused");
        let half = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhal";
        let long = Duration::from_secs(5);
        for (response, wait, class) in [
            ("", long, "timeout"),
            ("", Duration::ZERO, "reset"),
            (half, long, "timeout"),
            (half, Duration::ZERO, "reset"),
            ("SSH-2.0-x\r\n\r\n", Duration::ZERO, "malformed"),
        ] {
            let fetched = fetch_response(response, wait);
            assert!(fetched.class == class && fetched.micros < 2_000_000, "{response:?}: {fetched:?}");
        }
        assert_eq!(fetch_response("", long).message, "receive: timed out");
        // EMFILE is a local failure, not the server's.
        assert_eq!(classify(&io::Error::from_raw_os_error(24)), "local");
    }
}
