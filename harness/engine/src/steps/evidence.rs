//! Gathers the evidence that a fault has taken effect.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_clusters::ClusterError;
use recoup_model::{
    action::{ActionReport, NodeAction},
    actions::{Action, ActionOutput},
    faults::{Compare, Evaluation, EvidenceCheck, Reading},
    record::event::Event,
};
use tokio::time::{Instant, sleep};

use crate::{context::StepContext, perform::perform, sync::lock, undo::undo_log::SETUP};

/// The time between the first two readings. It doubles up to [`LONGEST_PERIOD`], because each reading starts
/// a process on the node, and many readings would disturb the measurement.
const FIRST_PERIOD: Duration = Duration::from_millis(150);
/// See [`FIRST_PERIOD`].
const LONGEST_PERIOD: Duration = Duration::from_secs(1);

/// A check that a fault took effect, and the earlier reading that the check compares with, if any.
#[derive(Clone)]
pub(super) struct PreparedCheck {
    pub sign: EvidenceCheck,
    earlier: Arc<Mutex<Option<Reading>>>,
}

impl PreparedCheck {
    pub fn new(sign: EvidenceCheck) -> PreparedCheck {
        PreparedCheck { sign, earlier: Arc::default() }
    }

    pub fn compare_with(&self, reading: Reading) {
        *lock(&self.earlier) = Some(reading);
    }
}

impl StepContext {
    /// Prepares an evidence check: takes a reading before the injection if the check compares with one.
    pub(super) async fn expect(&self, sign: &EvidenceCheck) -> Result<PreparedCheck, ClusterError> {
        let expected = PreparedCheck::new(sign.clone());
        if sign.compare == Compare::Before {
            expected.compare_with(self.read(sign, Duration::ZERO).await?);
        }
        Ok(expected)
    }

    /// Takes one reading. If the check is about a process starting or exiting, the node waits up to `within`
    /// for that.
    pub(super) async fn read(&self, sign: &EvidenceCheck, within: Duration) -> Result<Reading, ClusterError> {
        let EvidenceCheck { node, read, .. } = sign;
        let ActionOutput { report, api } = match read {
            Action::Node(NodeAction::AwaitProcess(wait)) => self
                .context
                .await_process(node, wait.process, wait.change.clone(), within)
                .await?
                .report
                .into(),
            read => perform(&self.context.cluster, node, read).await?,
        };
        Ok(Reading { at: self.context.recorder.clock().now(), report, api })
    }

    /// Takes readings until the check succeeds or times out, and records the outcome. Returns true if the
    /// check succeeded. `how` is the mechanism that injected the fault, if there are several.
    pub(super) async fn gather(
        &self,
        expected: &PreparedCheck,
        within: Duration,
        how: Option<&str>,
    ) -> Result<bool, ClusterError> {
        let sign = &expected.sign;
        let deadline = Instant::now() + within;
        let mut period = FIRST_PERIOD;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let reading = match self.read(sign, left).await {
                // Keep polling: the fault itself may have stopped the API, and a restarting component does
                // not respond.
                Err(error) if self.step == SETUP || matches!(sign.read, Action::Api(_)) => {
                    Err(error.to_string())
                }
                reading => Ok(reading?),
            };
            let earlier = lock(&expected.earlier).clone();
            let shown: Evaluation = match &reading {
                Ok(now) => (sign.shows)(earlier.as_ref(), now),
                Err(error) => Evaluation::Unmet(error.clone()),
            };
            let is_met: bool = shown.is_met();
            let is_final = reading
                .as_ref()
                .is_ok_and(|now| now.report.condition.as_ref().is_some_and(|found| found.is_final));
            if is_met || is_final || Instant::now() >= deadline {
                let (Evaluation::Met(details) | Evaluation::Unmet(details)) = shown;
                let by = how.map(|how| format!("by {how}")).unwrap_or_default();
                let read = reading.map(|reading| describe(&sign.read, &reading.report)).unwrap_or_default();
                let mut seen = vec![details, read, by];
                seen.retain(|part| !part.is_empty());
                return self.conclude(sign, is_met, seen.join("; "), within).map(|()| is_met);
            }
            if let Some(reading) =
                reading.ok().filter(|_| sign.compare == Compare::Since && earlier.is_none())
            {
                expected.compare_with(reading);
            }
            sleep(period).await;
            period = (period * 2).min(LONGEST_PERIOD);
        }
    }

    /// Records the outcome of a check. During the setup, which is not judged, a failed check is an error
    /// instead.
    fn conclude(
        &self,
        sign: &EvidenceCheck,
        shown: bool,
        seen: String,
        waited: Duration,
    ) -> Result<(), ClusterError> {
        if self.step != SETUP {
            self.record_evidence(&sign.node, &sign.check, shown, seen);
            if sign.is_outcome && !shown {
                self.context
                    .recorder
                    .record(Event::OutcomeMissed { step: self.step, check: sign.check.clone() });
            }
        } else if !shown {
            let last = if seen.is_empty() { "the condition was not met".to_owned() } else { seen };
            return Err(ClusterError::TimedOut {
                waited,
                what: format!("the condition \"{}\"", sign.check),
                last,
            });
        }
        Ok(())
    }

    pub(super) fn record_evidence(&self, node: &str, check: &str, effective: bool, seen: String) {
        let step = self.step;
        let node = node.to_owned();
        let check = check.to_owned();
        self.context.recorder.record(Event::Evidence { step, node, check, effective, seen });
    }
}

fn describe(read: &Action, report: &ActionReport) -> String {
    let Action::Node(read) = read else { return String::new() };
    let processes = report.processes.iter();
    let mut parts: Vec<String> = processes
        .map(|p| format!("process {} (started at tick {}, state {})", p.id.pid, p.id.started, p.state))
        .collect();
    if let (Some(shortest), Some(longest)) = (report.round_trips.first(), report.round_trips.last()) {
        parts.push(format!("{} handshakes that took {shortest} to {longest}", report.round_trips.len()));
    }
    if let Some(slowed) = &report.slowed {
        parts.push(format!(
            "{} packets delayed and {} lost, median delay at most {}, 99th percentile {}",
            slowed.packets, slowed.lost, slowed.p50, slowed.p99
        ));
        if slowed.overflowed > 0 {
            parts.push(format!("{} packets not delayed, because the queue was full", slowed.overflowed));
        }
    }
    parts.extend(report.condition.as_ref().map(|found| found.seen.clone()));
    parts.extend(report.limited.as_ref().map(ToString::to_string));
    parts.extend(report.space.as_ref().map(ToString::to_string));
    parts.extend(
        report
            .expired
            .map(|expired| format!("the certificate has {}expired", if expired { "" } else { "not " })),
    );
    parts.extend(report.paused.then(|| "node paused".to_owned()));
    parts.extend(report.stopped.then(|| "node powered off".to_owned()));
    let counts_packets = report.packets > 0 || matches!(read, NodeAction::DropCount { .. });
    parts.extend(counts_packets.then(|| format!("{} packets dropped", report.packets)));
    if parts.is_empty() && matches!(read, NodeAction::Inspect { .. } | NodeAction::AwaitProcess(_)) {
        parts.push("no such process".into());
    }
    parts.join(", ")
}
