//! The server's side of a WebSocket (RFC 6455) that carries only pings, and the bytes that both sides send.

use std::{
    io::{self, ErrorKind, Read, Write as _},
    net::TcpStream,
};

/// The example key from RFC 6455. A fixed key means that the server does not have to compute
/// `Sec-WebSocket-Accept`.
pub const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";
/// An empty client ping frame with a zero mask. [`PONG`] is the response.
pub const PING: [u8; 6] = [0x89, 0x80, 0, 0, 0, 0];
pub const PONG: [u8; 2] = [0x8a, 0];

pub fn malformed(message: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, message)
}

/// Accepts a WebSocket, and responds to pings until the client closes it.
pub fn respond_to_pings(mut stream: &TcpStream, reader: &mut impl Read) -> io::Result<()> {
    let response = format!(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Accept: {ACCEPT}\r\n\r\n"
    );
    stream.write_all(response.as_bytes())?;
    let mut ping = [0; PING.len()];
    loop {
        reader.read_exact(&mut ping)?;
        if ping != PING {
            return Err(malformed("only ping frames are supported"));
        }
        stream.write_all(&PONG)?;
    }
}
