use std::{sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Compare, Effect, Evaluation, EvidenceCheck, Fault, Injection, InjectionError, Reading, Site, Target, all,
};
use crate::{
    action::{Capability, NodeAction, Process},
    impairment::Limit,
    time::Span,
};

/// Time limit for the component to be throttled: even an idle one wakes up many times per second.
const THROTTLE_TIMEOUT: Duration = Duration::from_secs(15);

/// The shortest interval for measuring a rate. The kernel grants I/O in slices of 100 ms, and a reading takes
/// up to 0.5 s.
const RATE_OVER: Duration = Duration::from_secs(3);

/// A rate of at least this share of the limit is attributed to the limit.
const SATURATED: f64 = 0.75;

/// A rate above this multiple of the limit shows that the limit has no effect. The margin is needed because
/// the kernel also counts queued I/O.
const EXCEEDED: f64 = 2.0;

/// The smallest CPU limit in millicores: the kernel's minimum quota of 1 ms per period. The default period is
/// 100 ms; see <https://kernel.org/doc/Documentation/scheduler/sched-bwc.txt>.
const LEAST_CPU: u64 = 10;

/// `limit:` limits a component's CPU, disk I/O or memory through its cgroup. The limits also apply after a
/// container restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LimitFault {
    /// The component, for example `etcd`.
    pub process: Process,
    /// The target node, for example `controlPlane`.
    pub on: Target,
    /// The limits, for example `{cpu: 50m}`. Set at least one of `cpu`, `readIops`, `writeIops`, `readBytes`,
    /// `writeBytes` and `memory`.
    pub to: Limit,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl LimitFault {
    /// Whether the fault throttles CPU or I/O. A memory limit has no effect until it is exceeded.
    fn slows(&self) -> bool {
        Limit { memory: None, ..self.to } != Limit::default()
    }
}

impl Fault for LimitFault {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        let short = self.slows().then_some(Effect::Short { process: self.process });
        short.into_iter().chain(self.to.memory.map(|_| Effect::MemoryCapped)).collect()
    }

    fn needs(&self) -> Vec<Capability> {
        let io = Limit { cpu: None, memory: None, ..self.to } != Limit::default();
        let cpu = self.to.cpu.map(|_| Capability::CpuLimit);
        let memory = self.to.memory.map(|_| Capability::MemoryLimit);
        [cpu, io.then_some(Capability::IoLimit), memory].into_iter().flatten().collect()
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{} on {nodes} limited to {} for {}", self.process, self.to, self.duration)
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let to = &self.to;
        let message = "needs at least one of cpu, readIops, writeIops, readBytes, writeBytes and memory";
        reject_if(*to == Limit::default(), ".to", message);
        let numbers = [
            ("cpu", to.cpu.map(|cores| u64::from(cores.0)), LEAST_CPU),
            ("readIops", to.read_iops.map(u64::from), 1),
            ("writeIops", to.write_iops.map(u64::from), 1),
            ("readBytes", to.read_bytes.map(|bytes| bytes.0), 1),
            ("writeBytes", to.write_bytes.map(|bytes| bytes.0), 1),
            ("memory", to.memory.map(|bytes| bytes.0), 1 << 20),
        ];
        for (key, number, least) in numbers {
            let small = number.is_some_and(|number| number < least);
            let unit = if key == "cpu" { "m" } else { "" };
            reject_if(small, &format!(".to.{key}"), &format!("must be at least {least}{unit}"));
        }
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let process = self.process;
        let limit = self.to;
        let throttles = EvidenceCheck {
            node: site.node.to_owned(),
            check: format!("the limit throttles {process}"),
            read: NodeAction::LimitCount { process }.into(),
            within: THROTTLE_TIMEOUT.min(self.duration.0.mul_f64(0.6)),
            is_outcome: false,
            compare: Compare::Since,
            shows: Arc::new(move |earlier, now| match earlier {
                Some(earlier) => slowed(&limit, earlier, now),
                None => Evaluation::Unmet("the cgroup counters were read only once".into()),
            }),
        };
        let in_force = format!("the limit on {process} is active");
        let in_force =
            EvidenceCheck::new(site.node, in_force, throttles.read.clone(), THROTTLE_TIMEOUT, |seen| {
                seen.limited.as_ref().is_some_and(|limited| limited.in_force)
            });
        let (first, last) = match self.slows() {
            true => (throttles, format!("the limit still throttles {process} at the end of the fault")),
            false => (in_force, format!("the limit on {process} is still active at the end of the fault")),
        };
        Ok(Injection {
            undo: all([NodeAction::LimitClear { process }]),
            actions: all([NodeAction::LimitSet { process, limit }]),
            final_checks: vec![first.again(last)],
            checks: vec![first],
            ..Injection::default()
        })
    }
}

