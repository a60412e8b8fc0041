//! The node agent against a real kernel: each test measures what an operation does to a process or to packets, and that
//! its undo leaves the node as it was. `scripts/kernel-test/run` starts them; see docs/internals/kernel-test.md.
#![cfg(test)]
#![cfg(target_os = "linux")]

mod delay;
mod disk;
mod drop;
mod fixture;
mod freeze;
mod processor;
