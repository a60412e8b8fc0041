//! `cargo recoup-bench` measures recoup itself: the accuracy of its probes, their cost, and
//! the leftovers of killed runs.
//!
//! It uses recoup's real scheduler, recorder, clock, API client and outage analysis. Only the test servers and their
//! ground truth are specific to the benchmark.

mod accuracy;
mod args;
mod cell;
mod cluster;
mod command;
mod explain;
mod freeze;
mod heartbeat;
mod load;
mod machine;
mod measure;
mod overhead;
mod peers;
mod per_core;
mod rows;
mod score;
mod script;
mod serve;
mod soak;
mod table;
mod target;
mod witness;

use clap::Parser as _;

fn main() -> anyhow::Result<()> {
    command::Bench::parse().run()
}
