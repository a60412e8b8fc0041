//! The measured outages always bound the true ones.

use proptest::prelude::*;
use recoup_judge::analysis::{
    observer_stall::Stalls,
    outage::{outages, outages_beyond, resolution},
    timeline::Series,
};
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observation, Observed},
    probes::{Rate, Stream},
    record::event::Sample,
    time::{Offset, Span},
};

const PERIOD: u64 = 100_000;
const TIMEOUT: u64 = 1_000_000;

/// A true outage, in microseconds: requests fail at once, or hang until it is over.
#[derive(Clone, Copy, Debug)]
struct TrueOutage {
    from: u64,
    to: u64,
    hangs: bool,
}

/// One attempt on a service with these outages.
fn attempt(sent: u64, latency: u64, truths: &[TrueOutage]) -> (u64, Option<FailureClass>) {
    match truths.iter().find(|truth| truth.to > sent) {
        Some(t) if t.from <= sent && !t.hangs => (sent + 2_000, Some(FailureClass::Refused)),
        Some(t) if t.from <= sent && t.to + latency <= sent + TIMEOUT => (t.to + latency, None),
        Some(t) if t.from <= sent => (sent + TIMEOUT, Some(FailureClass::Timeout)),
        // The request was in flight when the service went down.
        Some(t) if t.from < sent + latency => (t.from + 1_000, Some(FailureClass::Reset)),
        _ => (sent + latency, None),
    }
}

fn series(samples: Vec<Sample>, slow: Option<Span>) -> Series {
    let rate = Rate { period: Span::millis(100), timeout: Span::seconds(1), slow };
    let mut series = Series::new(Stream::new(Observation::Nodes, rate));
    let mut stalls = Stalls::default();
    samples.iter().for_each(|sample| series.push(sample, &mut stalls));
    series
}

fn sample(sent: u64, done: u64, failure: Option<FailureClass>) -> Sample {
    Sample {
        stream: 0,
        due: Offset(sent),
        sent: Offset(sent),
        done: Offset(done),
        observed: failure.is_none().then_some(Observed::Answered),
        failure: failure.map(|class| Failure::new(class, "")),
    }
}

fn truths() -> impl Strategy<Value = Vec<TrueOutage>> {
    proptest::collection::vec((300_000_u64..3_000_000, 20_000_u64..4_000_000, any::<bool>()), 0..5).prop_map(
        |gaps| {
            let mut at = 1_000_000;
            let mut truths = Vec::new();
            for (up, down, hangs) in gaps {
                let from = at + up;
                truths.push(TrueOutage { from, to: from + down, hangs });
                at = from + down;
            }
            truths
        },
    )
}

proptest! {
    #[test]
    fn measured_outages_bound_the_true_ones(
        truths in truths(),
        noise in proptest::collection::vec((0_u64..20_000, 1_000_u64..20_000), 320),
    ) {
        let mut samples: Vec<Sample> = (0_u64..).zip(&noise).map(|(n, (late, latency))| {
            let sent = n * PERIOD + late;
            let (done, failure) = attempt(sent, *latency, &truths);
            sample(sent, done, failure)
        }).collect();
        // Samples are recorded in order of completion, not in the order in which they were sent.
        samples.sort_by_key(|sample| sample.done);
        let series = series(samples, None);
        let measured = outages(&series.attempts);
        for outage in &measured {
            // The estimates lie within the bounds.
            prop_assert!((outage.start_low..=outage.start_high).contains(&outage.start()), "{outage:?}");
            prop_assert!(outage.end().is_none_or(|end| end >= outage.end_low && outage.to >= Some(end)), "{outage:?}");
            let starts = truths.iter().any(|t| (outage.start_low.0..=outage.start_high.0).contains(&t.from));
            prop_assert!(starts, "no outage began within {outage:?} of {truths:?}");
            if let Some(to) = outage.to {
                let ends = truths.iter().any(|t| (outage.end_low.0..=to.0).contains(&t.to));
                prop_assert!(ends, "no outage ended within {outage:?} of {truths:?}");
            }
        }
        for truth in &truths {
            // The next attempt detects an immediate failure; a hanging attempt must first reach its deadline.
            let seen = if truth.hangs { TIMEOUT + 2 * PERIOD } else { 2 * PERIOD };
            if truth.to - truth.from > seen && truth.to < 29_000_000 {
                let met = measured.iter().any(|o| o.from.0 < truth.to && o.to.is_none_or(|to| to.0 > truth.from));
                prop_assert!(met, "{truth:?} was not seen: {measured:?}");
            }
        }
        // An undetected outage is no longer than the resolution.
        if measured.is_empty() {
            let finest = resolution(&series.attempts, Offset(0), Offset(31_000_000));
            for truth in truths.iter().filter(|truth| truth.to < 31_000_000) {
                let length = truth.to - truth.from;
                prop_assert!(u128::from(length) <= finest.as_micros(), "{truth:?} is longer than {finest:?}");
            }
        }
    }
}

