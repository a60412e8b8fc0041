//! The definition of a rule.

use recoup_model::{
    action::Process,
    history::Resource,
    state::{Level, RuleName, StateChecks},
    time::Offset,
};

use super::{case::Case, context::Context, track::Track};

/// A rule about the state of objects.
pub struct Rule {
    /// The name in suites and reports.
    pub name: RuleName,
    /// Whether Kubernetes guarantees the rule.
    pub level: Level,
    /// The URL of the documentation on which the rule is based.
    pub source: &'static str,
    /// The condition that must hold.
    pub statement: &'static str,
    /// What exercises the rule, for example `a pod with an init container`.
    pub case: &'static str,
    /// What the rule does not judge.
    pub exceptions: &'static str,
    /// The names of the ways in which the rule can be violated.
    pub symptoms: &'static [&'static str],
    /// The resources that the rule compares, starting with its main subject. Time limits do not run while a
    /// watch of any of them is interrupted.
    pub(super) reads: &'static [Resource],
    pub(super) requires: Requires,
    pub(super) checks: &'static [Check],
    /// The negative control: a history with this symptom, or a similar correct history for an empty symptom.
    #[cfg(test)]
    pub(super) control: fn(&mut super::control::Control, &str),
}

/// What a rule needs in addition to its resources.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Requires {
    Nothing,
    /// An experiment, because recoup must know what is done to the cluster.
    Steps,
    Canaries,
    /// One of these canaries.
    Canary(&'static [&'static str]),
    /// One of these canaries, or any if the list is empty, on nodes that recoup can inspect.
    NodeAccess(&'static [&'static str]),
}

/// A part of a rule.
pub(super) enum Check {
    /// Returns the cases of something that must never happen.
    Never(for<'h> fn(&Context<'h>) -> Vec<Case<'h>>),
    /// Finds state that must not persist.
    Converges(Convergence),
}

/// Derived state must follow its source within a time limit, whenever the responsible components can work.
pub(super) struct Convergence {
    /// The limit in seconds. recoup chooses it, because Kubernetes documents no deadlines.
    pub within: u64,
    pub components: &'static [Process],
    /// The cases at a time. A violated case is a difference, which may still converge.
    pub differences: for<'h> fn(&Context<'h>, Offset) -> Vec<Case<'h>>,
}

impl Rule {
    /// The time limit in seconds, if the rule is about convergence.
    pub fn time_limit(&self) -> Option<u64> {
        self.convergences().map(|convergence| convergence.within).max()
    }

    /// What the rule needs in addition to a kubeconfig.
    pub fn requirement(&self) -> Option<&'static str> {
        match self.requires {
            Requires::Nothing => None,
            Requires::Steps => Some("an experiment"),
            Requires::Canaries | Requires::Canary(_) => Some("canaries"),
            Requires::NodeAccess(_) => Some("canaries and node access"),
        }
    }

    /// Describes the canary that the rule needs, if the experiment lacks it.
    pub fn missing_canary(&self, checks: &StateChecks) -> Option<String> {
        let suitable: &[&str] = match self.requires {
            Requires::Nothing | Requires::Steps => return None,
            Requires::Canaries => &[],
            Requires::Canary(names) | Requires::NodeAccess(names) => names,
        };
        let mut installed = checks.canaries.iter().chain(&checks.optional_canaries);
        if installed.any(|name| suitable.is_empty() || suitable.contains(&name.as_str())) {
            return None;
        }
        let which = if suitable.is_empty() {
            "a canary".to_owned()
        } else {
            format!("the canary {}", suitable.join(" or "))
        };
        Some(format!("{} needs {which}: add it to `canaries`", self.name))
    }

    pub(super) fn convergences(&self) -> impl Iterator<Item = &Convergence> {
        self.checks
            .iter()
            .filter_map(|check| if let Check::Converges(one) = check { Some(one) } else { None })
    }

    /// Whether the experiment meets the rule's requirement.
    pub(super) fn applies(&self, cx: &Context<'_>) -> bool {
        match self.requires {
            Requires::Nothing => true,
            Requires::Steps => !cx.is_observation,
            Requires::Canaries | Requires::Canary(_) => cx.has_canaries,
            Requires::NodeAccess(_) => !cx.inspections.is_empty(),
        }
    }

    /// Whether the rule applies to an object, and its resources were watched.
    /// Experiments disrupt the pods in `kube-system` on purpose, so
    /// only `components-keep-running` judges them.
    pub(super) fn judges(&self, cx: &Context<'_>, track: &Track) -> bool {
        let namespace = &track.meta().namespace;
        let is_in_scope = cx.is_observation
            || (namespace == "kube-system") == (self.name == RuleName::ComponentsKeepRunning);
        is_in_scope && self.reads.iter().all(|resource| cx.is_listed(*resource, namespace, cx.ended))
    }
}
