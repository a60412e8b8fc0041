//! `requests:` adds a rule to the proxy, and records which requests the rule affected.

use recoup_judge::analysis::requests::describe_kinds;
use recoup_model::{
    actions::ApiAction,
    cluster::{client::Client, lock::Lock},
    faults::{Fault as _, RequestsStep},
    plan::Plan,
    record::{
        event::{Event, Record},
        request::{Exchange, RuleMatch},
    },
    time::{Offset, Span},
};
use recoup_proxy::Rule;

use super::shortcuts::hasten_restart;
use crate::{
    canaries::conflicts::touch_objects,
    context::Context,
    error::ExperimentError,
    pace::Pace,
    perform::{SHORT_RETRY_TIMEOUT, request_with_retries},
};

pub(super) async fn run(
    context: &Context,
    plan: &Plan,
    number: u32,
    settings: &RequestsStep,
) -> Result<(), ExperimentError> {
    let mut nodes = Vec::new();
    let mut on = String::new();
    if let Some(target) = &settings.on {
        nodes = context.targets(target, 1).await?;
        on = format!("{} ({target})", nodes.join(", "));
    }
    let pod = holder(context, &settings.of).await?;
    let revision = match settings.view {
        Some(_) => {
            request_with_retries(&*context.cluster, &ApiAction::Revision, SHORT_RETRY_TIMEOUT).await?.revision
        }
        None => 0,
    };
    let chosen = pod.as_ref().map(|pod| format!(": {pod}")).unwrap_or_default();
    let step = context.begin_step(number, "requests", &nodes, format!("{}{chosen}", settings.describe(&on)));
    let rule = Rule {
        step: number,
        settings: settings.clone(),
        nodes,
        pod,
        seed: context.targeting.draw(),
        revision,
    };
    let hastens_restart = settings.kill.is_some() && Pace::of(plan).hastens_restart;
    let began = context.recorder.clock().now();
    let armed = context.proxy.arm(rule.clone());
    context.faults.spawn(async move {
        let touching = touch_objects(&step.context, number, &rule.settings, armed.matches());
        let (hits, ()) = tokio::join!(armed.finish(step.context.faults.early_end()), touching);
        let recorder = &step.context.recorder;
        let settings = &rule.settings;
        let records = recorder.experiment();
        let seen = match hits {
            0 => describe_miss(&rule, &records, began, recorder.clock().now()),
            _ => describe_matches(&rule, &records, hits),
        };
        let check = format!("the rule matched a {} of {}", settings.noun(), settings.of);
        for node in rule.nodes.iter().map(String::as_str).chain(rule.nodes.is_empty().then_some("")) {
            step.record_evidence(node, &check, hits > 0, seen.clone());
        }
        if hastens_restart && let Some(hit) = first_match(&rule, &records) {
            // A failure here only makes the first pass slower.
            let hastened = hasten_restart(&step.context, &settings.of, &hit.by).await;
            tracing::debug!(?hastened, "tried to speed up the restart");
        }
        Ok(())
    });
    Ok(())
}

/// Returns the leader's pod if the client is selected with `holderOf`. That is the pod that last wrote the
/// lock through the proxy, or else the holder of the Lease.
async fn holder(context: &Context, client: &Client) -> Result<Option<String>, ExperimentError> {
    let Client::Pods(of) = client else { return Ok(None) };
    let Some(lock) = of.holder_of.as_deref().and_then(Lock::parse) else { return Ok(None) };
    let mut name = context.proxy.holder(&lock).map(|instance| instance.name);
    if name.is_none() && lock.is_lease() {
        let mut listed = request_with_retries(
            &*context.cluster,
            &ApiAction::Pods { of: Some(of.clone()) },
            SHORT_RETRY_TIMEOUT,
        )
        .await?;
        name = listed.pods.pop().map(|pod| pod.state.name);
    }
    name.map(Some).ok_or_else(|| ExperimentError::NoTarget(format!("{of} was not found")))
}

fn first_match<'r>(rule: &Rule, records: &'r [Record]) -> Option<&'r RuleMatch> {
    records.iter().find_map(|record| match &record.event {
        Event::RuleMatch(hit) if hit.step == rule.step => Some(&**hit),
        _ => None,
    })
}

fn describe_matches(rule: &Rule, records: &[Record], hits: u32) -> String {
    let first = first_match(rule, records).map(|hit| match &hit.request {
        Some(request) => format!("`{request}` from {}", hit.by.title()),
        None => format!("a connection from {}", hit.by.title()),
    });
    let requested = rule.settings.times.filter(|times| *times > hits).map(|times| format!(" of {times}"));
    let which = if hits == 1 { ": " } else { ", first " };
    format!(
        "{}{}{which}{}",
        rule.settings.counted(hits),
        requested.unwrap_or_default(),
        first.unwrap_or_default()
    )
}

/// Explains why a rule matched nothing, by listing the requests that the clients did send.
fn describe_miss(rule: &Rule, records: &[Record], began: Offset, now: Offset) -> String {
    let all = records.iter().filter_map(|record| match &record.event {
        Event::Requested(one) if rule.nodes.is_empty() || rule.nodes.contains(&one.by.node) => Some(&**one),
        _ => None,
    });
    let (during, before): (Vec<&Exchange>, Vec<&Exchange>) = all.partition(|one| one.sent >= began);
    let sent = match (during.is_empty(), before.is_empty()) {
        (true, true) => "the proxy received no requests at all, so check the step's `of` field".to_owned(),
        (true, false) => {
            format!(
                "the proxy received no requests in that time; earlier requests were {}",
                describe_kinds(before.into_iter())
            )
        }
        (false, _) => format!("the requests in that time were {}", describe_kinds(during.into_iter())),
    };
    format!("no match in {}; {sent}", Span(now.since(began)))
}
