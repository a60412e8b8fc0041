//! `waitFor:` waits until a milestone is reached.

use std::time::Duration;

use recoup_judge::LiveJudge;
use recoup_model::{
    faults::{Fault as _, WaitFor},
    plan::ResolvedPlan,
    record::event::Event,
};
use tokio::time::{Instant, sleep};

use super::Next;
use crate::context::Context;

const PERIOD: Duration = Duration::from_millis(250);

pub(super) async fn wait(context: &Context, plan: &ResolvedPlan, step: u32, requested: &WaitFor) -> Next {
    let recorder = &context.recorder;
    context.begin_step(step, "waitFor", &[], requested.describe(""));
    let began = recorder.clock().now();
    let deadline = Instant::now() + requested.within.0 + plan.stable.0;
    let mut live = LiveJudge::new(plan, context.cluster.fingerprint());
    let mut read = 0;
    loop {
        let records = recorder.experiment_from(read);
        read += records.len();
        records.iter().for_each(|record| live.push(record));
        if live.has_reached(&requested.milestone, began, recorder.clock().now()) {
            return Next::Step;
        }
        if Instant::now() >= deadline {
            recorder.record(Event::WaitExpired { step });
            return Next::Recovery;
        }
        sleep(PERIOD).await;
    }
}
