//! Encodes and decodes the netlink messages of netfilter queues. The constants are from
//! <https://github.com/torvalds/linux/blob/master/include/uapi/linux/netfilter/nfnetlink_queue.h>.
//!
//! A message consists of a 16-byte netlink header, a 4-byte nfnetlink header, and attributes. Each attribute
//! has a 2-byte length, a 2-byte type, and a value padded to 4 bytes. Headers use host byte order, and values
//! use network byte order.

/// `NFQNL_MSG_PACKET`. The upper byte of a message type is the subsystem, `NFNL_SUBSYS_QUEUE`.
const MSG_PACKET: u16 = 3 << 8;
const MSG_VERDICT: u16 = MSG_PACKET | 1;
const MSG_CONFIG: u16 = MSG_PACKET | 2;
/// `NLMSG_ERROR`, which also acknowledges successful requests.
const MSG_ERROR: u16 = 2;
const REQUEST: u16 = 1;
const ACK: u16 = 4;

const CFG_CMD: u16 = 1;
const CFG_PARAMS: u16 = 2;
const CFG_QUEUE_MAXLEN: u16 = 3;
const CFG_MASK: u16 = 4;
const CFG_FLAGS: u16 = 5;
const CMD_BIND: u8 = 1;
const COPY_PACKET: u8 = 2;
/// `NFQA_CFG_F_FAIL_OPEN`: the kernel accepts packets that it cannot queue.
const FAIL_OPEN: u32 = 1;
/// `NFQA_CFG_F_GSO`: large packets are not segmented, which matches what a qdisc sees.
const GSO: u32 = 4;

const PACKET_HDR: u16 = 1;
const VERDICT_HDR: u16 = 2;
const PAYLOAD: u16 = 10;
const CAP_LEN: u16 = 13;

const HEADER: usize = 16;
const FAMILY: usize = 4;
const ALIGN: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// A packet that needs a verdict. `length` is in bytes and includes the network layer header.
    Packet { id: u32, length: u32 },
    /// The result of a request: 0, or an error number.
    Response(i32),
}

/// Encodes a request to bind a queue to this socket. The kernel acknowledges the request.
pub fn bind_request(queue: u16, max_waiting: u32) -> Vec<u8> {
    // Copy only one byte of each packet. The kernel still reports the full length.
    let params = [&1_u32.to_be_bytes()[..], &[COPY_PACKET]].concat();
    let flags = (FAIL_OPEN | GSO).to_be_bytes();
    let attributes: [(u16, &[u8]); 5] = [
        // The command is followed by a padding byte and a protocol family, which Linux ignores since 3.8.
        (CFG_CMD, &[CMD_BIND, 0, 0, 0]),
        (CFG_PARAMS, &params),
        (CFG_QUEUE_MAXLEN, &max_waiting.to_be_bytes()),
        (CFG_FLAGS, &flags),
        (CFG_MASK, &flags),
    ];
    encode(MSG_CONFIG, REQUEST | ACK, queue, &attributes)
}

/// Encodes a verdict that accepts or drops a packet. The kernel responds only if the packet is unknown.
pub fn verdict(queue: u16, id: u32, accept: bool) -> Vec<u8> {
    let value = [u32::from(accept).to_be_bytes(), id.to_be_bytes()].concat();
    encode(MSG_VERDICT, REQUEST, queue, &[(VERDICT_HDR, &value)])
}

fn encode(kind: u16, flags: u16, queue: u16, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    // The length is filled in last. The sequence number and sender stay 0, because responses arrive in
    // request order.
    let mut bytes = vec![0; HEADER];
    bytes[4..6].copy_from_slice(&kind.to_ne_bytes());
    bytes[6..8].copy_from_slice(&flags.to_ne_bytes());
    // Any family, version 0, and the queue.
    bytes.extend([0, 0]);
    bytes.extend(queue.to_be_bytes());
    for (kind, value) in attributes {
        let length = u16::try_from(ALIGN + value.len()).unwrap_or(u16::MAX);
        bytes.extend(length.to_ne_bytes());
        bytes.extend(kind.to_ne_bytes());
        bytes.extend(*value);
        bytes.resize(bytes.len().next_multiple_of(ALIGN), 0);
    }
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    bytes[..4].copy_from_slice(&length.to_ne_bytes());
    bytes
}

