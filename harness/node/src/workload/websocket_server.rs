//! The server's side of a WebSocket (RFC 6455) that carries only pings, and the bytes that both sides send.

use std::{
    io::{self, ErrorKind, Read, Write as _},
    net::TcpStream,
};

/// The key of the example in RFC 6455, and the server's answer to it: with another key, the answer would have to be
/// computed.
pub const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";
/// An empty ping of a client, whose mask is zero, and its answer.
pub const PING: [u8; 6] = [0x89, 0x80, 0, 0, 0, 0];
pub const PONG: [u8; 2] = [0x8a, 0];

pub fn malformed(message: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, message)
}

/// Opens a WebSocket, and answers its pings until the client closes it.
pub fn answer_pings(mut stream: &TcpStream, reader: &mut impl Read) -> io::Result<()> {
    let answer = format!(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Accept: {ACCEPT}\r\n\r\n"
    );
    stream.write_all(answer.as_bytes())?;
    let mut ping = [0; PING.len()];
    loop {
        reader.read_exact(&mut ping)?;
        if ping != PING {
            return Err(malformed("only pings are answered"));
        }
        stream.write_all(&PONG)?;
    }
}
