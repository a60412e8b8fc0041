//! Problems with a file, and how they are shown.

use std::{collections::BTreeSet, fmt};

use crate::limits;

/// How many characters to show on each side of a problem. Generated JSON is often one long line.
const AROUND: usize = 120;

/// A problem with a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The file.
    pub file: String,
    /// Line, from 1; 0 if it is not known.
    pub line: usize,
    /// Column, from 1; 0 if it is not known.
    pub column: usize,
    /// The field's path, for example `spec.variants[0].steps[1].signal`. Empty if the problem concerns the
    /// entire file.
    pub field: String,
    /// What is wrong, and what is expected.
    pub message: String,
    /// The line's text.
    pub source: String,
}

impl Problem {
    /// A problem that concerns the entire file.
    pub fn of_file(file: &str, message: impl Into<String>) -> Problem {
        let file = file.to_owned();
        let message = message.into();
        Problem { file, line: 0, column: 0, field: String::new(), message, source: String::new() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if self.line > 0 {
            write!(f, ":{}:{}", self.line, self.column)?;
        }
        if !self.field.is_empty() {
            write!(f, ": {}", self.field)?;
        }
        write!(f, ": {}", self.message)?;
        if self.line > 0 && !self.source.trim().is_empty() {
            let before = self.column.saturating_sub(1);
            let hidden = before.saturating_sub(AROUND);
            let shown: String = self.source.chars().skip(hidden).take(before - hidden + AROUND).collect();
            write!(f, "\n  | {}\n  | {}^", shown.trim_end(), " ".repeat(before - hidden))?;
        }
        Ok(())
    }
}

/// All problems of an invalid suite, profile or version file, sorted by line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct SuiteError(pub Vec<Problem>);

impl From<Problem> for SuiteError {
    fn from(problem: Problem) -> SuiteError {
        SuiteError(vec![problem])
    }
}

impl SuiteError {
    /// Fails if there are problems.
    pub(crate) fn check(mut problems: Vec<Problem>) -> Result<(), SuiteError> {
        problems.sort_by(|a, b| (&a.file, a.line, a.column).cmp(&(&b.file, b.line, b.column)));
        // Fields are parsed both separately and with the entire file, so a problem can appear twice.
        let mut known = BTreeSet::new();
        problems.retain(|one| known.insert((one.file.clone(), one.line, one.column, one.message.clone())));
        if let Some(next) = problems.get(limits::PROBLEMS) {
            let more = Problem::of_file(&next.file, "there are more problems: correct these first");
            problems.truncate(limits::PROBLEMS);
            problems.push(more);
        }
        if problems.is_empty() { Ok(()) } else { Err(SuiteError(problems)) }
    }
}
