//! Rules of the proxy, and assertions on the clients' requests.

use recoup_judge::{LiveJudge, judge};
use recoup_model::{
    cluster::{observation::Observed, request::ApiRequest},
    plan::from_suite::load,
    record::{
        event::{Event, Phase, Record, Stage},
        request::{ClientLog, EndedBy, Exchange, Instance, RuleMatch},
    },
    result::{ExperimentResult, Measure, RequestOutcome, Verdict},
    time::Span,
};

use super::{
    common::{FAULT, at, cluster, plan, record},
    judge::kill,
};

/// When the rule first matches a request, in seconds. This is some time after the step began.
const FIRST_MATCH: f64 = FAULT + 4.0;
const CUT: &str = "requests: {of: {namespace: db}, watches: cut}";

/// A record in which pods send requests such as `watch pods` or `update leases lock`.
#[derive(Default)]
struct Requests(Vec<Record>);

impl Requests {
    fn send(&mut self, seconds: f64, pod: &str, request: &str, status: u16) -> Exchange {
        let words: Vec<String> = request.split(' ').chain([""]).map(str::to_owned).collect();
        let [verb, resource, name] = [0, 1, 2].map(|n| words[n].clone());
        let exchange = Exchange {
            id: self.0.len() as u64,
            by: Instance { name: pod.into(), namespace: "db".into(), node: "w1".into() },
            request: ApiRequest { verb, resource, name, namespace: "db".into(), ..ApiRequest::default() },
            sent: at(seconds),
            status: Some(status),
            applied: status == 200,
            ..Exchange::default()
        };
        self.0.push(record(seconds + 0.005, Event::Requested(Box::new(exchange.clone()))));
        exchange
    }

    /// The request that was just sent.
    fn last(&mut self) -> &mut Exchange {
        let Some(Record { event: Event::Requested(exchange), .. }) = self.0.last_mut() else {
            panic!("no request")
        };
        exchange
    }

    fn rule_match(&mut self, seconds: f64, Exchange { id, by, request, .. }: Exchange) {
        let rule_match = RuleMatch { step: 1, by, ids: vec![id], request: Some(request) };
        self.0.push(record(seconds, Event::RuleMatch(Box::new(rule_match))));
    }

    /// Pod `a` watches pods from the start, until the rule disconnects the watch.
    fn with_cut_watch() -> Requests {
        let mut requests = Requests::default();
        let watch = requests.send(1.0, "a", "watch pods", 200);
        requests.rule_match(FIRST_MATCH, watch);
        requests
    }

    fn judged(mut self, step: &str, assertion: &str) -> ExperimentResult {
        let plan = plan(step, &format!("  assertions:\n    - {assertion}")).into();
        let effective = self.0.iter().any(|one| matches!(one.event, Event::RuleMatch(_)));
        let key = "requests".to_owned();
        let description = String::new();
        let node = String::new();
        let check = "the rule matched".to_owned();
        let seen = "the requests were get nodes".to_owned();
        self.0.extend([
            record(0.0, Event::Health { stage: Stage::Before, problems: Vec::new() }),
            record(0.0, Event::PhaseStarted { phase: Phase::Baseline }),
            record(FAULT, Event::StepStarted { step: 1, key, targets: Vec::new(), description }),
            record(30.0, Event::RuleEnded { step: 1 }),
            record(30.0, Event::Evidence { step: 1, node, check, effective, seen }),
            record(60.0, Event::PhaseStarted { phase: Phase::Cleanup }),
            record(61.0, Event::Health { stage: Stage::After, problems: Vec::new() }),
        ]);
        self.0.sort_by_key(|one| one.at);
        judge(&plan, &cluster(), &self.0)
    }
}

#[test]
fn a_client_is_active_while_it_reads_but_not_while_it_only_holds_its_lease_and_its_watches() {
    let mut requests = Requests::default();
    requests.send(1.0, "a", "get deployments web", 404);
    requests.send(1.2, "a", "update leases lock", 200);
    requests.send(1.9, "a", "update leases lock", 200);
    requests.send(1.9, "a", "watch pods", 200);
    let is_sending_requests = |seconds: f64| {
        let mut live = LiveJudge::new(&plan(CUT, "  assertions: [noPanic]").into(), &cluster());
        requests.0.iter().filter(|record| record.at <= at(seconds)).for_each(|record| live.push(record));
        live.is_sending_requests(at(seconds))
    };
    assert_eq!([0.5, 1.4, 2.0].map(is_sending_requests), [false, true, false]);
}

