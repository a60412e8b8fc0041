//! Reads and writes WebSocket frames.

use std::io;

use hyper::body::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt as _};

/// The first byte of an unfragmented text message: the FIN bit and the text opcode.
const TEXT: u8 = 0x81;

/// A frame that closes the connection, with the status 1000.
const CLOSE: [u8; 4] = [0x88, 2, 0x03, 0xe8];

/// A length byte that means that the real length follows in two bytes.
const SHORT_LENGTH: u8 = 126;

/// A length byte that means that the real length follows in eight bytes.
const LONG_LENGTH: u8 = 127;

/// Reads one complete frame from a server. Servers do not mask their frames.
pub(crate) async fn read_frame(server: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let mut frame = vec![0; 2];
    server.read_exact(&mut frame).await?;
    let length = match frame[1] {
        SHORT_LENGTH => {
            let length = server.read_u16().await?;
            frame.extend(length.to_be_bytes());
            u64::from(length)
        }
        LONG_LENGTH => {
            let length = server.read_u64().await?;
            frame.extend(length.to_be_bytes());
            length
        }
        length => u64::from(length),
    };
    server.take(length).read_to_end(&mut frame).await?;
    Ok(frame.into())
}

/// Encodes a text message of less than 64 KiB, followed by a close frame.
pub(crate) fn last_message(text: &[u8]) -> Bytes {
    let mut frames = vec![TEXT];
    if text.len() < usize::from(SHORT_LENGTH) {
        frames.push(text.len() as u8);
    } else {
        frames.push(SHORT_LENGTH);
        frames.extend((text.len() as u16).to_be_bytes());
    }
    [&frames[..], text, &CLOSE].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_frame_is_read_whole_whatever_its_length() {
        let long = [&[TEXT, LONG_LENGTH, 0, 0, 0, 0, 0, 1, 0, 0][..], &vec![b'a'; 65_536], &CLOSE].concat();
        for stream in [last_message(&[b'a'; 125]), last_message(&[b'a'; 126]), long.into()] {
            let mut rest = &stream[..];
            assert_eq!(read_frame(&mut rest).await.unwrap(), stream[..stream.len() - CLOSE.len()]);
            assert_eq!(rest, CLOSE);
        }
    }
}
