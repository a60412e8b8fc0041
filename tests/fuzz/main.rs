//! Properties of the suite loader and of the record reader, on seeded mutations of good files.
//!
//! `RECOUP_FUZZ=20m` fuzzes for 20 minutes, and `RECOUP_FUZZ_SEED=N` starts at seed N. With
//! `RECOUP_FUZZ_RECORDS=DIR`, the records in that directory are mutated too. Inputs are not chosen by coverage.

mod driver;
mod mutation;
mod records;
mod suites;
