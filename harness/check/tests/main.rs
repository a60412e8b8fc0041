//! A check against a scripted lab. Every suite that it writes must load.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    task::{Context, Poll, Waker},
    time::Duration,
};

use recoup_check::{Check, Knowledge, Lab, Limits, Ran};
use recoup_model::{
    cluster::request::RequestMatch,
    plan::{Plan, from_suite::load, shard::Shard},
    record::event::Record,
    result::{
        AssertionResult, Cause, CheckResult, ExperimentResult, Measure, StreamResult, TrialOutcome, Verdict,
    },
    suite::{ApplicationFile, SetupStep},
};
use serde_json::{Value, json};

const APPLICATION: &str = "
apiVersion: recoup/v1
kind: Application
metadata: {name: shop}
spec:
  setup:
    - apply:
        namespace: shop
        objects:
          - apiVersion: apps/v1
            kind: Deployment
            metadata: {name: web}
            spec: {replicas: 2, template: {metadata: {labels: {app: web}}}}
          - {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
          - {apiVersion: example.com/v1, kind: Widget, metadata: {name: a}}
";

/// An assertion that has not passed, as `NAME` or `NAME: HOW`. HOW is `busy`, `close`, or the length of an outage.
fn assertion(text: &str) -> AssertionResult {
    let (name, how) = text.split_once(": ").unwrap_or((text, ""));
    let (verdict, cause) = match how {
        "busy" => (Verdict::Inconclusive, Some(Cause::Spoiled)),
        "close" => (Verdict::Inconclusive, Some(Cause::Finding)),
        _ => (Verdict::Fail, None),
    };
    let measure = how.parse().ok().map(|value| Measure::Measured { value, low: value, high: value });
    AssertionResult { name: name.to_owned(), verdict, cause, detail: text.to_owned(), measure }
}

/// `fails` says which assertions fail in the experiment with an id.
struct Scripted {
    fails: fn(&str) -> Option<&'static str>,
    ran: Vec<Plan>,
    files: BTreeMap<String, String>,
    setup: Vec<SetupStep>,
    is_fresh: bool,
}

/// A pod that watches Widgets and ConfigMaps, renews a Lease, and writes twice in the exercise.
fn records() -> Vec<Record> {
    let request = |second: u64, verb: &str, resource: &str, name: &str| {
        let mut request = json!({"verb": verb, "resource": resource, "namespace": "shop", "name": name});
        request["hasTimeout"] = json!(verb == "watch" && resource == "configmaps");
        let (at, by) = (second * 1_000_000, json!({"name": "web-1", "namespace": "shop"}));
        json!({"at": at, "event": "requested", "id": second, "by": by, "request": request, "sent": at, "status": 200, "applied": true})
    };
    let listed = |at: u64| json!({"at": at * 1_000_000, "event": "exercised", "step": 2, "began": 0, "changed": {}, "gone": []});
    let all = [
        request(1, "watch", "widgets", ""),
        request(2, "update", "leases", "lock"),
        request(3, "watch", "configmaps", ""),
        request(12, "update", "leases", "lock"),
        listed(20),
        request(21, "create", "configmaps", ""),
        listed(25),
        request(26, "patch", "widgets", "a-copy"),
        listed(30),
    ];
    all.iter().map(|one: &Value| Record::from_json(one.to_string().as_bytes()).expect("a record")).collect()
}

impl Lab for Scripted {
    type Error = Infallible;

    async fn run(&mut self, suite: &str) -> Result<Result<Ran, String>, Infallible> {
        let plan = load("trial.yaml", suite).unwrap_or_else(|error| panic!("{error}\n{suite}")).remove(0);
        assert!(std::mem::take(&mut self.is_fresh) || !plan.id.starts_with("repeat/"), "{}", plan.id);
        if (self.fails)(&plan.id) == NO_PROXY && suite.contains("clients:") {
            return Ok(Err("it needs packet filters".to_owned()));
        }
        let failed =
            (self.fails)(&plan.id).into_iter().flat_map(|all| all.split_terminator("; ")).map(assertion);
        let streams =
            vec![StreamResult { name: "web-80-0/worker".to_owned(), attempts: 9, ..StreamResult::default() }];
        self.ran.push(plan);
        let result =
            ExperimentResult { assertions: Vec::from_iter(failed), streams, ..ExperimentResult::default() };
        Ok(Ok(Ran { result, records: records() }))
    }

    fn reinstall(&mut self, _: &str) {
        self.is_fresh = true;
    }

    fn setup(&self) -> Vec<SetupStep> {
        self.setup.clone()
    }

    fn keep(&mut self, stem: &str, text: &str) -> Result<String, Infallible> {
        self.files.insert(stem.to_owned(), text.to_owned());
        Ok(stem.to_owned())
    }

    fn command(&self, path: &str) -> String {
        format!("run {path}")
    }

    fn elapsed(&self) -> Duration {
        Duration::from_secs(60) * self.ran.len() as u32
    }

    fn say(&self, _: &str) {}
}

fn check(
    more: &str,
    minutes: u64,
    shard: Option<Shard>,
    fails: fn(&str) -> Option<&'static str>,
) -> (CheckResult, Scripted) {
    let file = ApplicationFile::load("shop.yaml", &format!("{APPLICATION}{more}")).expect("an application");
    let mut lab = Scripted {
        fails,
        ran: Vec::new(),
        files: BTreeMap::new(),
        setup: file.spec.setup.clone(),
        is_fresh: false,
    };
    let limits = Limits { time: Duration::from_secs(minutes * 60), seed: 1, shard };
    let mut check = Check::new(Knowledge::of(file).expect("it has pods"), limits);
    let ended = std::pin::pin!(check.run(&mut lab)).poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(ended, Poll::Ready(Ok(())));
    (check.finish(lab.elapsed(), None), lab)
}

/// Nothing fails, and the cluster cannot show requests.
const NO_PROXY: Option<&str> = Some("");
const OUTAGE: Option<&str> = Some("gap web-80");

#[test]
fn a_sound_application_passes_every_kind_of_trial_and_gets_a_file_that_loads() {
    let (result, lab) = check("", 1000, None, |_| None);
    assert_eq!((result.verdict(), result.measured()), (Verdict::Pass, result.trials.len()));
    for id in [
        "long-api-outage",
        "watch-widgets-429",
        "watch-widgets-silent",
        "watch-widgets-failing",
        "watches-failing",
        "crash-create-configmaps-1",
        "old-view",
        "leader-cut-off",
        "drain",
    ] {
        assert!(lab.ran.iter().any(|plan| plan.id == format!("check/{id}")), "{id}");
    }
    assert_eq!(result.trials.last().unwrap().group, "pairs of faults");
    let derived = ApplicationFile::load("shop.yaml", &lab.files["shop"]).unwrap().spec;
    assert_eq!(Vec::from_iter(derived.streams.keys()), ["web-80", "web-lease"]);
    assert_eq!((derived.setup.len(), derived.exercise.unwrap().len()), (1, 2));
    assert!(result.advice[0].contains("PodDisruptionBudget"), "{:?}", result.advice);
}

#[test]
fn a_fault_of_a_write_to_an_object_spares_its_status() {
    let (_, lab) = check("", 1000, None, |_| None);
    let crash = lab.ran.iter().find(|plan| plan.id == "check/crash-patch-widgets-1").unwrap();
    let matching: RequestMatch =
        serde_json::from_value(json!(crash.steps[0])["requests"]["match"].clone()).unwrap();
    let hits = |subresource: &str| {
        let request = json!({"verb": "patch", "resource": "widgets", "subresource": subresource});
        matching.matches(&serde_json::from_value(request).unwrap())
    };
    assert_eq!((hits(""), hits("status")), (true, false));
}

#[test]
fn a_finding_is_the_smallest_fault_that_repeats_the_harm() {
    let (result, lab) = check("", 1000, None, |id| OUTAGE.filter(|_| id.contains("api-outage")));
    let [finding] = &result.findings[..] else { panic!("{:?}", result.findings) };
    assert_eq!((result.verdict(), &*finding.name), (Verdict::Fail, "outage-after-api-outage"));
    assert_eq!(finding.sentence, "After 8 s without API servers, the users of shop have an outage.");
    let replay = load("replay.yaml", &lab.files[&finding.name]).unwrap().remove(0);
    let repeated = lab.ran.iter().find(|plan| plan.id == finding.experiment).unwrap();
    assert_eq!((&replay.steps, &replay.assertions), (&repeated.steps, &repeated.assertions));
    assert_eq!((replay.setup.len(), replay.assertions.len()), (1, 1));
}

#[test]
fn a_failed_assertion_of_the_file_that_is_no_gap_is_not_called_an_outage() {
    let own = "  streams: {lock: {lease: shop/lock}}\n  assertions: [{sameHolder: lock}]\n";
    let (result, lab) = check(own, 1000, None, |id| id.contains("api-outage").then_some("sameHolder lock"));
    let [finding] = &result.findings[..] else { panic!("{:?}", result.findings) };
    assert_eq!(
        finding.sentence,
        "After 8 s without API servers, shop fails its assertion `sameHolder lock`."
    );
    let replay = load("replay.yaml", &lab.files[&finding.name]).unwrap().remove(0);
    assert_eq!(json!(replay.assertions), json!([{"sameHolder": "lock"}]));
}

#[test]
fn harm_that_does_not_come_again_is_no_finding() {
    let (result, _) = check("", 30, None, |id| OUTAGE.filter(|_| id == "check/long-api-outage"));
    assert_eq!((result.verdict(), result.with(TrialOutcome::NotRepeated).count()), (Verdict::Pass, 1));
}

#[test]
fn harm_on_a_busy_machine_is_tried_again_and_is_no_pass_while_it_stays_open() {
    const LATE: Option<&str> = Some("gap web-80: busy");
    let (once, _) = check("", 30, None, |id| LATE.filter(|_| id == "check/long-api-outage"));
    assert_eq!(once.verdict(), Verdict::Pass);
    let (twice, _) = check("", 30, None, |id| LATE.filter(|_| id.ends_with("/long-api-outage")));
    assert_eq!((twice.verdict(), twice.with(TrialOutcome::Undecided).count()), (Verdict::Inconclusive, 1));
}

#[test]
fn a_repetition_that_is_too_close_to_the_limit_does_not_clear_a_suspect() {
    let (result, _) = check("", 30, None, |id| match id {
        "check/long-api-outage" => OUTAGE,
        _ => id.starts_with("repeat/").then_some("gap web-80: close"),
    });
    assert_eq!((result.verdict(), result.with(TrialOutcome::Undecided).count()), (Verdict::Inconclusive, 1));
}

#[test]
fn of_several_outages_the_longest_is_repeated() {
    let (result, _) =
        check("", 30, None, |id| id.contains("api-outage").then_some("gap other: 2s; gap web-80: 3s"));
    assert_eq!(result.findings[0].evidence, "gap web-80: 3s");
}

#[test]
fn a_check_that_cannot_see_requests_says_so_in_its_result() {
    let says = |result: CheckResult| result.learned.iter().any(|one| one.contains("requests cannot be seen"));
    assert!(says(check("", 10, None, |_| NO_PROXY).0));
    assert!(!says(check("", 10, None, |_| None).0));
}

#[test]
fn an_accepted_finding_is_reported_and_fails_nothing() {
    let accepted = "  accepted: [outage-after-api-outage]\n";
    let (result, lab) = check(accepted, 30, None, |id| OUTAGE.filter(|_| id.contains("api-outage")));
    assert!(result.verdict() == Verdict::Pass && result.findings[0].accepted);
    assert!(lab.ran.iter().all(|plan| !plan.id.starts_with("repeat/")));
}

#[test]
fn a_check_without_time_for_a_trial_is_no_pass() {
    let (result, _) = check("", 2, None, |_| None);
    assert_eq!(
        (result.verdict(), result.with(TrialOutcome::NotTried).count()),
        (Verdict::Inconclusive, result.trials.len())
    );
}

#[test]
fn shards_have_each_trial_once() {
    let ids = |shard| check("", 2, shard, |_| None).0.trials.into_iter().map(|trial| trial.id);
    let mut parts: Vec<String> =
        Shard { number: 1, of: 3 }.all().flat_map(|shard| ids(Some(shard))).collect();
    let mut whole: Vec<String> = ids(None).collect();
    parts.sort();
    whole.sort();
    whole.dedup();
    assert_eq!(parts, whole);
}
