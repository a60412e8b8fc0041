//! Models the node settings that faults can change: systemd drop-ins and static pod flags.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::Process,
    cluster::configuration::{Election, Setting, names::flags},
    time::Span,
};

use super::{ActionError, ELECTED, World, timing};

/// Settings by name.
pub type Settings = BTreeMap<String, String>;

impl World {
    /// Returns when systemd will restart a unit that exited, or `None` with `Restart=no`.
    pub fn unit_starts(&self, node: usize, process: Process) -> Option<Duration> {
        let settings = self.nodes[node].drop_ins.get(&process);
        let never = settings.is_some_and(|all| all.get("Restart").is_some_and(|value| value == "no"));
        let exited = self.nodes[node].slots[&process].exited.unwrap_or_default();
        (!never).then_some(exited + timing::RESTART_SEC)
    }

    /// Returns the leader election settings of a component on a node, including overridden flags.
    pub fn election_of(&self, component: usize, node: usize) -> Election {
        let (process, lease) = ELECTED[component];
        let mut election = self.elections[lease].clone();
        let changed = self.nodes[node].flags.get(&process);
        for (setting, flag) in [
            (&mut election.lease_duration, flags::LEASE_DURATION),
            (&mut election.renew_deadline, flags::RENEW_DEADLINE),
            (&mut election.retry_period, flags::RETRY_PERIOD),
        ] {
            if let Some(Span(value)) = changed.and_then(|all| all.get(flag)?.parse().ok()) {
                *setting = Setting::new(value, format!("--{flag} of {process}"));
            }
        }
        election
    }

    /// Overrides a static pod's flags, or restores them if `flags` is `None`. The kubelet then restarts the
    /// pod. Rejects flags that are not modelled, because they would silently have no effect.
    pub fn set_flags(
        &mut self,
        node: usize,
        process: Process,
        flags: Option<&Settings>,
    ) -> Result<bool, ActionError> {
        let known = [flags::LEASE_DURATION, flags::RENEW_DEADLINE, flags::RETRY_PERIOD];
        let elected = ELECTED.iter().any(|(elected, _)| *elected == process);
        let models = |flag: &String, value: &String| {
            elected && known.contains(&flag.as_str()) && value.parse::<Span>().is_ok()
        };
        if let Some((flag, value)) = flags.into_iter().flatten().find(|(flag, value)| !models(flag, value)) {
            return Err(ActionError::UnsupportedFlag { process, flag: flag.clone(), value: value.clone() });
        }
        let now = self.now;
        let all = &mut self.nodes[node].flags;
        match flags {
            Some(flags) => all.entry(process).or_default().extend(flags.clone()),
            None if all.remove(&process).is_none() => return Ok(false),
            None => {}
        }
        let slot = self.slot(node, process)?;
        slot.forget_back_off(now);
        slot.removed_at = slot.running.is_some().then_some(now + timing::MANIFEST);
        Ok(true)
    }

    /// Whether a static pod's process is running with these flags.
    pub fn runs_with(&self, node: usize, process: Process, requested: &Settings) -> bool {
        let flags = self.nodes[node].flags.get(&process);
        let set = |(flag, value): (&String, &String)| flags.is_some_and(|all| all.get(flag) == Some(value));
        let replaced = self.nodes[node].slots.get(&process).is_some_and(|slot| slot.removed_at.is_none());
        replaced
            && self.running(node, process).is_some_and(|run| run.ends.is_none())
            && requested.iter().all(set)
    }
}
