//! The errors of the async API, and the outcomes that are errors.

use std::{fmt, time::Duration};

use recoup_model::result::{Measure, Verdict};

use super::Outcome;
use crate::output::with_program;

/// Why a test cannot go on. Its `Debug` is its message, because that is what a failed test prints.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The experiment has mistakes; the text has all of them. Nothing was injected.
    #[error("{0}")]
    Invalid(String),
    /// There is no usable cluster, or recoup itself could not go on; the text says what to do.
    #[error("{0}")]
    Run(String),
    /// The cluster lacks something that the experiment needs.
    #[error("the experiment cannot run on this cluster: {0}")]
    Skipped(String),
    /// The cluster was not in a steady state, a fault had no effect, or a `waitFor` has expired. Everything is undone.
    #[error("the faults did not take effect\n{0}")]
    NotInjected(Outcome),
    /// The fault had ended by itself before [`Fault::undo`](crate::Fault::undo) was called.
    #[error("the fault had ended before the test undid it: give it a longer `for`\n{0}")]
    Expired(Outcome),
    /// See [`Outcome::passed`].
    #[error("{0}")]
    NotPassed(Outcome),
    /// See [`Outcome::milestone`].
    #[error("the milestone {name:?} has no time: {why}")]
    NotMeasured {
        /// The milestone.
        name: String,
        /// What is known instead.
        why: String,
    },
}

impl Error {
    pub(super) fn of_run(error: &anyhow::Error) -> Error {
        Error::Run(describe(error))
    }

    /// The thread of the cluster does not answer.
    pub(super) fn ended() -> Error {
        Error::Run("recoup's thread has panicked; the run's reaper undoes its faults".to_owned())
    }
}

impl Outcome {
    /// Returns itself if the verdict is Pass.
    ///
    /// # Errors
    /// [`Error::NotPassed`] otherwise.
    pub fn passed(self) -> Result<Outcome, Error> {
        if self.verdict() == Verdict::Pass { Ok(self) } else { Err(Error::NotPassed(self)) }
    }

    /// The time until the milestone of that name. [`Outcome::result`] has its bounds.
    ///
    /// # Errors
    /// [`Error::NotMeasured`] if there is no such milestone, if it was not reached or not seen, or if the experiment or
    /// the milestone is inconclusive.
    pub fn milestone(&self, name: &str) -> Result<Duration, Error> {
        let all = &self.result.milestones;
        let why = match all.iter().find(|one| one.milestone.name == name) {
            None => {
                let names: Vec<&str> = all.iter().map(|one| one.milestone.name.as_str()).collect();
                format!("the experiment's milestones are {names:?}")
            }
            Some(one) if [self.verdict(), one.verdict].contains(&Verdict::Inconclusive) => self.to_string(),
            Some(one) => match one.measure {
                Measure::Measured { value, .. } => return Ok(value.0),
                other => format!("{other}: {}", one.detail),
            },
        };
        Err(Error::NotMeasured { name: name.to_owned(), why })
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// An error with its causes. The command's advice is left out: it names options that tests do not have.
pub fn describe(error: &anyhow::Error) -> String {
    let text = crate::exit::explain(error);
    let text = text.strip_prefix("error: ").unwrap_or(&text);
    let text = text.rsplit_once("\n  help: ").map_or(text, |(text, _)| text);
    recoup_report::printable(&recoup_model::credentials::hide_in_urls(&with_program(text)))
}
