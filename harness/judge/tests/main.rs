//! Tests of the judge through its public interface.

mod judgement;
mod outages;
mod recorded;
mod runs;
