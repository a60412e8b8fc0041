//! `report.html`: a self-contained page.

mod application;
mod check;
mod distributions;
mod load;
mod mesh;
pub(crate) mod overview;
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

use maud::Markup;
use recoup_model::{result::RunResult, trials::versions::Versions};

use crate::printable::is_display_control;

/// A page with all styles, drawings and scripts inside. The page can be read without the scripts.
pub fn html(run: &RunResult) -> String {
    render(page::page(run))
}

/// The page with the table and the chart of versions.
pub(crate) fn versions(table: &Versions) -> String {
    render(versions::page(table))
}

/// Renders a page. Control characters and bidirectional marks become JSON escapes, for example `\u001b`.
fn render(page: Markup) -> String {
    let text = page.into_string().replace("\r\n", "\n");
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        if is_display_control(letter) {
            out += &format!("\\u{:04x}", u32::from(letter));
        } else {
            out.push(letter);
        }
    }
    out
}
