//! Properties of the suite loader and of the record reader, on seeded mutations of good files.
//!
//! `RECOUP_FUZZ=20m` goes on for that long, and `RECOUP_FUZZ_SEED=N` begins with another seed. With
//! `RECOUP_FUZZ_RECORDS=DIR`, the records in that directory are mutated too. Inputs are not chosen by coverage.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod driver;
mod mutation;
mod records;
mod suites;
