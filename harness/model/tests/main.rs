//! Tests of the model through its public interface.

mod application_file;
mod bad_streams;
mod bad_suites;
mod exercise;
mod images;
mod limits;
mod object_steps;
mod predictions;
mod record;
mod saved_files;
mod schema;
mod since_step;
mod statistics;
