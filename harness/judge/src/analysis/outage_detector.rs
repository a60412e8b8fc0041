//! Whether a stream is out right now, in constant memory: for progress, metrics and guards. The lengths and bounds that
//! verdicts need come from [`outage`](super::outage).

use std::time::Duration;

use recoup_model::{cluster::observation::FailureClass, record::event::Sample, time::Offset};

/// An outage as far as it is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenOutage {
    /// When the first failed attempt was sent.
    pub from: Offset,
    /// When the first answer after the last failure arrived.
    pub back: Option<Offset>,
    /// The number of failed attempts.
    pub failed: usize,
}

/// What a sample has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edge {
    /// An outage began with it.
    Began,
    /// This outage is over.
    Ended(OpenOutage),
}

/// Follows the samples of one stream, in the order in which they are recorded.
#[derive(Clone, Debug, Default)]
pub struct OutageDetector {
    calm: Duration,
    last_answered: Option<Offset>,
    open: Option<OpenOutage>,
}

impl OutageDetector {
    /// An outage ends when the stream has answered for `calm`; by default, with the first answer.
    pub fn new(calm: Duration) -> OutageDetector {
        OutageDetector { calm, ..OutageDetector::default() }
    }

    /// The outage that has not ended.
    pub fn open(&self) -> Option<OpenOutage> {
        self.open
    }

    /// When the latest attempt that has an answer was sent.
    pub fn last_answered(&self) -> Option<Offset> {
        self.last_answered
    }

    /// Adds a sample. One that recoup itself lost changes nothing.
    pub fn push(&mut self, sample: &Sample) -> Option<Edge> {
        // A later attempt may have been answered while this one hung.
        let is_overtaken = Some(sample.sent) < self.last_answered;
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
                self.last_answered = self.last_answered.max(Some(sample.sent));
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
