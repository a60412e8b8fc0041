//! `peers`: the same experiments in recoup, Chaos Toolkit and PowerfulSeal, on one cluster. recoup runs what
//! `recoup import` makes of Chaos Toolkit's files.

mod command;
mod experiments;
mod gate;
mod shop;
mod tools;

pub use command::{Args, run};
