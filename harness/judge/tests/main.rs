//! Tests of the judge through its public interface.

mod contention;
mod damage;
mod drains;
mod judgement;
mod outages;
mod real;
mod recorded;
mod runs;
mod sensitivity;
mod stock_clusters;
mod track_record;
