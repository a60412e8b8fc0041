//! Tests of the model through its public interface.

mod bad_suites;
mod judgement;
mod outages;
mod predictions;
mod record;
mod recorded;
mod runs;
mod schema;
mod statistics;
