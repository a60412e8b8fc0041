//! Request loads, and the objects that they create.

pub mod removal;
pub mod requests;
pub mod services;
