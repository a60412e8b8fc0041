//! Each invariant, on records that satisfy it and records that violate it.

use std::collections::BTreeMap;

use super::common::{FAULT, Scenario, at, nodes};
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    record::event::{ComponentWrite, Event, WatchEvent},
    result::{AssertionResult, ExperimentResult, Verdict},
    time::Span,
    trials::repetition::counts,
};

const STEP: &str =
    "signal: {process: kube-scheduler, on: {leaseHolder: kube-scheduler}, signal: STOP, for: 30s}";
const ONE_ASSERTION: &str = "  assertions:\n    - gap: {of: workload/pod/*, max: 5s}";

/// When the target is thawed.
const THAWED: f64 = FAULT + 30.0;

fn scenario() -> Scenario {
    Scenario { undo: Some(THAWED), ..Scenario::new(STEP, ONE_ASSERTION, "cp1") }
}

fn invariant<'r>(result: &'r ExperimentResult, name: &str) -> &'r AssertionResult {
    result
        .invariants
        .iter()
        .find(|o| o.name == name)
        .unwrap_or_else(|| panic!("{name}: {:?}", result.invariants))
}

#[test]
fn a_lost_acknowledged_write_fails_even_without_an_assertion() {
    let complete = scenario().read_back(|_, _| false).judged();
    let checked = invariant(&complete, "acknowledged writes");
    assert_eq!(
        (complete.verdict, checked.verdict),
        (Verdict::Pass, Verdict::Pass),
        "{:?}",
        complete.reason_texts()
    );
    // Four streams to API servers and three to etcd members make 600 writes each, 300 of them during the
    // freeze.
    assert!(checked.detail.starts_with("4200 acknowledged writes, 21"), "{}", checked.detail);
    assert!(checked.detail.contains("of them between injection and undo"), "{}", checked.detail);
    let lost = scenario().read_back(|stream, n| stream == "api/write/cp2/reused" && n == 150).judged();
    assert_eq!(lost.verdict, Verdict::Fail);
    assert!(lost.reason_texts()[0].contains("starting with write 150,"), "{:?}", lost.reason_texts());
    let unread = scenario().judged();
    assert_eq!(invariant(&unread, "acknowledged writes").verdict, Verdict::Skipped);
    assert_eq!(unread.verdict, Verdict::Pass, "a skipped invariant does not affect the verdict");
    let mut refused = scenario().read_back(|_, _| false);
    for record in &mut refused.more {
        if let Event::WritesReadBack { through, found, failure } = &mut record.event
            && through == "etcd/cp3"
        {
            found.clear();
            *failure = Some(Failure::new(FailureClass::Refused, "no response"));
        }
    }
    let refused = refused.judged();
    assert_eq!(refused.verdict, Verdict::Inconclusive);
    assert!(
        refused.reason_texts()[0].contains("could not read the writes back through etcd/cp3"),
        "{:?}",
        refused.reason_texts()
    );
}

/// The writes of a replaced API server are read back through the other API servers.
#[test]
fn nothing_is_read_back_through_an_api_server_whose_node_was_replaced() {
    let judged = |replaced: bool, lost: bool| {
        let scenario = Scenario::new("operation: {name: roll}", ONE_ASSERTION, "provider");
        let scenario = scenario.responding("nodes", move |_, _, t| {
            let Observed::Nodes(mut all) = nodes(&[]) else { panic!("no nodes") };
            if replaced && t > FAULT + 20.0 {
                all[1].name = "cp4".to_owned();
            }
            Ok(Observed::Nodes(all))
        });
        let mut scenario =
            scenario.read_back(|stream, n| lost && stream == "api/write/cp2/reused" && n == 150);
        for record in &mut scenario.more {
            if let Event::WritesReadBack { through, found, failure } = &mut record.event
                && through == "api/cp2"
            {
                found.clear();
                *failure = Some(Failure::new(FailureClass::Timeout, "no response"));
            }
        }
        scenario.judged().verdict
    };
    assert_eq!(judged(true, false), Verdict::Pass);
    assert_eq!(judged(true, true), Verdict::Fail);
    assert_eq!(judged(false, false), Verdict::Inconclusive);
}

/// Writes of API streams are `stride` numbers apart, so that their slots wrap within the scenario's 600
/// attempts.
fn wrapping(stride: u64) -> Scenario {
    scenario().responding("api/write", move |_, n, _| {
        Ok(Observed::Acknowledged { number: n * stride, revision: None })
    })
}

