//! Reports of a run: JSON, JUnit, Markdown, HTML and plain text.
//!
//! All of them are pure functions of [`recoup_model::result::RunResult`]; only [`write_all`], [`write_versions`] and
//! [`replace_file`] write files. Reports of simulated runs say SIMULATED.

mod acceptance;
mod availability;
mod brief;
mod check;
mod comparison;
mod debrief;
mod distributions;
mod drain;
mod exploration;
mod files;
mod forecast;
mod html;
mod inspection;
mod json;
mod junit;
mod load;
mod metrics;
mod observation;
mod parties;
mod percentile;
mod predicted;
mod printable;
mod pseudonyms;
mod redact;
mod repetition;
mod state;
mod summary;
mod terminal;
mod text;
mod tradeoff;
mod untested;
mod verdict;
mod versions;
mod wording;

pub use acceptance::{answers_terminal, readme};
pub use brief::brief;
pub use comparison::{comparison_json, comparison_markdown, comparison_terminal};
pub use debrief::{debrief_text, stopwatch};
pub use files::{FILES, ReportError, replace_file, write_all, write_versions};
pub use forecast::forecast_text;
pub use html::html;
pub use inspection::{inspection_lines, inspection_text};
pub use json::{json, schema};
pub use junit::junit;
pub use observation::observation;
pub use printable::printable;
pub use pseudonyms::{NameCollector, Pseudonyms};
pub use redact::Redactor;
pub use summary::summary;
pub use terminal::terminal;
pub use untested::untested_terminal;
pub use versions::versions_terminal;
pub use wording::summarize;
