//! A correct watcher always passes, and one that drops or doubles a revision fails.

use std::sync::LazyLock;

use proptest::{prelude::*, sample::Index};
use recoup_judge::judge;
use recoup_model::{
    cluster::observation::Observed,
    record::event::{Event, Record, WatchEvent},
    result::Verdict,
};

use super::common::{FAULT, Scenario, cluster, record};

/// An event between two writes.
#[derive(Clone, Copy, Debug)]
enum WatchAction {
    Nothing,
    /// The watch closes, and reopens before the next write.
    Closes,
    /// The watch closes, and reopens after this many writes.
    Lags(usize),
    /// The watch closes, and after this many writes its next revision has been compacted.
    Expires(usize),
    /// The events received so far are recorded.
    Flushes,
    Bookmark,
}

fn watch_actions() -> impl Strategy<Value = WatchAction> {
    prop_oneof![
        4 => Just(WatchAction::Nothing),
        1 => Just(WatchAction::Closes),
        1 => (1..8_usize).prop_map(WatchAction::Lags),
        1 => (0..8_usize).prop_map(WatchAction::Expires),
        2 => Just(WatchAction::Flushes),
        1 => Just(WatchAction::Bookmark),
    ]
}

const WRITES: usize = 80;

static SCENARIO: LazyLock<(Vec<Record>, recoup_model::plan::ResolvedPlan)> = LazyLock::new(|| {
    let lines = "  assertions:\n    - gap: {of: workload/pod/*, max: 5s}\n  probes: {workload: {period: 1s}}";
    let step = "signal: {process: kube-scheduler, on: controlPlane, signal: KILL}";
    let mut scenario = Scenario::new(step, lines, "cp1").responding("api/write/lb", |_, n, _| {
        // Other clients write too: the probe's writes are every third revision.
        let revision = (n < WRITES as u64).then_some(100 + 3 * n);
        Ok(Observed::Acknowledged { number: n, revision })
    });
    scenario.ends = FAULT + 10.0;
    (scenario.records(), scenario.plan)
});

/// Returns a correct watcher's events, the revisions it received by watching, and those of them that a list would also
/// have returned.
fn follow(course: &[WatchAction]) -> (Vec<WatchEvent>, Vec<u64>, Vec<u64>) {
    let mut news = vec![WatchEvent::Listed { revision: 99 }, WatchEvent::Opened { after: 99 }];
    let (mut pending, mut unseen, mut announced): (Vec<u64>, Vec<u64>, Vec<u64>) = Default::default();
    let mut known = 99;
    let mut away = None;
    let mut expired = false;
    let mut covered = Vec::new();
    let flush = |pending: &mut Vec<u64>, news: &mut Vec<WatchEvent>| {
        if !pending.is_empty() {
            news.push(WatchEvent::Changed { revisions: std::mem::take(pending) });
        }
    };
    for n in 0..WRITES {
        let revision = 100 + 3 * n as u64;
        match away {
            Some(0) => {
                if expired {
                    news.extend([WatchEvent::Expired, WatchEvent::Closed { failure: None }]);
                    known = unseen.last().copied().unwrap_or(known) + 1;
                    news.push(WatchEvent::Listed { revision: known });
                    unseen.clear();
                }
                news.push(WatchEvent::Opened { after: known });
                announced.extend(&unseen);
                pending.append(&mut unseen);
                known = pending.last().copied().unwrap_or(known);
                away = None;
            }
            Some(left) => away = Some(left - 1),
            None => {}
        }
        if away.is_some() {
            unseen.push(revision);
            continue;
        }
        pending.push(revision);
        announced.push(revision);
        known = revision;
        let (leaves, gone) = match course.get(n).copied().unwrap_or(WatchAction::Nothing) {
            WatchAction::Nothing => continue,
            WatchAction::Flushes => {
                flush(&mut pending, &mut news);
                continue;
            }
            WatchAction::Bookmark => {
                flush(&mut pending, &mut news);
                known = revision + 1;
                news.push(WatchEvent::Bookmark { revision: known });
                continue;
            }
            WatchAction::Closes => (0, false),
            WatchAction::Lags(writes) => (writes, false),
            WatchAction::Expires(writes) => (writes, true),
        };
        flush(&mut pending, &mut news);
        news.push(WatchEvent::Closed { failure: None });
        away = Some(leaves);
        expired = gone;
        if gone {
            covered.push(revision);
        }
    }
    flush(&mut pending, &mut news);
    (news, announced, covered)
}

fn judged(news: Vec<WatchEvent>) -> (Verdict, String) {
    let (records, plan) = &*SCENARIO;
    let mut records = records.clone();
    for (n, news) in (0_u32..).zip(news) {
        records.push(record(1.0 + f64::from(n) / 1000.0, Event::Watched { through: "api/lb".into(), news }));
    }
    records.sort_by_key(|record| record.at);
    let result = judge(plan, &cluster(), &records);
    let invariant = result
        .invariants
        .into_iter()
        .find(|invariant| invariant.name == "watch api/lb")
        .expect("an invariant");
    (invariant.verdict, invariant.detail)
}

fn change(news: &mut [WatchEvent], revision: u64, with: impl Fn(&mut Vec<u64>, usize)) {
    for one in news {
        if let WatchEvent::Changed { revisions } = one
            && let Some(n) = revisions.iter().position(|other| *other == revision)
        {
            return with(revisions, n);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn a_correct_watcher_passes_and_a_wrong_one_fails(
        course in prop::collection::vec(watch_actions(), WRITES),
        which in any::<Index>(),
        dropped in any::<bool>(),
    ) {
        let (mut news, announced, covered) = follow(&course);
        let last = announced[announced.len() - 1];
        let (verdict, detail) = judged(news.clone());
        // A watcher disconnected at the end missed the last writes, so it cannot be verified.
        let complete = last == 100 + 3 * (WRITES as u64 - 1);
        prop_assert_eq!(verdict, if complete { Verdict::Pass } else { Verdict::Inconclusive }, "{}: {:?}", detail, news);

        let revision = announced[which.index(announced.len())];
        // A dropped revision is undetectable if it is the last (it may be late) or a later list returns it.
        if dropped && revision != last && !covered.contains(&revision) {
            change(&mut news, revision, |revisions, n| {
                revisions.remove(n);
            });
            // If the watch reopens right after the dropped revision, it resumes from before it.
            let (verdict, detail) = judged(news.clone());
            prop_assert!(matches!(verdict, Verdict::Fail | Verdict::Inconclusive), "{}: {:?}", detail, news);
            prop_assert!(detail.contains(&revision.to_string()), "{}", detail);
        } else {
            change(&mut news, revision, |revisions, n| revisions.insert(n, revision));
            let (verdict, detail) = judged(news.clone());
            prop_assert_eq!(verdict, Verdict::Fail, "{}: {:?}", detail, news);
            let expected = format!("delivered twice: revision {revision}");
            prop_assert!(detail.contains(&expected), "{}", detail);
        }
    }
}
