//! The record of a run: events, and compact forms of frequent data.

pub mod event;
pub mod histogram;
pub mod lines;
pub mod load_slice;
pub mod processors;
pub mod reading;
pub mod request;
