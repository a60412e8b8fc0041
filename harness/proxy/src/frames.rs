//! Where the events of a watch end, so that one more can follow them.

use hyper::body::Bytes;
use serde_json::json;

use crate::{answers::status, websocket_frames::last_message};

const EXPIRED: &str = "too old resource version";

/// The state of a watch's stream after the bytes that the client has got.
pub enum Frames {
    /// One event per line.
    Json { is_inside: bool },
    /// Each event follows its length in four bytes. `header` has those that have come so far.
    Protobuf { header: Vec<u8>, left: usize },
    /// Each event is a frame with JSON, and the client gets only whole frames.
    WebSocket,
    /// Another encoding.
    Unknown,
}

impl Frames {
    /// For a response with this `Content-Type`.
    pub fn of(content: &[u8]) -> Frames {
        if content.starts_with(b"application/json") {
            Frames::Json { is_inside: false }
        } else if content.starts_with(b"application/vnd.kubernetes.protobuf") {
            Frames::Protobuf { header: Vec::new(), left: 0 }
        } else {
            Frames::Unknown
        }
    }

    /// Follows the next bytes of the stream.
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

    /// True if the client has a part of an event.
    pub fn is_inside(&self) -> bool {
        match self {
            Frames::Json { is_inside } => *is_inside,
            Frames::Protobuf { header, left } => !header.is_empty() || *left > 0,
            Frames::WebSocket | Frames::Unknown => false,
        }
    }

    /// The event `ERROR` with the status 410; none in an unknown encoding.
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

/// A field of protobuf with fewer than 128 bytes.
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
