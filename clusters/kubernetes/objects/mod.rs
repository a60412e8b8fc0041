//! Objects in the API: their states, waits for them, why they do not become ready, and their removal.

pub mod api;
pub mod diagnosis;
mod discovery;
pub mod namespace;
pub mod own_objects;
pub mod states;
pub mod waiting;
