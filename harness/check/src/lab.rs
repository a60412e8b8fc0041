//! What a check needs from its surroundings.

use std::time::Duration;

use recoup_model::{
    analysis::exercise::Exercises, record::event::Record, result::ExperimentResult, suite::SetupStep,
};

/// An experiment that has run.
#[derive(Clone, Debug, Default)]
pub struct Ran {
    /// Its result.
    pub result: ExperimentResult,
    /// Its part of the record.
    pub records: Vec<Record>,
}

impl Ran {
    /// The objects that its exercises have listed.
    pub(crate) fn exercises(&self) -> Exercises {
        let mut all = Exercises::default();
        self.records.iter().for_each(|record| all.push(record));
        all
    }
}

/// Runs suites with the application installed, and keeps files.
pub trait Lab {
    /// What ends the whole check, such as Ctrl-C.
    type Error;

    /// Runs the one experiment of a suite file. The inner error says what the cluster lacks for it.
    fn run(&mut self, suite: &str) -> impl Future<Output = Result<Result<Ran, String>, Self::Error>>;

    /// Has the next experiment install the application again, for this reason.
    fn reinstall(&mut self, why: &str);

    /// The application's set-up, with paths as the files of [`Lab::keep`] need them.
    fn setup(&self) -> Vec<SetupStep>;

    /// Writes a file whose name begins with `stem`, and returns its path.
    fn keep(&mut self, stem: &str, text: &str) -> Result<String, Self::Error>;

    /// The command that runs a suite file.
    fn command(&self, path: &str) -> String;

    /// The time since the check began.
    fn elapsed(&self) -> Duration;

    /// Tells the user what is going on.
    fn say(&self, progress: &str);
}