/// Checks whether the limit throttled the component between two readings, and describes the measurements.
fn slowed(limit: &Limit, earlier: &Reading, now: &Reading) -> Evaluation {
    let over = now.at.since(earlier.at);
    let first = earlier.report.limited.clone().unwrap_or_default();
    let now = now.report.limited.clone().unwrap_or_default();
    if !now.in_force {
        return Evaluation::Unmet("the limit is not active on every process of the component".into());
    }
    let mut why_not = Vec::new();
    let mut why = Vec::new();
    if limit.cpu.is_some() {
        let throttled = now.throttled.saturating_sub(first.throttled);
        let said = format!("{throttled} periods throttled within {}", Span(over));
        if throttled > 0 { &mut why } else { &mut why_not }.push(said);
    }
    let rates = [
        ("reads", limit.read_iops.map(u64::from), first.reads, now.reads),
        ("writes", limit.write_iops.map(u64::from), first.writes, now.writes),
        ("bytes read", limit.read_bytes.map(|bytes| bytes.0), first.read_bytes, now.read_bytes),
        ("bytes written", limit.write_bytes.map(|bytes| bytes.0), first.write_bytes, now.write_bytes),
    ];
    for (what, limit, before, after) in rates {
        let Some(limit) = limit else { continue };
        if over < RATE_OVER {
            why_not.push(format!("{what} were not counted for long enough"));
            continue;
        }
        let rate = per_second(after.saturating_sub(before), over);
        let share = rate / per_second(limit, Duration::from_secs(1));
        let said = format!("{rate:.1} {what} per second with a limit of {limit} for each disk");
        if share > EXCEEDED * f64::from(now.disks.max(1)) {
            return Evaluation::Unmet(format!("{said}: the limit has no effect"));
        }
        if share >= SATURATED { &mut why } else { &mut why_not }.push(said);
    }
    if why.is_empty() { Evaluation::Unmet(why_not.join(", ")) } else { Evaluation::Met(why.join(", ")) }
}

fn per_second(count: u64, over: Duration) -> f64 {
    count as f64 / over.as_secs_f64().max(f64::MIN_POSITIVE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{action::ActionReport, impairment::Limited, quantity::Millicores, time::Offset};

    fn after(seconds: u64, limit: Limit, now: Limited) -> Evaluation {
        let reading = |at, limited| Reading {
            api: Default::default(),
            at: Offset(at * 1_000_000),
            report: ActionReport { limited: Some(limited), ..ActionReport::default() },
        };
        slowed(&limit, &reading(0, Limited::default()), &reading(seconds, now))
    }

    #[test]
    fn an_unused_quota_slows_nothing() {
        let cpu = Limit { cpu: Some(Millicores(50)), ..Limit::default() };
        let limited = |throttled| Limited { in_force: true, periods: 40, throttled, ..Limited::default() };
        assert!(matches!(after(4, cpu, limited(1)), Evaluation::Met(_)));
        assert!(matches!(after(4, cpu, limited(0)), Evaluation::Unmet(_)));
        let elsewhere = Limited { in_force: false, ..limited(40) };
        assert!(matches!(after(4, cpu, elsewhere), Evaluation::Unmet(seen) if seen.contains("not active")));
    }

    #[test]
    fn writes_far_below_their_limit_are_not_slowed() {
        let limit = Limit { write_iops: Some(20), ..Limit::default() };
        let limited = |writes| Limited { in_force: true, disks: 1, writes, ..Limited::default() };
        assert!(matches!(after(10, limit, limited(200)), Evaluation::Met(_)));
        assert!(matches!(after(10, limit, limited(160)), Evaluation::Met(_)));
        assert!(matches!(after(10, limit, limited(100)), Evaluation::Unmet(_)));
        assert!(matches!(after(10, limit, limited(0)), Evaluation::Unmet(_)));
        assert!(
            matches!(after(10, limit, limited(900)), Evaluation::Unmet(seen) if seen.contains("no effect"))
        );
        assert!(matches!(after(1, limit, limited(20)), Evaluation::Unmet(_)), "one second is too short");
    }
}