#[test]
fn attempts_lost_by_the_observer_are_not_an_outage() {
    let lost = series(
        vec![sample(0, 5, None), sample(100, 200, Some(FailureClass::Observer)), sample(200, 205, None)],
        None,
    );
    assert_eq!(outages(&lost.attempts), []);
}

#[test]
fn an_outage_while_the_last_attempts_were_lost_could_have_remained_unseen() {
    let attempt = |n: u64| sample(n * PERIOD, n * PERIOD + 5_000, (n > 9).then_some(FailureClass::Observer));
    let series = series((0..15).map(attempt).collect(), None);
    let finest = resolution(&series.attempts, Offset(0), Offset(15 * PERIOD));
    assert_eq!(finest.as_micros(), u128::from(5 * PERIOD + 5_000));
}

#[test]
fn an_outage_that_only_delayed_the_next_attempt_may_have_begun_with_the_fault() {
    let fault = Offset(100_000);
    let end = Offset(5_000_000);
    let delayed = || vec![sample(1_000_000, 4_700_000, None), sample(4_700_000, 4_705_000, None)];
    let unseen = |samples| resolution(&series(samples, None).attempts, fault, end).as_millis();
    assert_eq!(unseen([vec![sample(0, 5_000, None)], delayed()].concat()), 4_600);
    // Nothing is claimed about the time before a stream starts.
    assert_eq!(unseen(delayed()), 3_705);
}

#[test]
fn a_slow_response_is_an_outage_from_request_to_response() {
    let slow = series(
        vec![sample(0, 5, None), sample(100_000, 900_000, None), sample(1_000_000, 1_000_005, None)],
        Some(Span::millis(500)),
    );
    let found = outages(&slow.attempts);
    let [outage] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!((outage.from, outage.to), (Offset(100_000), Some(Offset(900_000))));
    assert_eq!(outage.reasons, [("slow".to_owned(), 1)]);
}

#[test]
fn an_ongoing_outage_has_no_end() {
    let down = series(vec![sample(0, 5, None), sample(100, 110, Some(FailureClass::Refused))], None);
    let found = outages(&down.attempts);
    assert_eq!(found.iter().map(|o| o.to).collect::<Vec<_>>(), [None]);
}

#[test]
fn a_sample_without_a_response_repeats_the_previous_response() {
    let mut news = sample(0, 5, None);
    news.observed = Some(Observed::Served { pod: "a".into() });
    let mut same = sample(100, 105, None);
    same.observed = None;
    let series = series(vec![news, sample(50, 55, Some(FailureClass::Reset)), same], None);
    assert_eq!(series.attempts[2].response(), Some(&Observed::Served { pod: "a".into() }));
}

