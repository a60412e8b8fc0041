//! Diagnostics for an outage that was missed or measured incorrectly.

use std::time::Duration;

use recoup_judge::analysis::attempt::{Attempt, AttemptStatus};
use recoup_model::{result::Outage, time::Offset};

use super::{heartbeat::Stall, target::TrueOutage};

/// How much context to show before and after an outage, in periods.
const AROUND: u32 = 3;

/// Lists the true and the measured outage, and nearby attempts and stalls. Times are in milliseconds since the start of
/// the true outage.
pub fn explain(
    truth: &TrueOutage,
    outage: Option<&Outage>,
    attempts: &[Attempt],
    stalls: &[Stall],
    period: Duration,
) -> String {
    let zero = truth.start.0;
    let ms = |at: Offset| {
        #[expect(clippy::cast_precision_loss, reason = "microseconds of a bench fit 52 bits")]
        let apart = at.0 as f64 - zero.0 as f64;
        format!("{:+.1}", apart / 1e3)
    };
    let pair = |(from, to): (Offset, Offset)| format!("{} to {}", ms(from), ms(to));
    let mut lines = vec![format!("true: began {}, ended {}", pair(truth.start), pair(truth.end))];
    let mut from = truth.start.0;
    let mut to = truth.end.1;
    if let Some(outage) = outage {
        let end = outage.to.map_or("never".into(), |to| pair((outage.end_low, to)));
        lines.push(format!("measured: began {}, ended {end}", pair((outage.start_low, outage.start_high))));
        from = from.min(outage.start_low);
        to = to.max(outage.to.unwrap_or(to));
    } else {
        lines.push("measured: nothing".into());
    }
    let from = from.minus(period * AROUND);
    let to = to.plus(period * AROUND);
    let near = attempts.iter().filter(|attempt| attempt.done >= from && attempt.sent <= to);
    lines.extend(near.map(|attempt| {
        let what = match &attempt.outcome {
            AttemptStatus::Good(_) => "good".into(),
            AttemptStatus::Slow(_) => "slow".into(),
            AttemptStatus::Bad(class) => class.to_string(),
            AttemptStatus::Lost => "lost".into(),
        };
        format!("  due {} sent {} done {} {what}", ms(attempt.due), ms(attempt.sent), ms(attempt.done))
    }));
    let near = stalls.iter().filter(|stall| stall.to >= from && stall.from <= to);
    lines.extend(near.map(|stall| format!("  stall {}", pair((stall.from, stall.to)))));
    lines.join("\n")
}
