//! Judges an experiment while it runs.

use recoup_judge::LiveJudge;
use recoup_model::plan::ResolvedPlan;

use crate::{context::Context, record::recorder::Recorder};

/// Feeds new records to a [`LiveJudge`].
pub(crate) struct RecordFollower {
    recorder: Recorder,
    judge: LiveJudge,
    /// The number of records passed to the judge so far.
    read: usize,
}

impl RecordFollower {
    pub fn new(context: &Context, plan: &ResolvedPlan) -> RecordFollower {
        let judge = LiveJudge::new(plan, context.cluster.fingerprint());
        RecordFollower { recorder: context.recorder.clone(), judge, read: 0 }
    }

    /// Passes all new records to the judge, and returns the judge.
    pub fn judge(&mut self) -> &LiveJudge {
        for record in self.recorder.experiment_from(self.read) {
            self.judge.push(&record);
            self.read += 1;
        }
        &self.judge
    }
}
