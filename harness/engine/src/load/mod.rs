//! Sends requests in an open loop: each one when it is due, even if earlier ones have no response yet.
//!
//! A closed loop waits for a response before it sends the next request, so it sends less to a stalled server
//! and reports few slow requests (coordinated omission). Here, latency is measured from when the request was
//! due.
//!
//! If recoup cannot sustain the required rate, the experiment is inconclusive. A ramp stops after the first stage
//! that fails. If the experiment has another fault, the load is only background, and times are measured from that
//! fault.

mod generator;
mod tally;

pub use generator::{Generator, Totals};
