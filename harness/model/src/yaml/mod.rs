//! Reads and writes YAML, which includes JSON. No other module uses the YAML library.
//!
//! Every problem has its file, line, column and field, and says what is expected.

mod collector;
mod document;
mod foreign;
mod header;
mod line;
mod node;
mod problem;
mod scan;
mod text;
mod wording;

pub(crate) use collector::ProblemCollector;
pub(crate) use document::{Document, documents, only_document};
pub use document::{parse, parse_manifests};
pub use foreign::{Untyped, parse_untyped, write};
pub use header::{API_VERSION, Metadata};
pub use line::{entry, flow, scalar, slug};
pub use problem::{Problem, SuiteError};
pub use text::decode;
