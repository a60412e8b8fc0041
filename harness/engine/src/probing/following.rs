//! The judge of the experiment that is running.

use recoup_judge::LiveJudge;
use recoup_model::plan::ResolvedPlan;

use crate::{context::Context, record::recorder::Recorder};

/// A judge that follows the record.
pub(crate) struct Following {
    recorder: Recorder,
    judge: LiveJudge,
    /// The number of records that it has got.
    read: usize,
}

impl Following {
    pub fn new(context: &Context, plan: &ResolvedPlan) -> Following {
        let judge = LiveJudge::new(plan, context.cluster.fingerprint());
        Following { recorder: context.recorder.clone(), judge, read: 0 }
    }

    /// The judge, with everything that is recorded by now.
    pub fn judge(&mut self) -> &LiveJudge {
        for record in self.recorder.experiment_from(self.read) {
            self.judge.push(&record);
            self.read += 1;
        }
        &self.judge
    }
}