/// Decodes the kernel's messages, skipping unknown types and truncated messages.
pub fn decode(mut bytes: &[u8]) -> Vec<Message> {
    let mut messages = Vec::new();
    while let (Some(length), Some(kind)) = (read_u32(bytes, 0), read_u16(bytes, 4)) {
        let length = length as usize;
        let Some(body) = bytes.get(HEADER..length) else { break };
        match kind {
            MSG_ERROR => {
                messages.extend(
                    read_u32(body, 0).map(|code| Message::Response(code.cast_signed().wrapping_neg())),
                );
            }
            MSG_PACKET => messages.extend(body.get(FAMILY..).and_then(decode_packet)),
            _ => {}
        }
        bytes = bytes.get(length.next_multiple_of(ALIGN)..).unwrap_or_default();
    }
    messages
}

fn decode_packet(mut attributes: &[u8]) -> Option<Message> {
    let mut id = None;
    let mut copied = 0;
    let mut full_length = None;
    while let (Some(length), Some(kind)) = (read_u16(attributes, 0), read_u16(attributes, 2)) {
        let length = usize::from(length);
        let value = attributes.get(ALIGN..length)?;
        let number = || value.first_chunk().map(|bytes| u32::from_be_bytes(*bytes));
        // The two upper bits are flags.
        match kind & 0x3fff {
            PACKET_HDR => id = number(),
            CAP_LEN => full_length = number(),
            PAYLOAD => copied = u32::try_from(value.len()).unwrap_or(u32::MAX),
            _ => {}
        }
        attributes = attributes.get(length.next_multiple_of(ALIGN)..).unwrap_or_default();
    }
    Some(Message::Packet { id: id?, length: full_length.unwrap_or(copied) })
}

fn read_u32(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes))
}

fn read_u16(bytes: &[u8], at: usize) -> Option<u16> {
    bytes.get(at..)?.first_chunk().map(|bytes| u16::from_ne_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_have_the_layout_of_the_kernels_header() {
        let request = bind_request(0x1234, 0x0001_0000);
        assert_eq!(request[..4], 64_u32.to_ne_bytes());
        assert_eq!(request[4..6], 0x0302_u16.to_ne_bytes());
        assert_eq!(request[16..20], [0, 0, 0x12, 0x34]);
        // The five bytes of parameters are padded to eight, but the length excludes the padding.
        assert_eq!(request[28..30], 9_u16.to_ne_bytes());
        assert_eq!(request[32..40], [0, 0, 0, 1, 2, 0, 0, 0]);
        assert_eq!(verdict(7, 0x0102_0304, true)[24..], [0, 0, 0, 1, 1, 2, 3, 4]);
    }

    #[test]
    fn messages_are_decoded_until_one_is_cut_short() {
        let header: (u16, &[u8]) = (PACKET_HDR, &[0, 0, 0, 9, 8, 0, 4]);
        let packet = |attributes: &[(u16, &[u8])]| encode(MSG_PACKET, 0, 7, attributes);
        let long = packet(&[header, (PAYLOAD, &[69]), (CAP_LEN, &[0, 0, 5, 220])]);
        assert_eq!(decode(&long), [Message::Packet { id: 9, length: 1500 }]);
        let short = packet(&[(PAYLOAD, &[69]), header]);
        assert_eq!(decode(&short), [Message::Packet { id: 9, length: 1 }], "the entire packet was copied");
        assert_eq!(decode(&packet(&[])), [], "a packet without an ID");

        let mut response = [36_u32.to_ne_bytes(), [0; 4], [0; 4], [0; 4], (-16_i32).to_ne_bytes()].concat();
        response[4..6].copy_from_slice(&MSG_ERROR.to_ne_bytes());
        response.resize(36, 0);
        let both = [response, short].concat();
        assert_eq!(decode(&both), [Message::Response(16), Message::Packet { id: 9, length: 1 }]);
        assert_eq!(decode(&both[..50]), [Message::Response(16)]);
        assert_eq!(decode(&[0; 32]), [], "a length of zero stops decoding");
    }
}
