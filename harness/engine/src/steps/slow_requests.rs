//! `slowRequests:` sends requests that take the echo pods longer to serve than the ingress controller's
//! timeout.

use recoup_model::{
    faults::{Fault as _, SlowRequestsStep},
    record::event::Event,
};
use tokio::time::timeout;

use crate::{context::Context, error::ExperimentError};

pub(super) async fn run(
    context: &Context,
    number: u32,
    requested: SlowRequestsStep,
) -> Result<(), ExperimentError> {
    let step = context.begin_step(number, "slowRequests", &[], requested.describe(""));
    let began = context.recorder.clock().now();
    context.recorder.record(Event::LoadStarted { step: number, began, ended: began });
    context.faults.spawn(async move {
        let Context { cluster, recorder, .. } = &step.context;
        let sent =
            timeout(requested.duration.0, cluster.request_slowly(requested.count, requested.takes.0)).await;
        let (effective, seen) = match sent {
            Ok(Ok(requests)) => {
                recorder.record(Event::SlowRequestsSent { step: number, requests });
                (requests.given_up == requests.sent, format!("{} of {}", requests.given_up, requests.sent))
            }
            Ok(Err(failure)) => (false, failure.to_string()),
            Err(_) => (false, format!("some requests received no response within {}", requested.duration)),
        };
        step.record_evidence(
            "the ingress controller",
            "the ingress controller timed out the requests",
            effective,
            seen,
        );
        let now = recorder.clock().now();
        recorder.record(Event::LoadEnded { step: number, began: now, ended: now, seconds: None });
        Ok(())
    });
    Ok(())
}
