//! The reasons for skipping an entire experiment.

use recoup_model::yaml::SuiteError;

/// Why a draft cannot become a suite.
#[derive(Debug, thiserror::Error)]
pub enum DraftError {
    /// Without its faults, the experiment would pass without testing anything.
    #[error("none of its faults could be translated")]
    NoFaults,
    /// The experiment would neither inject nor check anything.
    #[error("it has no faults or checks that recoup can translate")]
    Empty,
    /// The suite failed validation. The message summarizes the source without its line numbers, which refer
    /// to a file that is never written.
    #[error("the translated suite would be invalid ({})", summarize(.0))]
    InvalidSuite(#[from] SuiteError),
}

fn summarize(error: &SuiteError) -> String {
    let problems = error.0.iter().map(|problem| {
        format!("{}: {}", problem.field.rsplit('.').next().unwrap_or_default(), problem.message)
    });
    problems.collect::<Vec<String>>().join("; ")
}
