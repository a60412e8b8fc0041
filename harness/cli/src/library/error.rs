//! The errors of the async API, and the outcomes that are errors.

use std::{fmt, time::Duration};

use recoup_model::result::{Measure, Verdict};

use super::Outcome;
use crate::output::with_program;

/// Why a test cannot continue. `Debug` prints the message, because a failed test shows its error with
/// `Debug`.
///
/// ```no_run
/// # async fn test(cluster: &mut recoup::Cluster) -> Result<(), recoup::Error> {
/// match cluster.inject("staticPod: {pod: etcd, on: raftFollower, for: 20s}").await {
///     Ok(fault) => drop(fault.wait().await?.passed()?),
///     Err(recoup::Error::Skipped(why)) => eprintln!("not tested: {why}"),
///     Err(error) => return Err(error),
/// }
/// # Ok(()) }
/// ```
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The experiment is invalid. The message lists all problems. Nothing was injected.
    #[error("{0}")]
    Invalid(String),
    /// There is no usable cluster, or recoup itself failed. The message suggests a fix.
    #[error("{0}")]
    Run(String),
    /// The cluster lacks something that the experiment needs.
    #[error("the experiment cannot run on this cluster: {0}")]
    Skipped(String),
    /// The cluster was not in a steady state, a fault had no effect, or a `waitFor` has expired. Everything is undone.
    #[error("the faults did not take effect\n{0}")]
    NotInjected(Outcome),
    /// The fault expired before [`Fault::undo`](crate::Fault::undo) was called.
    #[error("the fault expired before the test undid it: increase its `for`\n{0}")]
    Expired(Outcome),
    /// See [`Outcome::passed`].
    #[error("{0}")]
    NotPassed(Outcome),
    /// See [`Outcome::milestone`].
    #[error("the milestone {name:?} was not measured: {why}")]
    NotMeasured {
        /// The name of the milestone.
        name: String,
        /// Why the milestone has no measured time.
        why: String,
    },
}

impl Error {
    pub(super) fn of_run(error: &anyhow::Error) -> Error {
        Error::Run(describe(error))
    }

    /// The error for a worker thread that terminated unexpectedly.
    pub(super) fn ended() -> Error {
        Error::Run(
            "recoup's worker thread panicked; the reaper process will undo the run's faults".to_owned(),
        )
    }
}

impl Outcome {
    /// Returns the outcome if its verdict is Pass.
    ///
    /// # Errors
    /// [`Error::NotPassed`] otherwise.
    pub fn passed(self) -> Result<Outcome, Error> {
        if self.verdict() == Verdict::Pass { Ok(self) } else { Err(Error::NotPassed(self)) }
    }

    /// The measured time to the milestone `name`. [`Outcome::result`] has the bounds of the measurement.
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

/// Formats an error with its causes. Omits the CLI's advice, which refers to flags that tests do not have.
pub fn describe(error: &anyhow::Error) -> String {
    let text: String = crate::exit::with_causes(error);
    recoup_report::printable(&recoup_model::secrets::hide(&with_program(&text)))
}
