//! Formats, wraps and escapes text for terminals, Markdown and HTML.

use maud::{Markup, html};

/// Replaces control characters, including line breaks, with spaces.
pub(crate) fn clean(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Breaks a text into lines of at most `width` columns, with an indent.
pub(crate) fn wrap_at(text: &str, indent: &str, width: usize) -> String {
    let mut out = String::new();
    let mut line = String::new();
    for word in clean(text).split_whitespace() {
        let columns = indent.len() + line.chars().count() + 1 + word.chars().count();
        if !line.is_empty() && columns > width {
            out += &format!("{indent}{line}\n");
            line.clear();
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line += word;
    }
    out + &format!("{indent}{line}\n")
}

/// Escapes Markdown and HTML, and whatever would end a table's cell.
pub(crate) fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '<' => out += "&lt;",
            '>' => out += "&gt;",
            '&' => out += "&amp;",
            // GitHub would notify a user with this name.
            '@' => out += "&#64;",
            '\n' | '\r' | '\t' => out.push(' '),
            '|' | '`' | '*' | '_' | '[' | ']' | '\\' | '~' => {
                out.push('\\');
                out.push(letter);
            }
            other if crate::printable::is_display_control(other) => out.push(' '),
            other => out.push(other),
        }
    }
    out
}

/// Renders text in which backticks mark code. If the backticks are unbalanced, they are shown literally.
pub(crate) fn prose(text: &str) -> Markup {
    let is_paired = text.matches('`').count().is_multiple_of(2);
    html! {
        @for (n, part) in text.split(|c| is_paired && c == '`').enumerate() {
            @if n % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// Makes a sentence with a capital letter and a full stop. Names such as `api/write`, `noLostWrites` and `my-node:` stay as
/// they are.
pub(crate) fn sentence(text: &str) -> String {
    let text = text.trim();
    let stop = if text.ends_with(['.', '!', '?']) { "" } else { "." };
    let word = text.split(' ').next().unwrap_or_default();
    let is_name = word.contains(|c: char| c == '/' || c.is_uppercase())
        || (word.contains('-') && word.ends_with(':'))
        || word.starts_with("kube-")
        || ["etcd", "etcd's", "containerd", "recoup", "recoup's"].contains(&word);
    let mut letters = text.chars();
    match letters.next() {
        Some(first) if !is_name => {
            format!("{}{}{stop}", first.to_uppercase(), letters.as_str())
        }
        _ => format!("{text}{stop}"),
    }
}

/// Puts `lines` between `title` and `end`. Returns an empty string if there are no lines.
pub(crate) fn section(title: &str, lines: impl Iterator<Item = String>, end: &str) -> String {
    let lines: String = lines.collect();
    if lines.is_empty() { lines } else { format!("{title}{lines}{end}") }
}

/// The first two lines of a table.
pub(crate) fn head(columns: &[&str]) -> String {
    format!("| {} |\n|{}\n", columns.join(" | "), " --- |".repeat(columns.len()))
}
