//! Translates experiments of other chaos tools into suites. A pure function of the file's text: it runs nothing, and reads
//! neither other files nor the environment.
//!
//! Each tool has a file that turns its documents into [`draft::Draft`]s. Every field that it does not read is reported, and
//! a fault with such a field is left out whole, because the field may have narrowed its targets.

mod chaos_toolkit;
mod draft;
mod faults;
mod krkn;
mod powerfulseal;
mod source;
mod suite;
mod text;
mod translation;
mod unsupported;

pub use translation::{Options, Translation, Untranslated, translate};
