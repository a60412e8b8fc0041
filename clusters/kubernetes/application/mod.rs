//! The user's application on a real cluster: its parts, their state, their data and their logs.

mod collect;
mod data;
mod live;
mod logs;
mod members;
mod owners;
mod secrets;
mod state;
#[cfg(test)]
mod tests;

pub use live::LiveApplication;