const OVERWRITTEN: &str = "cannot be checked because later writes overwrote them";

/// Asserts that the invariant reports `count` writes as overwritten.
#[track_caller]
fn assert_overwritten(checked: &AssertionResult, count: usize) {
    let detail: &str = &checked.detail;
    assert!(detail.contains(&format!("; {count} write")) && detail.contains(OVERWRITTEN), "{detail}");
}

#[test]
fn a_lost_write_whose_slot_was_overwritten_is_not_reported_as_present() {
    // 256 writes fill the slots, so only the last 256 of 600 can be checked: 145 of the 301 during the
    // freeze.
    let lose_an_overwritten_one = |stream: &str, n| stream == "api/write/cp2/reused" && n == 150 * 16;
    for result in [
        wrapping(16).read_back(|_, _| false).judged(),
        wrapping(16).read_back(lose_an_overwritten_one).judged(),
    ] {
        let checked = invariant(&result, "acknowledged writes");
        assert_eq!((result.verdict, checked.verdict), (Verdict::Pass, Verdict::Pass), "{}", checked.detail);
        assert!(checked.detail.starts_with("2824 of 4200 acknowledged writes, "), "{}", checked.detail);
        assert_overwritten(checked, 1376);
    }
    // The last write to a slot is lost, so an older one is found in its place.
    let lost = wrapping(16).read_back(|stream, n| stream == "api/write/cp2/reused" && n == 599 * 16).judged();
    assert_eq!(lost.verdict, Verdict::Fail);
    assert!(lost.reason_texts()[0].contains("starting with write 9584,"), "{:?}", lost.reason_texts());
}

#[test]
fn writes_during_the_fault_are_unverified_if_all_were_overwritten() {
    let asserted = |probes: &str, assertions: &str| {
        let lines = format!("{probes}  assertions:\n    - {assertions}");
        let scenario = Scenario { undo: Some(THAWED), ..Scenario::new(STEP, &lines, "cp1") };
        // Every 64th write reuses a slot, so all writes during the fault are overwritten by the end.
        let numbers = |_: &_, n: u64, _| Ok(Observed::Acknowledged { number: n * 64, revision: None });
        scenario.responding("api/write", numbers).read_back(|_, _| false).judged()
    };
    let quiet = asserted("  probes:\n    etcd: {enabled: false}\n", "gap: {of: workload/pod/*, max: 5s}");
    let checked = invariant(&quiet, "acknowledged writes");
    assert_eq!((quiet.verdict, checked.verdict), (Verdict::Pass, Verdict::Skipped), "{}", checked.detail);
    assert!(
        checked.detail.starts_with("not checked: 2144 of 2400 acknowledged writes, ")
            && checked.detail.contains(OVERWRITTEN),
        "{}",
        checked.detail
    );
    // API server writes are counted separately from member writes, which are all present.
    let both = asserted("", "noLostWrites: {}");
    let checked = invariant(&both, "acknowledged writes");
    assert_overwritten(checked, 2144);
}

#[test]
fn a_write_replaced_by_an_unacknowledged_one_is_not_reported_as_present() {
    let mut scenario = scenario().read_back(|_, _| false);
    for record in &mut scenario.more {
        if let Event::WritesReadBack { found, .. } = &mut record.event
            && let Some(slots) = found.get_mut("api/write/cp2/reused")
        {
            // Write number 5 + SLOTS was applied but never acknowledged.
            slots.insert(5, 4101);
        }
    }
    let result = scenario.judged();
    let checked = invariant(&result, "acknowledged writes");
    assert_eq!(checked.verdict, Verdict::Pass, "{}", checked.detail);
    assert!(checked.detail.starts_with("4199 of 4200 acknowledged writes, "), "{}", checked.detail);
    assert_overwritten(checked, 1);
}

#[test]
fn a_lost_write_fails_whatever_precondition_is_missing() {
    let lost = || scenario().read_back(|_, n| n == 150);
    let aborted =
        || Event::ExperimentAborted { id: "a/b".into(), reason: "a snapshot failed".into(), topic: None };
    for (scenario, missing) in [
        (Scenario { effective: false, ..lost() }, "had no effect"),
        (lost().down("workload/pod", 1.0, 30.0), "failed before the fault"),
        (lost().and(62.0, aborted()), "a snapshot failed"),
    ] {
        let result = scenario.judged();
        assert_eq!(result.verdict, Verdict::Fail, "{:?}", result.reason_texts());
        assert!(result.reason_texts()[0].starts_with("acknowledged writes: "), "{:?}", result.reason_texts());
        assert!(result.reason_texts()[1].contains(missing), "{:?}", result.reason_texts());
        // No assertion fails, and statistics exclude the experiment's times.
        assert!(result.assertions[0].verdict != Verdict::Fail && !counts(&result), "{:?}", result.assertions);
    }
    let kept = scenario().read_back(|_, _| false).and(62.0, aborted()).judged();
    assert_eq!(kept.verdict, Verdict::Inconclusive);
}

