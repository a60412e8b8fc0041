//! The engine from end to end on simulated clusters, under paused time.

mod adopted;
mod application;
mod crash_recovery;
mod experiments;
mod fallback;
mod flags;
mod ground_truth;
mod guards;
mod hanging;
mod interrupts;
mod leftovers;
mod load;
mod measurements;
mod members;
mod objects;
mod omissions;
mod ownership;
mod predictions;
mod records;
mod setup;
mod shared;
mod sizes;
mod steady_state;
mod undo;
mod wait_for;
mod waits;
