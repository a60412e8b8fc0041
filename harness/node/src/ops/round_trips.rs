//! Measures network latency with sequential TCP handshakes from the node. Each handshake takes one round
//! trip.

use std::{
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use recoup_action::{action::ActionReport, time::Span};

use crate::error::{Error, Result};

const TIMEOUT: Duration = Duration::from_secs(5);
/// No handshake starts after this time, so that the agent responds within 30 s.
const LAST_START: Duration = Duration::from_secs(20);

/// Times handshakes with an `ADDRESS:PORT`; the report contains the successful ones, shortest first.
pub fn measure(server: &str, times: u32) -> Result<ActionReport> {
    let server: SocketAddr = server.parse().map_err(|source| Error::InvalidAddress {
        what: "ADDRESS:PORT",
        value: server.to_owned(),
        source,
    })?;
    let began = Instant::now();
    let all = (0..times).take_while(|_| began.elapsed() <= LAST_START);
    let handshake = |_| {
        let began = Instant::now();
        TcpStream::connect_timeout(&server, TIMEOUT).ok().map(|_| Span(began.elapsed()))
    };
    let mut round_trips: Vec<Span> = all.filter_map(handshake).collect();
    round_trips.sort();
    Ok(ActionReport { round_trips, ..ActionReport::default() })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn successful_handshakes_are_timed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let trips = measure(&address, 3).unwrap().round_trips;
        assert!(trips.len() == 3 && trips.is_sorted() && trips[0] > Span::default(), "{trips:?}");
        // Nothing listens on port 1 (tcpmux), and no other test can be assigned that port.
        assert_eq!(measure("127.0.0.1:1", 1).unwrap().round_trips, []);
        assert!(measure("172.18.0.7", 3).is_err(), "the address has no port");
    }
}