/// A holder may write for a while after its thaw.
#[test]
fn a_late_write_does_not_fail_if_recoup_does_not_know_when_its_author_was_thawed() {
    let late = || led(&[(5.0, "cp1"), (27.0, "cp2"), (THAWED + 17.0, "cp1")], 1000.0);
    assert_eq!(late().down("workload/pod", 1.0, 9.0).judged().verdict, Verdict::Fail);
    let unknown = Scenario { effective: false, ..late() }.judged();
    assert!(unknown.verdict == Verdict::Inconclusive && !unknown.spoiled(), "{:?}", unknown.reason_texts());
}

/// Writes through the load balancer make revisions 1000, 1001, …; one every 100 ms.
fn revised() -> Scenario {
    scenario().responding("api/write/lb", |_, n, _| {
        Ok(Observed::Acknowledged { number: n, revision: Some(1000 + n) })
    })
}

fn changed(from: u64, to: u64) -> WatchEvent {
    WatchEvent::Changed { revisions: (from..to).collect() }
}

fn closed() -> WatchEvent {
    WatchEvent::Closed { failure: Some(Failure::new(FailureClass::Reset, "gone")) }
}

fn opened(after: u64) -> WatchEvent {
    WatchEvent::Opened { after }
}

fn listed(revision: u64) -> WatchEvent {
    WatchEvent::Listed { revision }
}

/// Asserts the verdict on a watcher's events, which is also the experiment's verdict, and a part of its detail.
#[track_caller]
fn judge_watcher(news: Vec<WatchEvent>, verdict: Verdict, text: &str) {
    let scenario = (1_u32..).zip(news).fold(revised(), |scenario, (second, news)| {
        scenario.and(f64::from(second), Event::Watched { through: "api/cp1".into(), news })
    });
    let result = scenario.judged();
    let watcher = invariant(&result, "watch api/cp1");
    assert_eq!((result.verdict, watcher.verdict), (verdict, verdict), "{}", watcher.detail);
    assert!(watcher.detail.contains(text), "{}", watcher.detail);
}

/// Like [`judge_watcher`], for a watcher that first listed at revision 990.
#[track_caller]
fn watch<const N: usize>(news: [WatchEvent; N], verdict: Verdict, text: &str) {
    judge_watcher([listed(990), opened(990)].into_iter().chain(news).collect(), verdict, text);
}

#[test]
fn a_watcher_that_received_everything_once_passes() {
    let pass = Verdict::Pass;
    watch([changed(991, 1600)], pass, "all 600 acknowledged changes were delivered once and in order");
    // A watcher does not receive changes from before its first list.
    judge_watcher(vec![listed(1100), opened(1100), changed(1101, 1600)], pass, "all 499");
    let reopened = [changed(991, 1200), closed(), opened(1199), changed(1200, 1600)];
    watch(reopened, pass, "although the watch was reopened once");
    let gone = WatchEvent::Expired;
    let all = [changed(991, 1200), closed(), gone, closed(), listed(1300), opened(1300), changed(1301, 1600)];
    watch(all, pass, "with one relist after the revision expired");
    // No probe write lies between the last change and the bookmark.
    let bookmark = WatchEvent::Bookmark { revision: 1700 };
    watch([changed(991, 1600), bookmark, closed(), opened(1700)], pass, "all 600");
    assert_eq!(invariant(&revised().judged(), "watch").verdict, Verdict::Skipped);
}

#[test]
fn gaps_duplicates_and_disorder_fail() {
    let fail = Verdict::Fail;
    watch([changed(991, 1200), changed(1201, 1600)], fail, "never delivered: revision 1200 ");
    let gap = [changed(991, 1200), closed(), opened(1199), changed(1203, 1600)];
    watch(gap, fail, "3 acknowledged changes were never delivered: revision 1200, 1201, 1202 ");
    watch([changed(991, 1200), changed(1199, 1600)], fail, "delivered twice: revision 1199");
    let swapped = WatchEvent::Changed { revisions: vec![1201, 1200] };
    watch([changed(991, 1200), swapped, changed(1202, 1600)], fail, "out of order: revision 1200");
    let bookmark = WatchEvent::Bookmark { revision: 1300 };
    let skipped = "101 acknowledged changes were never delivered";
    watch([changed(991, 1200), bookmark, changed(1301, 1600)], fail, skipped);
    let old = [changed(991, 1600), closed(), WatchEvent::Expired, listed(1500), opened(1599)];
    watch(old, fail, "a list went back from revision 1599 to 1500");
}

