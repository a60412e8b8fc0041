//! Sends requests in an open loop: each one when it is due, even if earlier ones have no response yet.
//!
//! A closed loop waits for a response before it sends the next request, so it sends less to a stalled server
//! and reports few slow requests (coordinated omission). Here, latency is measured from when the request was
//! due.

mod generator;
mod tally;

pub use generator::{Generator, Totals};
