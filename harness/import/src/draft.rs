//! An experiment as all three tools have it: faults, waits and checks, one after the other.

use std::time::Duration;

use serde_json::Value;

use crate::{
    Untranslated,
    source::{Field, Read},
};

/// A step that changes something.
#[derive(Clone, Default)]
pub struct Fault {
    /// Its key in a suite.
    pub key: &'static str,
    /// Its fields, whose values are YAML.
    pub fields: Vec<(&'static str, String)>,
    /// The manifests of an `apply`.
    pub objects: Vec<Value>,
    /// It needs a `for`, which the other tool leaves to the end of its experiment.
    pub lasts_to_the_end: bool,
    /// How recoup sees that the cluster has recovered from it.
    pub recovery: Option<Recovery>,
    /// The time that the other tool allows for that. Without one, the recovery counts only if there is no check.
    pub within: Option<Duration>,
    /// It may hit the control plane, or restart a node's containers.
    pub has_bystanders: bool,
}

#[derive(Clone)]
pub enum Recovery {
    /// The pods are replaced.
    Replaced,
    /// The pods have ended. The other tool waits for that before it goes on.
    Gone,
    /// The node is ready after the undo.
    NodeReady,
    /// These pods, as a `pods` stream has them, were never all gone.
    PodsStay(String),
}

/// A question that the other tool asks once, and recoup all the time.
#[derive(Clone, Default)]
pub struct Check {
    pub name: String,
    /// The stream's kind and its settings.
    pub kind: &'static str,
    pub settings: Vec<(&'static str, String)>,
    /// The time limit of one attempt.
    pub timeout: Option<Duration>,
    /// For how long the other tool tries again.
    pub retries: Duration,
    /// The namespace and the name of the Service, or the namespace of the pods.
    pub asks_for: (String, Option<String>),
}

#[derive(Clone)]
pub enum Action {
    Fault(Fault),
    Wait(Duration),
    Check(Check),
}

/// An action, and how its meaning differs.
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

/// An experiment.
#[derive(Clone, Default)]
pub struct Draft {
    pub title: String,
    pub line: usize,
    /// Manifests that are in place before it.
    pub setup: Vec<Value>,
    pub items: Vec<Item>,
    /// How its meaning as a whole differs.
    pub differences: Vec<String>,
    pub untranslated: Vec<Untranslated>,
    /// Something that changes the cluster is among the untranslated parts.
    pub lost_fault: bool,
}

impl Draft {
    pub fn new(title: Option<String>, field: &Field<'_>) -> Draft {
        Draft { title: title.unwrap_or_default(), line: field.line(), ..Draft::default() }
    }

    /// Adds the translation of a field if there is one that has read all of it. False if the field is listed instead.
    pub fn add(&mut self, field: &Field<'_>, is_fault: bool, translated: Read<Vec<Item>>) -> bool {
        let unread = translated.as_ref().map_or_else(|refusal| vec![refusal.clone()], |_| field.unread());
        field.take();
        if unread.is_empty() {
            self.items.extend(translated.into_iter().flatten());
            return true;
        }
        let what = format!("{} at line {}", if is_fault { "the fault" } else { "the check" }, field.line());
        let listed = unread
            .into_iter()
            .map(|one| Untranslated { why: format!("{}, so {what} is left out", one.why), ..one });
        self.untranslated.extend(listed);
        self.lost_fault |= is_fault;
        false
    }

    /// Lists what was not read of the experiment's own field.
    pub fn close(mut self, field: &Field<'_>) -> Draft {
        self.untranslated.extend(field.unread());
        field.take();
        self
    }
}
