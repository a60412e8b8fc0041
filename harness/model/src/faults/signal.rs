use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Error};

use super::{
    Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, InjectionError, Site, Target, capability_of,
};
use crate::{
    action::{ActionReport, Capability, NodeAction, Process, ProcessId, Signal},
    defaults::{is_one, number},
    similar::choices,
    time::Span,
};

/// The timeout for a process to exit after SIGTERM. kube-apiserver drains requests for up to a minute. See
/// `ShutdownTimeout` in <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/config.go>.
const TERM_LIMIT: Duration = Duration::from_secs(75);

/// `signal:` sends a signal to a component's process on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SignalFault {
    /// The component, for example `kube-apiserver`.
    pub process: Process,
    /// The target node, for example `controlPlane`.
    pub on: Target,
    /// `KILL`, `TERM` or `STOP`. The spellings of kill(1) also work, for example `SIGKILL`, `kill` or `9`.
    #[serde(deserialize_with = "as_for_kill")]
    pub signal: Signal,
    /// How long the process stays frozen, for example `30s`. Required for `STOP`, and not allowed otherwise.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// How many times to send the signal (default 1). recoup waits for the process to restart in between.
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub times: u32,
    /// The pause between a restart and the next signal, for example `5s` (default: no pause).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every: Option<Span>,
}

/// Reads a signal's name in any case, with or without `SIG`, or its number on Linux.
fn as_for_kill<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Signal, D::Error> {
    let written = String::deserialize(deserializer)?;
    let upper = written.strip_prefix('-').unwrap_or(&written).to_ascii_uppercase();
    match upper.strip_prefix("SIG").unwrap_or(&upper) {
        "KILL" | "9" => Ok(Signal::Kill),
        "TERM" | "15" => Ok(Signal::Term),
        "STOP" | "19" => Ok(Signal::Stop),
        "CONT" | "18" => Ok(Signal::Cont),
        name => Err(D::Error::custom(format!(
            "unknown value `{written}`; {}",
            choices(name, &["KILL", "TERM", "STOP"])
        ))),
    }
}

impl SignalFault {
    fn freeze(&self, site: &Site<'_>) -> Injection {
        let process = self.process;
        let targeted = site.processes.to_vec();
        // In a container, short-lived scripts and health checks receive the signal too. They may exit first,
        // so only the oldest process must still exist.
        let is_container = !process.containers().is_empty();
        let only: Vec<_> =
            if is_container { vec![None] } else { targeted.iter().cloned().map(Some).collect() };
        let each = |signal| {
            only.iter()
                .map(|only| NodeAction::Signal { process, signal, only: only.clone() }.into())
                .collect()
        };
        let undo = each(Signal::Cont);
        let actions = each(Signal::Stop);
        let oldest = targeted.iter().map(|id| id.started).min();
        let stopped = move |seen: &ActionReport, id: &ProcessId| {
            let may_end = is_container && Some(id.started) != oldest;
            seen.processes.iter().find(|p| p.id == *id).map_or(may_end, |p| p.state == 'T')
        };
        let frozen = EvidenceCheck::new(
            site.node,
            format!("the {process} process is stopped"),
            NodeAction::Inspect { process },
            IMMEDIATE_TIMEOUT,
            move |seen| targeted.iter().all(|id| stopped(seen, id)),
        );
        let final_checks =
            vec![frozen.again(format!("the {process} process is still stopped at the end of the fault"))];
        Injection { undo, actions, checks: vec![frozen], final_checks, ..Injection::default() }
    }
}

impl Fault for SignalFault {
    fn on(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn delays_next(&self) -> Span {
        Span(self.every.unwrap_or_default().0.saturating_mul(self.times.saturating_sub(1)))
    }

    fn effects(&self) -> Vec<Effect> {
        let process = self.process;
        let times = self.times;
        let every = self.every.unwrap_or_default();
        match self.signal {
            Signal::Kill => vec![Effect::Ends { process, graceful: false, times, every }],
            Signal::Term => vec![Effect::Ends { process, graceful: true, times, every }],
            Signal::Stop => vec![Effect::Hangs { process }],
            Signal::Cont => Vec::new(),
        }
    }

    fn needs(&self) -> Vec<Capability> {
        [Capability::Signal].into_iter().chain(capability_of(self.process)).collect()
    }

    fn describe(&self, nodes: &str) -> String {
        let mut text = format!("{} to {} on {nodes}", self.signal, self.process);
        if let Some(duration) = self.duration {
            text += &format!(" for {duration}");
        }
        if self.times > 1 {
            text += &format!(", {} times", self.times);
        }
        if let Some(every) = self.every {
            text += &format!(", {every} after each restart");
        }
        text
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        match self.signal {
            Signal::Stop => {
                reject_if(self.duration.is_none(), "", "STOP needs `for`, the duration of the fault");
                let message = "STOP is sent only once, because a frozen process does not resume by itself";
                reject_if(self.duration.is_some() && self.times != 1, ".times", message);
            }
            Signal::Kill | Signal::Term => {
                let message = format!("applies only to STOP, not to {}", self.signal.name());
                reject_if(self.duration.is_some(), ".for", &message);
            }
            Signal::Cont => {
                reject_if(true, ".signal", "CONT is not a fault: use KILL, TERM, or STOP with `for`");
            }
        }
        reject_if(self.times == 0, ".times", "must be at least 1");
        reject_if(self.every.is_some() && self.times < 2, ".every", "needs `times` of at least 2");
    }

    fn component(&self) -> Option<Process> {
        Some(self.process)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let process = self.process;
        let signal = self.signal;
        if site.processes.is_empty() {
            return Err(InjectionError::ProcessNotRunning { process, node: site.node.to_owned() });
        }
        if signal == Signal::Stop {
            return Ok(self.freeze(site));
        }
        // Wait for the original processes to exit, which proves that the signal reached them.
        let within = if signal == Signal::Term { TERM_LIMIT } else { IMMEDIATE_TIMEOUT };
        let gone = site.gone(process, format!("the {process} process exited after {signal}"), within);
        let actions = vec![NodeAction::Signal { process, signal, only: None }.into()];
        Ok(Injection { actions, checks: vec![gone], ..Injection::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{action::ProcessState, faults::Reading, time::Offset};

    #[test]
    fn a_command_that_ends_in_a_container_before_it_is_frozen_does_not_invalidate_the_evidence() {
        let id = |pid: u32| ProcessId { pid, started: pid.into() };
        let fault = r#"{"process": "pod-network-daemon", "on": "worker", "signal": "STOP", "for": "30s"}"#;
        let fault: SignalFault = serde_json::from_str(fault).unwrap();
        let site = Site { node: "w", processes: &[id(2), id(1)], ..Site::default() };
        let injection = fault.build_injection(&site).unwrap();
        let shows = |states: &[(u32, char)]| {
            let processes = states.iter().map(|&(pid, state)| ProcessState { id: id(pid), state }).collect();
            let report = ActionReport { processes, ..ActionReport::default() };
            (injection.checks[0].shows)(None, &Reading { api: Default::default(), at: Offset(0), report })
                .is_met()
        };
        assert!(shows(&[(1, 'T')]));
        assert!(!shows(&[(1, 'T'), (2, 'S')]), "a part of the daemon still runs");
        assert!(!shows(&[(3, 'S')]), "the container was restarted");
        assert_eq!(injection.undo.len(), 1, "an undo for each process would find nothing to undo");
    }
}
