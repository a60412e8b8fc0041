//! A bounded buffer for the output of a `process`.

use std::collections::VecDeque;

use jiff::Timestamp;
use recoup_model::credentials::Secrets;

use crate::go_panic::panic_in;

const MOST_LINES: usize = 20_000;
const LONGEST_LINE: usize = 2_000;

/// The last lines of a process, and its last panic.
#[derive(Default)]
pub(super) struct ProcessLog {
    lines: VecDeque<(Timestamp, String)>,
    /// Stored separately, because a busy process soon pushes the panic's line out of the buffer.
    last_panic: Option<(Timestamp, &'static str)>,
}

impl ProcessLog {
    pub fn add(&mut self, at: Timestamp, line: &str) {
        if let Some(panic) = panic_in(line) {
            self.last_panic = Some((at, panic));
        }
        if self.lines.len() == MOST_LINES {
            self.lines.pop_front();
        }
        let kept = if line.len() > LONGEST_LINE {
            // Redact before truncating, because a truncated secret would not be recognised.
            Secrets::default().hide(line).chars().take(LONGEST_LINE).collect()
        } else {
            line.to_owned()
        };
        self.lines.push_back((at, kept));
    }

    /// Returns the lines after `since`, with secrets redacted.
    pub fn since(&self, since: Timestamp) -> Vec<(Timestamp, String)> {
        let lines = self.lines.iter().filter(|(at, _)| *at >= since);
        lines.map(|(at, line)| (*at, Secrets::default().hide(line))).collect()
    }

    pub fn panic_since(&self, since: Timestamp) -> Option<&'static str> {
        let (at, panic) = self.last_panic?;
        (at >= since).then_some(panic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_known_after_its_line_is_gone() {
        let mut log = ProcessLog::default();
        log.add(Timestamp::UNIX_EPOCH, "panic: runtime error: index out of range [1]");
        for _ in 0..MOST_LINES {
            log.add(Timestamp::MAX, "reconciling");
        }
        assert_eq!(log.since(Timestamp::MIN)[0].1, "reconciling");
        assert_eq!(log.panic_since(Timestamp::UNIX_EPOCH), Some("index out of range"));
        assert_eq!(log.panic_since(Timestamp::MAX), None);
    }

    #[test]
    fn a_secret_at_the_end_of_a_long_line_is_hidden_as_a_whole() {
        recoup_model::secrets::register("Hunter2-hunter2");
        let mut log = ProcessLog::default();
        log.add(Timestamp::UNIX_EPOCH, &format!("{}Hunter2-hunter2", " ".repeat(LONGEST_LINE - 10)));
        assert_eq!(log.since(Timestamp::MIN)[0].1.trim(), "***");
    }
}
