//! Chooses the required set: one trial of each equivalence class.
//!
//! | Equivalent trials | Required |
//! | --- | --- |
//! | 401, 403, 500, 502 and 503 on a request | One status, in rotation. One additional trial uses 429. |
//! | Requests for several children of one kind | One request. Each ConfigMap or Secret of the manifests counts. |
//! | Errors on the main watch or a periodic request | 401 or 403, 429, and one server error |
//! | Requests of a periodic reconciliation | One 500 and one lost response for each verb |
//! | Delays | 5 s for a read, and a late response for a write |
//! | Late events | 3 s, and also 15 s for objects with generated names |
//! | Sustained watch errors | The main watch |
//! | API outages | 8 s, and a restart during an outage. Applications that serve users or poll also need 65 s. |

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::result::TrialSet;

use crate::trial::{FaultType, Trial};

/// The classes that have a required trial.
#[derive(Debug, Default)]
pub(crate) struct RequiredSet {
    classes: BTreeSet<String>,
    /// How often each status code and object name has been chosen.
    uses: BTreeMap<String, usize>,
}

impl RequiredSet {
    /// Marks one trial of each new class as required. It prefers a request that is always sent, and then the status code
    /// and object name that were chosen least often.
    pub fn select(&mut self, trials: &mut [Trial]) {
        let classes: Vec<String> = trials.iter().filter_map(|trial| trial.class.clone()).collect();
        for class in classes {
            if !self.classes.insert(class.clone()) {
                continue;
            }
            let members = trials.iter_mut().filter(|trial| trial.class.as_ref() == Some(&class));
            let uses = |trial: &Trial| -> usize {
                trial.choices.iter().filter_map(|choice| self.uses.get(choice)).sum()
            };
            let Some(chosen) = members.min_by_key(|trial| (trial.may_miss.is_some(), uses(trial))) else {
                continue;
            };
            chosen.set = TrialSet::Required;
            for choice in &chosen.choices {
                *self.uses.entry(choice.clone()).or_default() += 1;
            }
        }
        for index in 0..trials.len() {
            if trials[index].set == TrialSet::Required {
                trials[index].parts = trials[index]
                    .parts
                    .clone()
                    .iter()
                    .filter_map(|part| require_part(trials, part))
                    .collect();
            }
        }
    }
}

/// A finding is named after the smallest fault that causes it, so the parts of a required fault must run too. Returns the
/// name of the required trial that represents the part.
fn require_part(trials: &mut [Trial], name: &str) -> Option<String> {
    let index = trials.iter().position(|trial| trial.name == name)?;
    let part = &trials[index];
    let is_equivalent = |other: &Trial| {
        matches!(part.kind, FaultType::FailedRequest | FaultType::WatchError)
            && other.set == TrialSet::Required
            && other.class == part.class
    };
    let chosen = trials.iter().position(is_equivalent).unwrap_or(index);
    trials[chosen].set = TrialSet::Required;
    Some(trials[chosen].name.clone())
}

/// Returns the class of a status code. Clients handle the codes of one class alike.
pub(super) fn status_class(status: u16) -> &'static str {
    match status {
        401 | 403 => "denied",
        429 => "throttled",
        _ => "server error",
    }
}