/// Attempts every 10 ms for 300 ms. They normally take 1 ms, and count as slow after 10 ms.
fn probed(mut response: impl FnMut(u64) -> (u64, Option<FailureClass>)) -> Series {
    let samples = (0..30).map(|n| {
        let sent = n * 10_000;
        let (done, failure) = response(sent);
        sample(sent, done, failure)
    });
    series(samples.collect(), Some(Span::millis(10)))
}

/// The estimated start and end of the only outage, and their bounds.
fn only(series: &Series) -> (u64, u64, [u64; 4]) {
    let found = outages(&series.attempts);
    let [o] = found.as_slice() else { panic!("{found:?}") };
    let end = o.end().unwrap_or_default();
    let to = o.to.unwrap_or_default();
    (o.start().0, end.0, [o.start_low.0, o.start_high.0, o.end_low.0, to.0])
}

#[test]
fn a_hang_shorter_than_the_deadline_ends_with_the_delayed_responses() {
    // Requests sent from 104 to 143 ms complete at 143 ms, the last one in time.
    let hang =
        probed(
            |sent| if (104_000..143_000).contains(&sent) { (144_000, None) } else { (sent + 1_000, None) },
        );
    // The start is estimated midway between 101 and 111 ms; the request sent at 110 became slow at 120.
    assert_eq!(only(&hang), (106_000, 143_000, [100_000, 120_000, 130_000, 144_000]));
}

/// A resumed API server can take 20 ms to respond to its queued requests, out of order. That must not move
/// the estimated end of the outage half a period earlier.
#[test]
fn out_of_order_responses_after_a_thaw_belong_to_the_same_outage() {
    let thawed = probed(|sent| {
        let at = match sent {
            110_000 => 147_000,
            120_000 => 144_000,
            130_000 => 146_500,
            140_000 => 145_000,
            _ => sent + 1_000,
        };
        (at, None)
    });
    assert_eq!(only(&thawed).1, 143_000);
}

#[test]
fn immediate_failures_are_estimated_to_begin_and_end_midway_between_attempts() {
    let refused = |sent| (sent + 200, Some(FailureClass::Refused));
    let down =
        probed(|sent| if (104_000..143_000).contains(&sent) { refused(sent) } else { (sent + 1_000, None) });
    let (start, end, _) = only(&down);
    // Success at 101 ms, first failure at 110.2, last failure at 140.2, success again at 150.
    assert_eq!((start, end), (105_600, 145_100));
}

#[test]
fn a_late_response_that_others_overtook_does_not_end_an_outage() {
    // Requests sent from 104 to 143 ms complete 30 ms late, so the one sent at 150 overtakes the one sent at
    // 140.
    let late = probed(|sent| (sent + if (104_000..143_000).contains(&sent) { 30_000 } else { 1_000 }, None));
    let (start, end, bounds) = only(&late);
    assert_eq!((start, end), (106_000, 146_000));
    // The first delayed request became slow at 120 ms.
    assert_eq!(bounds, [100_000, 120_000, 140_000, 151_000]);
}

#[test]
fn the_first_attempt_on_a_new_connection_does_not_make_an_outage_longer() {
    let refused = |sent| (sent + 200, Some(FailureClass::Refused));
    let down = probed(|sent| match sent {
        100_000..=140_000 => refused(sent),
        150_000 => (sent + 8_000, None),
        _ => (sent + 1_000, None),
    });
    assert_eq!(only(&down).1, 145_100);
}

#[test]
fn a_response_over_budget_is_an_outage_even_if_it_is_not_slow() {
    let held = series(
        vec![sample(0, 5, None), sample(100_000, 800_000, None), sample(200_000, 800_100, None)],
        None,
    );
    assert_eq!(outages(&held.attempts), []);
    assert_eq!(outages_beyond(&held.attempts, std::time::Duration::from_millis(900)), []);
    let found = outages_beyond(&held.attempts, std::time::Duration::from_millis(500));
    assert_eq!(
        found.iter().map(|o| (o.from, o.to)).collect::<Vec<_>>(),
        [(Offset(100_000), Some(Offset(800_100)))]
    );
}
