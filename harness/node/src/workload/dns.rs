//! Sends a single DNS query over UDP (RFC 1035), without retries.

use std::{
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr, UdpSocket},
    time::Duration,
};

use recoup_node::FetchResult;

use super::fetch::{measure, while_doing};

const A: u16 = 1;
const AAAA: u16 = 28;
const HEADER: usize = 12;

/// Queries an A or AAAA record, depending on the server's IP family. The result is mapped to an HTTP status:
/// 200 with the first address as the body, 404 if the name has no address, or 503 if the server reports an
/// error.
pub fn look_up(server: SocketAddr, name: &str, timeout: Duration) -> FetchResult {
    measure(timeout, |_| {
        let (any, kind): (IpAddr, _) =
            if server.is_ipv4() { ([0; 4].into(), A) } else { ([0_u16; 8].into(), AAAA) };
        let socket = UdpSocket::bind((any, 0)).map_err(while_doing("open a socket"))?;
        // Only one query uses this socket, so its port serves as the id.
        let id = socket.local_addr().map_err(while_doing("open a socket"))?.port();
        let query = query(id, name, kind);
        let sent = socket.connect(server).and_then(|()| socket.set_read_timeout(Some(timeout)));
        sent.and_then(|()| socket.send(&query)).map_err(while_doing("send"))?;
        let mut response = [0; 512];
        let length = socket.recv(&mut response).map_err(while_doing("receive"))?;
        let malformed = || {
            (
                "receive",
                io::Error::new(ErrorKind::InvalidData, "the DNS response is malformed or has the wrong ID"),
            )
        };
        let (status, body) = read(&response[..length], &query).ok_or_else(malformed)?;
        Ok(FetchResult { ok: true, status, body, ..FetchResult::default() })
    })
}

fn query(id: u16, name: &str, kind: u16) -> Vec<u8> {
    // Recursion is desired, and there is one question.
    let mut query: Vec<u8> = [id, 0x0100, 1, 0, 0, 0].into_iter().flat_map(u16::to_be_bytes).collect();
    for label in name.trim_end_matches('.').split('.').chain([""]) {
        query.push(u8::try_from(label.len()).unwrap_or(u8::MAX));
        query.extend(label.bytes());
    }
    query.extend([kind, 1].into_iter().flat_map(u16::to_be_bytes));
    query
}

/// Maps a DNS response to an HTTP status and body. Returns `None` if the response is malformed.
fn read(response: &[u8], query: &[u8]) -> Option<(u16, String)> {
    let number = |at: usize| Some(u16::from_be_bytes(response.get(at..at + 2)?.try_into().ok()?));
    if response.get(..HEADER)?[..2] != query[..2] {
        return None;
    }
    match number(2)? & 0xf {
        0 => {}
        3 => return Some((404, "the name does not exist (NXDOMAIN)".to_owned())),
        code => return Some((503, format!("the DNS server responded with error code {code}"))),
    }
    // Skip the question, which the response repeats.
    let mut at = query.len();
    for _ in 0..number(6)? {
        // A name ends with an empty label, or with a pointer of two bytes.
        while (1..0xc0).contains(response.get(at)?) {
            at += usize::from(response[at]) + 1;
        }
        at += if response[at] == 0 { 1 } else { 2 };
        let data = response.get(at + 10..at + 10 + usize::from(number(at + 8)?))?;
        match number(at)? {
            A => return Some((200, IpAddr::from(<[u8; 4]>::try_from(data).ok()?).to_string())),
            AAAA => return Some((200, IpAddr::from(<[u8; 16]>::try_from(data).ok()?).to_string())),
            _ => at += 10 + data.len(),
        }
    }
    Some((404, "the name has no address".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_found_behind_an_alias_and_errors_are_told_apart() {
        let query = query(7, "web.shop.", A);
        assert_eq!(&query[HEADER..], b"\x03web\x04shop\0\0\x01\0\x01");
        let response = |code, count, records: &[u8]| {
            [&[0, 7, 0x81, code, 0, 1, 0, count, 0, 0, 0, 0], &query[HEADER..], records].concat()
        };
        let records =
            b"\xc0\x0c\0\x05\0\x01\0\0\0\x05\0\x03\x01x\0\x01x\0\0\x01\0\x01\0\0\0\x05\0\x04\x0a\0\0\x09";
        let complete = response(0, 2, records);
        assert_eq!(read(&complete, &query), Some((200, "10.0.0.9".to_owned())));
        assert!((0..complete.len()).all(|length| read(&complete[..length], &query).is_none()));
        assert_eq!([0, 3, 2].map(|code| read(&response(code, 0, b""), &query).unwrap().0), [404, 404, 503]);
    }
}