#[test]
fn only_requests_that_were_executed_after_the_baseline_are_too_many() {
    let with_second = |status: u16| {
        let mut requests = Requests::with_cut_watch();
        requests.send(2.0, "a", "create pods", 200);
        requests.send(FIRST_MATCH + 1.0, "a", "create pods", 200);
        requests.send(FIRST_MATCH + 2.0, "a", "create pods", status);
        requests.judged(CUT, "atMost: {match: {verb: create, resource: pods}, count: 1}").verdict
    };
    assert_eq!([with_second(409), with_second(200)], [Verdict::Pass, Verdict::Fail]);
}

#[test]
fn only_a_log_that_was_read_shows_that_there_was_no_panic() {
    let verdict = |log: Option<ClientLog>| {
        let mut requests = Requests::with_cut_watch();
        requests.0.extend(log.map(|log| record(61.0, Event::ClientLogRead(Box::new(log)))));
        requests.judged(CUT, "noPanic").verdict
    };
    let clean = ClientLog::default();
    assert_eq!(
        verdict(Some(ClientLog { panic: Some("interface conversion".into()), ..clean.clone() })),
        Verdict::Fail
    );
    assert_eq!(
        verdict(Some(ClientLog { unread: Some("403".into()), ..clean.clone() })),
        Verdict::Inconclusive
    );
    assert_eq!(verdict(None), Verdict::Inconclusive);
    assert_eq!(verdict(Some(clean)), Verdict::Pass);
}

const RETURN: &str = "watchesReturn: {within: 10s}";

#[test]
fn the_return_of_a_watch_is_timed_from_the_rule_match() {
    let back_after = |seconds: f64| {
        let mut requests = Requests::with_cut_watch();
        requests.send(FIRST_MATCH + seconds - 0.005, "a", "watch pods", 200);
        requests.judged(CUT, RETURN)
    };
    let soon = back_after(9.0);
    assert_eq!(
        (soon.verdict, soon.faults[0].from),
        (Verdict::Pass, at(FIRST_MATCH)),
        "{:?}",
        soon.reason_texts()
    );
    let Some(Measure::Measured { value, .. }) = soon.assertions[0].measure else { panic!("{soon:?}") };
    assert!((Span::millis(8999)..=Span::millis(9001)).contains(&value), "{value}");
    assert!(
        soon.requests[0]
            .spans
            .iter()
            .any(|span| (span.outcome, span.from) == (RequestOutcome::Hit, at(FIRST_MATCH)))
    );
    assert_eq!(back_after(11.0).verdict, Verdict::Fail);
}

#[test]
fn only_a_sustained_watch_of_the_pod_or_of_its_replacement_is_a_return() {
    let verdict = |pod: &str, request: &str, status: u16, ends_at_once: bool| {
        let mut requests = Requests::with_cut_watch();
        requests.send(1.0, "peer", "watch pods", 200);
        let id = requests.send(FIRST_MATCH + 1.0, pod, request, status).id;
        let end = record(FIRST_MATCH + 1.1, Event::ClientWatchEnded { id, by: EndedBy::Server });
        requests.0.extend(ends_at_once.then_some(end));
        requests.judged(CUT, RETURN).verdict
    };
    assert_eq!(verdict("replacement", "watch pods", 200, false), Verdict::Pass);
    assert_eq!(verdict("peer", "watch pods", 200, false), Verdict::Fail, "the peer never lost its watch");
    assert_eq!(verdict("a", "watch nodes", 200, false), Verdict::Fail);
    assert_eq!(verdict("a", "watch pods", 429, false), Verdict::Fail);
    assert_eq!(verdict("a", "watch pods", 200, true), Verdict::Fail, "as after 410 Gone");
}

#[test]
fn a_rule_without_a_match_or_a_lost_relay_gives_no_verdict() {
    let missed = Requests::default().judged(CUT, RETURN);
    assert_eq!(missed.verdict, Verdict::Inconclusive);
    assert!(missed.reason_texts()[0].contains("the requests were get nodes"), "{:?}", missed.reason_texts());
    let mut unseen = Requests::with_cut_watch();
    unseen.0.push(record(FIRST_MATCH + 1.0, Event::RelayLost { node: "w1".into() }));
    assert_eq!(unseen.judged(CUT, RETURN).verdict, Verdict::Inconclusive);
}

