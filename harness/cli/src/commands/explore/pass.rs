//! Connects the complete pass with the engine's batches.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use anyhow::Result;
use recoup_explore::PassTask;
use recoup_model::plan::{
    Plan,
    batch::{Batch, BatchOutcome, BatchSource},
};
use recoup_runner::Run;

use super::explorer::Explorer;
use crate::commands::launch::prepare_generated;

const PROGRESS_PERIOD: Duration = Duration::from_secs(60);

struct ComponentBatches<'a> {
    explorer: &'a Explorer,
    task: &'a PassTask,
    last_progress: Cell<Instant>,
}

impl Explorer {
    /// Runs the trials of one component, on a new cluster after `damage`. Returns the reason if they stopped early.
    pub async fn run_pass(
        &self,
        run: &mut Run,
        task: &PassTask,
        damage: Option<&str>,
    ) -> Result<Option<String>> {
        let began = Instant::now();
        let mut plan = Plan {
            id: "explore/trials".to_owned(),
            profile: self.files.suite.profile.clone(),
            clients: vec![task.client.clone()],
            ..Plan::default()
        };
        plan.state.canaries.clone_from(&task.canaries);
        let source = ComponentBatches { explorer: self, task, last_progress: began.into() };
        let outcome: Result<Option<String>> = async {
            if damage.is_some() {
                self.provide_cluster(run, damage).await?;
            }
            Ok(run.batches(&prepare_generated(self.options.clone(), plan).await?, &source).await?)
        }
        .await;
        self.search.borrow_mut().finish_pass(task, began.elapsed(), outcome.as_ref().ok().cloned().flatten());
        source.show_progress();
        outcome
    }
}

impl ComponentBatches<'_> {
    fn show_progress(&self) {
        self.last_progress.set(Instant::now());
        self.explorer.record(None);
        self.explorer.progress.show_trials(&self.explorer.search.borrow());
    }
}

impl BatchSource for ComponentBatches<'_> {
    fn next_batch(&self) -> Option<Batch> {
        if !self.has_time() {
            return None;
        }
        let (batch, description) = self.explorer.search.borrow_mut().pass.next_batch(self.task)?;
        self.explorer.progress.say(&description);
        Some(batch)
    }

    fn has_time(&self) -> bool {
        self.explorer.search.borrow().has_time(self.explorer.progress.elapsed())
    }

    fn record(&self, index: usize, outcome: BatchOutcome) {
        let message = self.explorer.search.borrow_mut().pass.record(self.task, index, outcome);
        message.iter().for_each(|message| self.explorer.progress.say(message));
        if self.last_progress.get().elapsed() >= PROGRESS_PERIOD {
            self.show_progress();
        }
    }
}
