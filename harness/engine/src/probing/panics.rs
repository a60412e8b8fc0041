//! Searches the logs of the pods behind the proxy, for the assertion `noPanic`.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use recoup_clusters::{Poll, kubernetes::is_rejection};
use recoup_model::{
    actions::ApiAction,
    cluster::{application::PodStatus, client::Client},
    plan::ResolvedPlan,
    record::{event::Event, request::ClientLog},
    suite::{Assertion, Nothing},
};

use crate::{
    context::Context,
    go_panic::panic_in,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
};

const PERIOD: Duration = Duration::from_millis(500);

/// Records whether each client logged a panic after `since`. If the pods cannot be read, the assertion has no
/// evidence.
pub(crate) async fn record(context: &Context, plan: &ResolvedPlan, since: Timestamp) {
    if !plan.assertions.contains(&Assertion::NoPanic(Nothing {})) {
        return;
    }
    if let Some(process) = context.setup.stand_ins().process() {
        let panic = process.panic_since(since);
        let log = ClientLog { pod: Client::LOCAL.to_string(), panic: panic.map(str::to_owned), unread: None };
        context.recorder.record(Event::ClientLogRead(Box::new(log)));
    }
    let Some(application) = context.setup.application() else { return };
    let mut clients = BTreeSet::new();
    for selector in plan.proxied().into_iter().filter_map(|client| client.all_replicas().pods()) {
        let Ok(listed) = request_with_retries(
            &*context.cluster,
            &ApiAction::Pods { of: Some(selector) },
            SHORT_RETRY_TIMEOUT,
        )
        .await
        else {
            return;
        };
        clients.extend(listed.pods.into_iter().map(|pod| pod.state.name));
    }
    let Ok(state) = Poll::new(PERIOD, SHORT_RETRY_TIMEOUT).retry(|| application.state(), is_rejection).await
    else {
        return;
    };
    for pod in
        state.pods.iter().filter(|pod| clients.contains(&pod.name) && pod.status != PodStatus::Terminating)
    {
        let mut log = ClientLog { pod: pod.title(), ..ClientLog::default() };
        match Poll::new(PERIOD, SHORT_RETRY_TIMEOUT)
            .retry(|| application.log_since(pod, since), is_rejection)
            .await
        {
            Ok(lines) => log.panic = lines.iter().find_map(|line| panic_in(line)).map(str::to_owned),
            Err(failure) => log.unread = Some(failure.message),
        }
        context.recorder.record(Event::ClientLogRead(Box::new(log)));
    }
}