/// It is unknown whether such a watcher would have received the remaining events in order. This includes a
/// watcher that received nothing after its list.
#[test]
fn a_watcher_that_stops_receiving_events_is_inconclusive() {
    let inconclusive = Verdict::Inconclusive;
    watch([changed(991, 1200), closed()], inconclusive, "the watch has been closed since");
    watch([changed(991, 1200)], inconclusive, "but 400 later changes had not arrived");
    watch([], inconclusive, "0 acknowledged changes were delivered");
    judge_watcher(vec![closed()], inconclusive, "the watcher never received a list");
}

/// Errors of the watcher itself do not count against the cluster.
#[test]
fn a_record_that_contradicts_itself_is_inconclusive() {
    let start = || changed(991, 1200);
    let inconclusive = Verdict::Inconclusive;
    watch(
        [start(), closed(), opened(1300), changed(1301, 1600)],
        inconclusive,
        "the watch resumed from revision 1300",
    );
    let unexpired = [start(), closed(), listed(1300), opened(1300), changed(1301, 1600)];
    watch(unexpired, inconclusive, "although its revision had not expired");
    watch([start(), closed(), changed(1200, 1600)], inconclusive, "while its watch was closed");
}

/// The scheduler's Lease moves to cp2 15 s after the fault, and back to cp1 at `back`.
fn led(acts: &[(f64, &str)], back: f64) -> Scenario {
    let scenario =
        scenario().leads(move |t| if (FAULT + 15.0..back).contains(&t) { "cp2_b" } else { "cp1_a" });
    let act = |(t, node): &(f64, &str)| ComponentWrite {
        lease: "kube-scheduler".into(),
        node: (*node).into(),
        at: at(*t),
        verb: "create".into(),
        object: "pods/binding default/web-1".into(),
    };
    scenario.and(
        61.0,
        Event::Acted { acts: acts.iter().map(act).collect(), grace: BTreeMap::new(), failure: None },
    )
}

#[test]
fn an_old_leaders_write_after_the_take_over_fails() {
    let of = |scenario: Scenario| {
        let result = scenario.judged();
        let checked = invariant(&result, "leadership kube-scheduler");
        (result.verdict, checked.verdict, checked.detail.clone())
    };
    let (verdict, invariant, detail) = of(led(&[(5.0, "cp1"), (27.0, "cp2"), (50.0, "cp2")], 1000.0));
    assert_eq!((verdict, invariant), (Verdict::Pass, Verdict::Pass), "{detail}");
    assert!(detail.contains("1 writes by cp1, then 2 writes by cp2"), "{detail}");

    let (verdict, _, detail) = of(led(&[(5.0, "cp1"), (27.0, "cp2"), (THAWED + 17.0, "cp1")], 1000.0));
    assert_eq!(verdict, Verdict::Fail);
    assert!(detail.contains("cp1 wrote (create pods/binding default/web-1)"), "{detail}");
    assert!(
        detail.contains("without holding the Lease: cp2 had taken over") && detail.contains(" s earlier"),
        "{detail}"
    );
    // This holds even if the new holder has not written yet.
    assert_eq!(of(led(&[(5.0, "cp1"), (THAWED + 17.0, "cp1")], 1000.0)).0, Verdict::Fail);
    // An instance that has regained the Lease may write again.
    assert_eq!(of(led(&[(5.0, "cp1"), (27.0, "cp2"), (50.0, "cp1")], 45.0)).1, Verdict::Pass);
    // The same rule applies before the fault.
    assert_eq!(of(led(&[(5.0, "cp3"), (27.0, "cp2")], 1000.0)).0, Verdict::Fail);
    // Around the take-over the clocks may differ by a little.
    assert_eq!(of(led(&[(FAULT + 15.3, "cp1"), (FAULT + 14.8, "cp2")], 1000.0)).1, Verdict::Pass);
}

