//! Reads and writes HTTP/1.1 messages.

use std::{
    io::{self, BufRead, ErrorKind, Read as _, Write as _},
    net::TcpStream,
};

use serde_json::json;

/// The maximum size of a message's start line and headers, in bytes. A request target may contain a command
/// with the addresses of hundreds of nodes.
const MAX_HEAD: u64 = 64 * 1024;
/// The stack size of handler threads. It is small because there may be hundreds of threads.
pub const STACK: usize = 256 * 1024;

/// The status and JSON body of a response.
pub type Response = (u16, String);

/// Builds a response whose body is `{"message": ...}`.
pub fn message(status: u16, message: &str) -> Response {
    (status, json!({ "message": message }).to_string())
}

/// Reads the start line and headers of a message. Returns `None` if the connection was closed before the
/// first byte.
pub fn read_head(reader: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut reader = reader.take(MAX_HEAD);
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        match reader.read_until(b'\n', &mut head)? {
            0 if head.is_empty() => return Ok(None),
            0 => {
                return Err(io::Error::new(
                    ErrorKind::UnexpectedEof,
                    "connection closed before the end of the headers",
                ));
            }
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

/// Writes the headers and body of a response in one TCP segment.
pub fn write_response(mut stream: &TcpStream, (status, body): &Response, keep_alive: bool) -> io::Result<()> {
    let reason = match status {
        200 => "OK",
        400 => "Bad Request",
        403 => "Forbidden",
        404 => "Not Found",
        _ => "Service Unavailable",
    };
    let connection = if keep_alive { "keep-alive" } else { "close" };
    let length = body.len();
    let response = format!(
        "HTTP/1.1 {status} {reason}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\
         Connection: {connection}\r\n\r\n{body}"
    );
    stream.write_all(response.as_bytes())
}
