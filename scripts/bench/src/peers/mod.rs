//! `peers`: runs the same experiments in recoup, Chaos Toolkit and PowerfulSeal, on one cluster. recoup's
//! suites are converted from the Chaos Toolkit files with `recoup import`.

mod command;
mod experiments;
mod gate;
mod shop;
mod tools;

pub use command::{Args, run};