#[test]
fn a_storm_is_one_failed_request_that_is_repeated_too_often() {
    let verdict = |request: fn(u32) -> String, period: f64| {
        let mut requests = Requests::default();
        for n in 0..80 {
            let seconds = FIRST_MATCH + f64::from(n) * period;
            let rejected = requests.send(seconds, "a", &request(n), 500);
            requests.rule_match(seconds, rejected);
        }
        requests
            .judged("requests: {of: {namespace: db}, answer: 500, for: 16s}", "noRetryStorm: {max: 10/s}")
            .verdict
    };
    assert_eq!(verdict(|_| "get pods x".into(), 0.08), Verdict::Fail);
    assert_eq!(verdict(|_| "get pods x".into(), 0.12), Verdict::Pass);
    assert_eq!(
        verdict(|n| format!("get pods x{n}"), 0.08),
        Verdict::Pass,
        "each request is for a different object"
    );
}

#[test]
fn a_write_counts_from_the_loss_of_the_lease_until_it_is_won_back() {
    let verdict = |taken: u16, seconds: f64, write: &str| {
        let mut requests = Requests::with_cut_watch();
        requests.send(5.0, "a", "update leases lock", 200);
        requests.send(20.0, "b", "update leases lock", taken);
        requests.send(40.0, "a", "update leases lock", 200);
        requests.send(seconds, "a", write, 200);
        requests.judged(CUT, "noWritesWithoutLease: db/lock").verdict
    };
    assert_eq!(
        [19.0, 21.0, 41.0].map(|at| verdict(200, at, "patch pods x")),
        [Verdict::Pass, Verdict::Fail, Verdict::Pass]
    );
    assert_eq!(["create events", "get pods x"].map(|other| verdict(200, 21.0, other)), [Verdict::Pass; 2]);
    assert_eq!(verdict(409, 21.0, "patch pods x"), Verdict::Inconclusive, "the Lease never moved");
}

#[test]
fn a_rule_that_cannot_work_is_rejected_with_its_field() {
    for (step, expected) in [
        ("requests: {of: kubelet}", "exactly one of"),
        ("requests: {of: kublet, answer: 429}", "`kubelet`"),
        ("requests: {of: {labels: {a: b}}, answer: 429}", "`namespace` is required"),
        ("requests: {of: kubelet, answer: 404}", "must be 401"),
        ("requests: {of: kubelet, answer: none}", "`never`"),
        ("requests: {of: kubelet, answer: 429, match: {verb: pet}}", "unknown verb"),
        (
            "requests: {of: kubelet, answer: 429, match: {resource: pods/status}}",
            "put a subresource in `subresource`",
        ),
        ("requests: {of: kubelet, answer: lost, match: {verb: get}}", "only writes"),
        ("requests: {of: kubelet, answer: 429, share: 50%}", "needs `for` or `times`"),
        ("requests: {of: kubelet, watches: {late: 5s}}", "`late` needs `for`"),
        ("requests: {of: local, kill: afterWrite}", "cannot kill the `local` client"),
        ("pause: {on: worker, for: 5s}", "needs a client behind the proxy"),
    ] {
        let text = format!(
            "{{apiVersion: recoup/v1, kind: Experiment, metadata: {{name: a/b}}, spec: {{hypothesis: h, profile: ha, \
             assertions: [{{{RETURN}}}], variants: [{{name: a, steps: [{{{step}}}]}}]}}}}"
        );
        let problems = load("t.yaml", &text).unwrap_err().to_string();
        assert!(problems.contains(expected), "{step}: {problems}");
    }
}

/// Seen on two cores: the leading controller-manager took 9 s to connect through the proxy, and exited as the fault began.
#[test]
fn a_leader_that_the_proxy_has_delayed_is_no_steady_state() {
    let judged = |client: &str, stops: f64| {
        let lines = format!("  clients: [{client}]\n  assertions:\n    - sameHolder: kube-scheduler");
        let scenario = kill(&lines).responding("lease/kube-scheduler", move |_, n, t| {
            let renewed = if (stops..FAULT).contains(&t) { "long ago".to_owned() } else { n.to_string() };
            Ok(Observed::Lease { holder: "cp1_a".into(), renewed })
        });
        scenario.judged()
    };
    let late = judged("kube-scheduler", FAULT - 9.5);
    assert_eq!(late.verdict, Verdict::Inconclusive);
    assert!(
        late.reason_texts()[0].contains("had not renewed its Lease through the proxy"),
        "{:?}",
        late.reason_texts()
    );
    assert_eq!(judged("kube-scheduler", FAULT - 4.0).verdict, Verdict::Pass);
    assert_eq!(judged("kubelet", FAULT - 9.5).verdict, Verdict::Pass);
}

