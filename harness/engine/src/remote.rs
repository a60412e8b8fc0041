//! Lets a program act while an experiment's faults are in effect, and end them before their time.

use recoup_model::record::event::Event;
use recoup_proxy::Proxy;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::record::recorder::Recorder;

/// Controls one try of an experiment from outside. Clones share it.
#[derive(Clone, Default)]
pub struct RemoteControl {
    /// The engine cancels it when every step has begun, unless a fault had no effect or a `waitFor` has expired.
    pub injected: CancellationToken,
    /// Cancel it to undo the faults now. The recovery is observed and judged as usual.
    pub undo: CancellationToken,
    /// Cancel it to undo the faults and abort the experiment; the session can run further ones. It takes the place of
    /// [`crate::Settings::cancel`] for the experiment, so make it a child of that.
    pub abort: CancellationToken,
    /// The proxy that the client `local` uses. The experiment puts its rules there.
    pub proxy: Option<Proxy>,
}

impl RemoteControl {
    /// Call this when every step has begun. Requests to undo are followed until the result is dropped.
    pub(crate) fn hand_over(&self, reached: CancellationToken, recorder: Recorder) -> JoinSet<()> {
        let undo = self.undo.clone();
        let mut task = JoinSet::new();
        let records = recorder.experiment();
        let falls_short = |event: &Event| {
            matches!(event, Event::Evidence { effective: false, .. } | Event::WaitExpired { .. })
        };
        if records.iter().any(|record| falls_short(&record.event)) {
            reached.cancel();
            return task;
        }
        self.injected.cancel();
        task.spawn(async move {
            undo.cancelled().await;
            recorder.note("the faults end before their time, on request");
            reached.cancel();
        });
        task
    }
}
