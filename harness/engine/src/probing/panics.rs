//! Searches the logs of the pods behind the proxy, for the assertion `noPanic`.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use recoup_clusters::{Poll, kubernetes::is_refusal};
use recoup_model::{
    actions::ApiAction,
    cluster::{application::PodStatus, client::Client},
    plan::ResolvedPlan,
    record::{event::Event, request::ClientLog},
    suite::{Assertion, Nothing},
};

use crate::{
    context::Context,
    perform::{BRIEFLY, insist},
};

const PERIOD: Duration = Duration::from_millis(500);
/// The panics of Go's runtime. A program may call `panic` itself as its way to exit, so others do not count.
const PANICS: [&str; 9] = [
    "nil pointer dereference",
    "interface conversion",
    "index out of range",
    "slice bounds out of range",
    "integer divide by zero",
    "assignment to entry in nil map",
    "close of closed channel",
    "send on closed channel",
    "concurrent map",
];

/// The kind of panic that a line of a log reports.
pub(crate) fn panic_in(line: &str) -> Option<&'static str> {
    if !line.contains("panic") && !line.starts_with("fatal error") {
        return None;
    }
    PANICS.into_iter().find(|panic| line.contains(panic))
}

/// Records what each client has logged since a moment. If the pods cannot be read, the assertion has no evidence.
pub(crate) async fn record(context: &Context, plan: &ResolvedPlan, since: Timestamp) {
    if !plan.assertions.contains(&Assertion::NoPanic(Nothing {})) {
        return;
    }
    if let Some(process) = context.stand_ins.process() {
        let panic = process.panic_since(since);
        let log = ClientLog { pod: Client::LOCAL.to_string(), panic: panic.map(str::to_owned), unread: None };
        context.recorder.record(Event::ClientLogRead(Box::new(log)));
    }
    let Some(application) = context.application.get() else { return };
    let mut clients = BTreeSet::new();
    for selector in plan.proxied().into_iter().filter_map(|client| client.all_replicas().pods()) {
        let Ok(listed) = insist(&*context.cluster, &ApiAction::Pods { of: Some(selector) }, BRIEFLY).await
        else {
            return;
        };
        clients.extend(listed.pods.into_iter().map(|pod| pod.state.name));
    }
    let Ok(state) = Poll::new(PERIOD, BRIEFLY).retry(|| application.state(), is_refusal).await else {
        return;
    };
    for pod in
        state.pods.iter().filter(|pod| clients.contains(&pod.name) && pod.status != PodStatus::Terminating)
    {
        let mut log = ClientLog { pod: pod.title(), ..ClientLog::default() };
        match Poll::new(PERIOD, BRIEFLY).retry(|| application.log_since(pod, since), is_refusal).await {
            Ok(lines) => log.panic = lines.iter().find_map(|line| panic_in(line)).map(str::to_owned),
            Err(failure) => log.unread = Some(failure.message),
        }
        context.recorder.record(Event::ClientLogRead(Box::new(log)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_panic_of_the_runtime_counts_even_if_it_is_recovered() {
        let recovered =
            r#"{"msg":"Observed a panic","panic":"runtime error: index out of range [1] with length 1"}"#;
        assert_eq!(panic_in(recovered), Some("index out of range"));
        assert_eq!(panic_in("fatal error: concurrent map writes"), Some("concurrent map"));
        assert_eq!(panic_in("panic: leader election lost"), None);
        assert_eq!(panic_in("IndexError: list index out of range"), None);
    }
}