#[test]
fn a_rule_for_the_holder_shows_who_has_held_the_lock() {
    let verdict = |of: &str| {
        let mut requests = Requests::default();
        let rejected = requests.send(FIRST_MATCH, "a", "update configmaps lock", 500);
        requests.rule_match(FIRST_MATCH, rejected);
        requests.send(25.0, "b", "update configmaps lock", 200);
        requests.send(26.0, "a", "patch pods x", 200);
        let step = format!("requests: {{of: {{{of}}}, answer: 500, for: 16s}}");
        requests.judged(&step, "noWritesWithoutLease: db/configmaps/lock").verdict
    };
    assert_eq!(verdict("namespace: db, holderOf: db/configmaps/lock"), Verdict::Fail);
    assert_eq!(verdict("namespace: db"), Verdict::Inconclusive);
}

#[test]
fn only_the_start_of_a_new_container_allows_a_write_without_the_lease() {
    let verdict = |container: u32, seconds: f64| {
        let mut requests = Requests::with_cut_watch();
        requests.send(5.0, "a", "update leases lock", 200);
        requests.send(20.0, "b", "update leases lock", 200);
        for (seconds, request) in [(22.0, "get leases lock"), (seconds, "patch pods x")] {
            requests.send(seconds, "a", request, 200);
            requests.last().container = container;
        }
        requests.judged(CUT, "noWritesWithoutLease: db/lock").verdict
    };
    assert_eq!(
        [verdict(1, 23.0), verdict(1, 40.0), verdict(0, 23.0)],
        [Verdict::Pass, Verdict::Fail, Verdict::Fail]
    );
}

#[test]
fn creations_of_different_objects_are_no_retries() {
    let verdict = |objects: u32| {
        let mut requests = Requests::default();
        for number in 0..80 {
            let seconds = FIRST_MATCH + f64::from(number) * 0.05;
            let rejected = requests.send(seconds, "a", "create pods", 500);
            requests.last().new_object = Some(number % objects);
            requests.rule_match(seconds, rejected);
        }
        requests
            .judged("requests: {of: {namespace: db}, answer: 500, for: 16s}", "noRetryStorm: {max: 10/s}")
            .verdict
    };
    assert_eq!([1, 40].map(verdict), [Verdict::Fail, Verdict::Pass]);
}

#[test]
fn a_request_has_resumed_when_enough_instances_keep_succeeding() {
    let verdict = |sent: &[(f64, &str, u16)]| {
        let mut requests = Requests::with_cut_watch();
        requests.0.push(record(30.0, Event::PhaseStarted { phase: Phase::Recovery }));
        for (seconds, pod, status) in sent {
            requests.send(*seconds, pod, "get pods x", *status);
        }
        requests.judged(CUT, "resumes: {match: {verb: get}, count: 2, within: 20s}").verdict
    };
    assert_eq!(verdict(&[(31.0, "a", 200), (32.0, "b", 200)]), Verdict::Pass);
    assert_eq!(verdict(&[(31.0, "a", 200), (32.0, "a", 200)]), Verdict::Fail);
    assert_eq!(verdict(&[(31.0, "a", 200), (55.0, "b", 200)]), Verdict::Fail);
    assert_eq!(verdict(&[(31.0, "a", 200), (32.0, "b", 200), (33.0, "b", 500)]), Verdict::Fail);
}

#[test]
fn an_exercise_passes_only_what_it_has_compared_and_fails_if_a_webhook_stays_down() {
    let judged = |last: &str| {
        let step = "exercise: {within: 10s, actions: [{patch: {object: a/widget/b, with: {}}}]}";
        let mut records = vec![record(0.0, Event::Health { stage: Stage::Before, problems: Vec::new() })];
        let started = r#""event":"stepStarted","key":"exercise","targets":[],"description":"""#;
        for (seconds, event) in [(1, started), (2, LISTED), (20, last)] {
            let line = format!(r#"{{"at":{seconds}000000,"step":1,{event}}}"#);
            records.push(Record::from_json(line.as_bytes()).unwrap());
        }
        let result = judge(&plan(step, "").into(), &cluster(), &records);
        result.assertions.into_iter().find(|assertion| assertion.name.contains("exercise")).unwrap()
    };
    const LISTED: &str = r#""event":"exercised","began":0,"changed":{},"gone":[]"#;
    let empty = judged(LISTED);
    assert!(
        empty.verdict != Verdict::Pass && empty.detail.contains("but had nothing to verify"),
        "{empty:?}"
    );
    let blocked = judged(r#""event":"actionBlocked","began":2000000,"why":"failed calling webhook""#);
    assert!(blocked.verdict == Verdict::Fail && blocked.detail.contains("webhook"), "{blocked:?}");
}
