//! Translates experiments from other chaos tools into suites. The translation is a pure function of the
//! file's text: it runs no commands and reads neither other files nor the environment.
//!
//! Each tool has a module that turns its documents into [`draft::Draft`]s. Fields that the module does not
//! read are reported as untranslated. A fault with such a field is skipped entirely, because the field might
//! narrow the fault's targets.

mod chaos_toolkit;
mod draft;
mod error;
mod faults;
mod krkn;
mod powerfulseal;
mod source;
mod suite;
mod text;
mod translation;
mod unsupported;

pub use translation::{Options, Translation, Untranslated, translate};
