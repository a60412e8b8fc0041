//! `report.html`: a self-contained page.

mod application;
mod check;
mod distributions;
mod load;
mod mesh;
mod page;
mod repetition;
mod requests;
mod scale;
mod services;
mod state_rows;
mod svg;
pub(crate) mod tables;
mod timeline;
mod tradeoff;
mod versions;
mod waterfall;

use recoup_model::{acceptance::Answered, result::RunResult, trials::versions::Versions};

/// A page with all styles, drawings and scripts inside. The page can be read without the scripts.
pub fn html(run: &RunResult) -> String {
    page::page(run, &[]).into_string()
}

/// Like [`html`], with the questions of an acceptance.
pub fn html_with_answers(run: &RunResult, answers: &[Answered<'_>]) -> String {
    page::page(run, answers).into_string()
}

/// The page with the table and the chart of versions.
pub(crate) fn versions(table: &Versions) -> String {
    versions::page(table).into_string()
}
