//! Tracks the event boundaries in a watch stream, so that the proxy can append an event.

use hyper::body::Bytes;
use serde_json::json;

use crate::{responses::status, websocket_frames::last_message};

const EXPIRED: &str = "too old resource version";

/// The framing state of a watch stream, after the bytes that the client has received.
pub enum Frames {
    /// One event per line.
    Json { is_inside: bool },
    /// Each event has a four-byte length prefix. `header` holds the prefix bytes received so far, and `left`
    /// counts the event's remaining bytes. See `lengthDelimitedFrameWriter` in
    /// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/framer/framer.go>.
    Protobuf { header: Vec<u8>, left: usize },
    /// Each event is a WebSocket frame with JSON. The proxy forwards only complete frames.
    WebSocket,
    /// Another encoding.
    Unknown,
}

impl Frames {
    /// Returns the initial state for a response with this `Content-Type`.
    pub fn of(content: &[u8]) -> Frames {
        if content.starts_with(b"application/json") {
            Frames::Json { is_inside: false }
        } else if content.starts_with(b"application/vnd.kubernetes.protobuf") {
            Frames::Protobuf { header: Vec::new(), left: 0 }
        } else {
            Frames::Unknown
        }
    }

    /// Advances the state past the next bytes of the stream.
    pub fn pass(&mut self, mut bytes: &[u8]) {
        match self {
            Frames::Json { is_inside } => *is_inside = bytes.last().map_or(*is_inside, |last| *last != b'\n'),
            Frames::Protobuf { header, left } => loop {
                let skipped = bytes.len().min(*left);
                *left -= skipped;
                let Some((first, rest)) = bytes[skipped..].split_first() else { return };
                header.push(*first);
                bytes = rest;
                if let Ok(length) = <[u8; 4]>::try_from(&header[..]) {
                    *left = u32::from_be_bytes(length) as usize;
                    header.clear();
                }
            },
            Frames::WebSocket | Frames::Unknown => {}
        }
    }

    /// Returns true if the client has received only part of an event.
    pub fn is_inside(&self) -> bool {
        match self {
            Frames::Json { is_inside } => *is_inside,
            Frames::Protobuf { header, left } => !header.is_empty() || *left > 0,
            Frames::WebSocket | Frames::Unknown => false,
        }
    }

    /// Encodes an `ERROR` event with the status 410 Gone. Returns `None` for an unknown encoding.
    ///
    /// For the protobuf field numbers, see `Status` and `WatchEvent` in
    /// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/apis/meta/v1/generated.proto>.
    pub fn gone(&self) -> Option<Bytes> {
        match self {
            Frames::Json { .. } => Some(
                format!("{}\n", json!({ "type": "ERROR", "object": status(410, "Expired", EXPIRED) })).into(),
            ),
            Frames::Protobuf { .. } => {
                // Status: metadata, status, message, reason, and the code as a varint in field 6.
                let texts =
                    [field(1, b""), field(2, b"Failure"), field(3, EXPIRED.as_bytes()), field(4, b"Expired")];
                let status = [texts.concat(), vec![6 << 3, 0x9a, 0x03]].concat();
                // The envelope runtime.Unknown: the type, and the object.
                let kind = [field(1, b"v1"), field(2, b"Status")].concat();
                let object = [b"k8s\0".to_vec(), field(1, &kind), field(2, &status)].concat();
                // WatchEvent: the type, and a RawExtension.
                let event = [field(1, b"ERROR"), field(2, &field(1, &object))].concat();
                Some([&(event.len() as u32).to_be_bytes()[..], &event].concat().into())
            }
            Frames::WebSocket => Some(last_message(&Frames::Json { is_inside: false }.gone()?)),
            Frames::Unknown => None,
        }
    }
}

/// Encodes a length-delimited protobuf field of fewer than 128 bytes.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, content.len() as u8], content].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_an_event_is_found_however_the_stream_is_split() {
        for content in ["application/json", "application/vnd.kubernetes.protobuf;stream=watch"] {
            let event = Frames::of(content.as_bytes()).gone().unwrap();
            let stream = event.repeat(2);
            for size in 1..=stream.len() {
                let mut frames = Frames::of(content.as_bytes());
                let mut passed = 0;
                for chunk in stream.chunks(size) {
                    frames.pass(chunk);
                    passed += chunk.len();
                    assert_eq!(
                        frames.is_inside(),
                        passed % event.len() != 0,
                        "{content}: {passed} by {size}"
                    );
                }
            }
        }
    }
}
