//! Tests of the shell scripts.
#![cfg(unix)]

mod action;
mod picture;
mod release;
mod setup;