/// Leader election in client-go has no fencing, so a resumed leader may write until its renew deadline.
/// recoup reports these writes. See the package documentation in
/// <https://github.com/kubernetes/client-go/blob/v0.36.3/tools/leaderelection/leaderelection.go>.
#[test]
fn a_thawed_holder_may_write_until_its_renew_deadline() {
    let with = |t: f64, grace: Option<u64>| {
        let mut scenario = led(&[(5.0, "cp1"), (27.0, "cp2"), (t, "cp1")], 1000.0);
        if let Event::Acted { grace: given, .. } = &mut scenario.more[0].event {
            given.extend(grace.map(|grace| ("kube-scheduler".to_owned(), Span::seconds(grace))));
        }
        invariant(&scenario.judged(), "leadership kube-scheduler").clone()
    };
    let allowed = with(THAWED + 6.0, None);
    assert_eq!(allowed.verdict, Verdict::Pass, "{}", allowed.detail);
    let checked = "the frozen leader wrote 1 times in the first 6 s after it resumed, which client-go allows for up to 14.4 s";
    assert!(allowed.detail.contains(checked), "{}", allowed.detail);
    assert_eq!(with(THAWED + 17.0, None).verdict, Verdict::Fail);
    assert_eq!(with(THAWED + 6.0, Some(3)).verdict, Verdict::Fail, "by the cluster's own settings");
    assert_eq!(with(THAWED - 5.0, None).verdict, Verdict::Fail, "the leader was still frozen");
}

/// Two components write alternately while the Lease is unreadable. The last known holder no longer counts once another
/// has written.
#[test]
fn alternating_writers_fail() {
    let acts = [(FAULT + 14.0, "cp1"), (FAULT + 16.5, "cp2"), (FAULT + 18.0, "cp1")];
    let scenario = led(&acts, 1000.0);
    let gap = at(FAULT + 15.0)..at(FAULT + 19.0);
    let records = scenario.records_without("lease/kube-scheduler", |sample| gap.contains(&sample.sent));
    let result = scenario.judge(records);
    let checked = invariant(&result, "leadership kube-scheduler");
    assert_eq!(checked.verdict, Verdict::Fail, "{}", checked.detail);
}

#[test]
fn writers_are_not_checked_without_audit_data() {
    let judged = scenario().judged();
    assert_eq!(invariant(&judged, "leadership").verdict, Verdict::Skipped);
    let failure = Some(Failure::new(FailureClass::Rejected, "no audit log"));
    let judged =
        scenario().and(61.0, Event::Acted { acts: Vec::new(), grace: BTreeMap::new(), failure }).judged();
    assert_eq!(judged.verdict, Verdict::Pass);
    assert!(invariant(&judged, "leadership").detail.contains("no audit log"));
    let quiet = led(&[], 1000.0).judged();
    assert_eq!(invariant(&quiet, "leadership kube-scheduler").verdict, Verdict::Skipped);
}

/// The request was sent while its sender held the Lease, and then waited in a frozen API server.
#[test]
fn a_write_queued_in_a_frozen_api_server_is_not_a_violation() {
    let step = "signal: {process: kube-apiserver, on: controlPlane, signal: STOP, for: 30s}";
    let late = |t: f64| {
        let plan = Scenario::new(step, ONE_ASSERTION, "cp1").plan;
        let scenario = Scenario { plan, ..led(&[(5.0, "cp1"), (27.0, "cp2"), (t, "cp1")], 1000.0) };
        invariant(&scenario.judged(), "leadership kube-scheduler").clone()
    };
    let waited = late(FAULT + 31.0);
    assert_eq!(waited.verdict, Verdict::Pass, "{}", waited.detail);
    assert!(
        waited.detail.contains("1 more write had been queued in a frozen API server"),
        "{}",
        waited.detail
    );
    assert_eq!(late(THAWED + 12.0).verdict, Verdict::Fail);
}

#[test]
fn only_the_writes_during_a_step_that_declares_it_may_be_lost() {
    let verdict = |effects: &str, lost: u64| {
        let step = format!("operation: {{name: restore, for: 30s, effects: [{effects}]}}");
        let scenario = Scenario { undo: Some(THAWED), ..Scenario::new(&step, ONE_ASSERTION, "cp1") };
        invariant(&scenario.read_back(|_, number| number == lost).judged(), "acknowledged writes").verdict
    };
    assert_eq!([verdict("", 150), verdict("writesLost", 150)], [Verdict::Fail, Verdict::Pass]);
    assert_eq!([verdict("writesLost", 50), verdict("writesLost", 550)], [Verdict::Fail; 2]);
}
