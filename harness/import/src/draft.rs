//! The intermediate form that all three tools are translated into: a sequence of faults, waits and checks.

use std::time::Duration;

use serde_json::Value;

use crate::{
    Untranslated,
    source::{Field, FieldResult},
};

/// A step that changes the cluster.
#[derive(Clone, Default)]
pub struct Fault {
    /// The step's key in a suite, for example `killPods`.
    pub key: &'static str,
    /// The step's fields, with values formatted as YAML.
    pub fields: Vec<(&'static str, String)>,
    /// The manifests of an `apply`.
    pub objects: Vec<Value>,
    /// Whether the original fault stays active until its experiment finishes, so that recoup must calculate a
    /// `for`.
    pub lasts_to_the_end: bool,
    /// How recoup detects that the cluster has recovered from the fault.
    pub recovery: Option<Recovery>,
    /// The original's recovery timeout. If `None`, recoup measures the recovery only if no check follows the
    /// fault.
    pub within: Option<Duration>,
    /// Whether side effects are expected, because the fault may affect the control plane or restart a node's
    /// containers.
    pub has_side_effects: bool,
}

#[derive(Clone)]
pub enum Recovery {
    /// The pods are replaced.
    Replaced,
    /// The pods have terminated. The original waits for this before its next step.
    Gone,
    /// The node is ready after the undo.
    NodeReady,
    /// At least one selected pod was always ready. Contains the settings of a `pods` stream.
    PodsStay(String),
}

/// A check that the original runs once. recoup turns it into a stream, which repeats it continuously.
#[derive(Clone, Default)]
pub struct Check {
    pub name: String,
    /// The type of the stream, for example `http`.
    pub kind: &'static str,
    pub settings: Vec<(&'static str, String)>,
    /// The time limit of one attempt.
    pub timeout: Option<Duration>,
    /// How long the original retries the check.
    pub retries: Duration,
    /// The namespace and the name of the Service, or the namespace of the pods.
    pub target: (String, Option<String>),
}

#[derive(Clone)]
pub enum Action {
    Fault(Fault),
    Wait(Duration),
    Check(Check),
}

/// An action, with notes on how it behaves differently from the original.
#[derive(Clone)]
pub struct Item {
    pub action: Action,
    pub differences: Vec<String>,
}

impl Item {
    pub fn differs(mut self, condition: bool, how: impl Into<String>) -> Item {
        self.differences.extend(condition.then(|| how.into()));
        self
    }
}

impl From<Fault> for Item {
    fn from(fault: Fault) -> Item {
        Item { action: Action::Fault(fault), differences: Vec::new() }
    }
}

impl From<Check> for Item {
    fn from(check: Check) -> Item {
        Item { action: Action::Check(check), differences: Vec::new() }
    }
}

impl From<Duration> for Item {
    fn from(wait: Duration) -> Item {
        Item { action: Action::Wait(wait), differences: Vec::new() }
    }
}

/// A translated experiment that has not been written as a suite yet.
#[derive(Clone, Default)]
pub struct Draft {
    pub title: String,
    pub line: usize,
    /// Manifests to apply before the experiment.
    pub setup: Vec<Value>,
    pub items: Vec<Item>,
    /// Differences from the original that apply to the entire experiment.
    pub differences: Vec<String>,
    pub untranslated: Vec<Untranslated>,
    /// Whether a fault is among the untranslated parts.
    pub lost_fault: bool,
}

impl Draft {
    pub fn new(title: Option<String>, field: &Field<'_>) -> Draft {
        Draft { title: title.unwrap_or_default(), line: field.line(), ..Draft::default() }
    }

    /// Adds the translation of `field` if it succeeded and read every nested field. Otherwise, lists the
    /// field as untranslated and returns `false`.
    pub fn add(&mut self, field: &Field<'_>, is_fault: bool, translated: FieldResult<Vec<Item>>) -> bool {
        let unread = translated.as_ref().map_or_else(|rejection| vec![rejection.clone()], |_| field.unread());
        field.take();
        if unread.is_empty() {
            self.items.extend(translated.into_iter().flatten());
            return true;
        }
        let what = format!("{} at line {}", if is_fault { "the fault" } else { "the check" }, field.line());
        let listed = unread
            .into_iter()
            .map(|one| Untranslated { why: format!("{}, so {what} was skipped", one.why), ..one });
        self.untranslated.extend(listed);
        self.lost_fault |= is_fault;
        false
    }

    /// Finishes the draft by listing the experiment's unread fields as untranslated.
    pub fn close(mut self, field: &Field<'_>) -> Draft {
        self.untranslated.extend(field.unread());
        field.take();
        self
    }
}
