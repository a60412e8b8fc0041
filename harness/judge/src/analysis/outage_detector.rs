//! Detects ongoing outages of a stream in constant memory, for progress messages, metrics and guards.
//! Verdicts use the exact durations and bounds from [`outage`](super::outage).

use std::time::Duration;

use recoup_model::{cluster::observation::FailureClass, record::event::Sample, time::Offset};

/// The data that is known about an outage while it is ongoing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenOutage {
    /// When the first failed attempt was sent.
    pub from: Offset,
    /// When the first response after the last failure arrived.
    pub back: Option<Offset>,
    /// The number of failed attempts.
    pub failed: usize,
}

/// A change in the availability of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edge {
    /// The sample is the first failure of an outage.
    Began,
    /// This outage is over.
    Ended(OpenOutage),
}

/// Follows the samples of one stream, in the order in which they are recorded.
#[derive(Clone, Debug, Default)]
pub struct OutageDetector {
    calm: Duration,
    last_responded: Option<Offset>,
    open: Option<OpenOutage>,
}

impl OutageDetector {
    /// Creates a detector that closes an outage once the stream has succeeded for `calm`. The default
    /// detector closes it at the first response.
    pub fn new(calm: Duration) -> OutageDetector {
        OutageDetector { calm, ..OutageDetector::default() }
    }

    /// The ongoing outage, if any.
    pub fn open(&self) -> Option<OpenOutage> {
        self.open
    }

    /// When the latest successful attempt was sent.
    pub fn last_responded(&self) -> Option<Offset> {
        self.last_responded
    }

    /// Adds a sample. Ignores samples that recoup could not measure.
    pub fn push(&mut self, sample: &Sample) -> Option<Edge> {
        // A later attempt may have succeeded while this attempt hung.
        let is_overtaken = Some(sample.sent) < self.last_responded;
        match (&sample.failure, &mut self.open) {
            (Some(failure), _) if failure.class == FailureClass::Observer => None,
            (Some(_), None) if is_overtaken => None,
            (Some(_), None) => {
                self.open = Some(OpenOutage { from: sample.sent, back: None, failed: 1 });
                Some(Edge::Began)
            }
            (Some(_), Some(open)) => {
                open.failed += 1;
                open.back = open.back.filter(|_| is_overtaken);
                None
            }
            (None, open) => {
                self.last_responded = self.last_responded.max(Some(sample.sent));
                open.take_if(|open| sample.done.since(*open.back.get_or_insert(sample.done)) >= self.calm)
                    .map(Edge::Ended)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use recoup_model::cluster::observation::Failure;

    #[test]
    fn a_brief_recovery_ends_no_outage_and_an_overtaken_or_lost_attempt_begins_none() {
        let mut detector = OutageDetector::new(Duration::from_micros(20));
        let bad = Some(FailureClass::Timeout);
        let lost = Some(FailureClass::Observer);
        let samples =
            [(10, bad), (20, None), (30, bad), (40, None), (35, bad), (60, None), (55, bad), (70, lost)];
        let edges = samples.into_iter().filter_map(|(at, class)| {
            let at = Offset(at);
            let failure = class.map(|class| Failure::new(class, "no"));
            detector.push(&Sample { stream: 0, due: at, sent: at, done: at, observed: None, failure })
        });
        let outage = OpenOutage { from: Offset(10), back: Some(Offset(40)), failed: 3 };
        assert_eq!(edges.collect::<Vec<_>>(), [Edge::Began, Edge::Ended(outage)]);
    }
}
