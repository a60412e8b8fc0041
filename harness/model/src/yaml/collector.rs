//! Collects the validation problems of a parsed document.

use std::{collections::BTreeSet, fmt::Display};

use super::{API_VERSION, Document, Problem};
use crate::limits;

/// The problems of a document so far.
pub(crate) struct ProblemCollector<'a> {
    document: &'a Document<'a>,
    /// Deduplicates problems, because shared settings are validated once per variant.
    known: BTreeSet<(String, String)>,
    problems: Vec<Problem>,
}

impl<'a> ProblemCollector<'a> {
    pub(crate) fn new(document: &'a Document<'a>) -> ProblemCollector<'a> {
        ProblemCollector { document, known: BTreeSet::new(), problems: Vec::new() }
    }

    pub(crate) fn add(&mut self, path: impl AsRef<str>, message: impl Display) {
        let path = path.as_ref();
        if !self.is_full() && self.known.insert((path.to_owned(), message.to_string())) {
            self.problems.push(self.document.problem(path, message));
        }
    }

    /// Adds a problem if the condition is true.
    pub(crate) fn reject_if(&mut self, condition: bool, path: impl AsRef<str>, message: impl Display) {
        if condition {
            self.add(path, message);
        }
    }

    /// Adds a problem if nothing follows the field at `path`. An explicit `null` is valid.
    pub(crate) fn reject_blank(&mut self, path: &str, message: impl Display) {
        self.reject_if(self.document.is_blank(path), path, message);
    }

    /// Whether there are more problems than recoup will display.
    pub(crate) fn is_full(&self) -> bool {
        self.problems.len() > limits::PROBLEMS
    }

    /// Checks the version and the kind of a file.
    pub(crate) fn check_header(&mut self, version: &str, kind: &str, expected: &str) {
        let message = format!("unknown version {version:?}; expected {API_VERSION:?}");
        self.reject_if(version != API_VERSION, "apiVersion", message);
        let message = format!("unknown kind {kind:?}; expected {expected}");
        self.reject_if(kind != expected, "kind", message);
    }

    pub(crate) fn into_problems(self) -> Vec<Problem> {
        self.problems
    }
}
