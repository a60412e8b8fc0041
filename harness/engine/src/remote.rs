//! Lets a library user run code while an experiment's faults are in effect, and end the faults early.

use recoup_model::record::event::Event;
use recoup_proxy::Proxy;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::record::recorder::Recorder;

/// Controls one attempt of an experiment from outside the engine. Clones share the tokens.
#[derive(Clone, Default)]
pub struct RemoteControl {
    /// The engine cancels this token once every step has begun, unless a fault had no effect or a `waitFor`
    /// timed out.
    pub injected: CancellationToken,
    /// Cancel this token to undo the faults now. The recovery is observed and judged as usual.
    pub undo: CancellationToken,
    /// Cancel this token to undo the faults and abort the experiment. The session can still run further
    /// experiments. The token replaces [`crate::Settings::cancel`] for the experiment, so make it a child of
    /// that token.
    pub abort: CancellationToken,
    /// The proxy that the client `local` uses. The experiment adds its rules to this proxy.
    pub proxy: Option<Proxy>,
}

impl RemoteControl {
    /// Hands control to the caller once every step has begun. Reacts to `undo` until the returned task is
    /// dropped.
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
            recorder.note("ending the faults early, on request");
            reached.cancel();
        });
        task
    }
}
