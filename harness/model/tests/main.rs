//! Tests of the model through its public interface.

mod application_file;
mod bad_suites;
mod exercise;
mod images;
mod judgement;
mod limits;
mod object_steps;
mod outages;
mod predictions;
mod record;
mod recorded;
mod runs;
mod saved_files;
mod schema;
mod since_step;
mod statistics;
