//! Groups the harms of all trials into findings.

use std::collections::BTreeMap;

use recoup_model::result::Finding;

use super::{
    guidance::{severity, usual_fix},
    naming::{LOST_WATCH, NamedHarm, STOPPED_REQUESTS},
};
use crate::{Knowledge, trial::Trial};

/// The findings so far.
#[derive(Debug)]
pub(super) struct Findings {
    pub all: Vec<Finding>,
    application: String,
    /// The names that the Application file accepts.
    accepted: Vec<String>,
    /// By trial: the harms that it has done, each with the name of its finding.
    harms: BTreeMap<String, BTreeMap<String, String>>,
}

fn name_of(harm: &str, trial: &Trial) -> String {
    format!("{harm}-after-{}", trial.cause)
}

impl Findings {
    pub fn new(known: &Knowledge) -> Findings {
        Findings {
            all: Vec::new(),
            application: known.name().to_owned(),
            accepted: known.file.spec.accepted.clone(),
            harms: BTreeMap::new(),
        }
    }

    /// The finding that a harm would be: that of a part of the trial's fault, if that is enough to do it.
    pub fn draft(&self, trial: &Trial, harm: &NamedHarm, experiment: &str) -> Finding {
        let of_part = trial.parts.iter().find_map(|part| self.harms.get(part)?.get(&harm.name));
        let name = of_part.cloned().unwrap_or_else(|| name_of(&harm.name, trial));
        Finding {
            accepted: self.accepted.contains(&name),
            name,
            sentence: format!("After {}, {}.", trial.fault, harm.describe(&self.application)),
            evidence: harm.evidence(),
            experiment: experiment.to_owned(),
            severity: Some(severity(&harm.kind)),
            fix: usual_fix(&harm.kind, trial.kind).to_owned(),
            ..Finding::default()
        }
    }

    /// True if it needs no confirmation, because it exists or is accepted.
    pub fn is_known(&self, draft: &Finding) -> bool {
        draft.accepted || self.all.iter().any(|known| known.name == draft.name)
    }

    /// Adds a finding, or a trial to the one of that name. False if that harm of that trial is filed already.
    pub fn file(&mut self, trial: &Trial, harm: &NamedHarm, finding: Finding) -> bool {
        let harms = self.harms.entry(trial.name.clone()).or_default();
        if harms.insert(harm.name.clone(), finding.name.clone()).is_some() {
            return false;
        }
        match self.all.iter_mut().find(|known| known.name == finding.name) {
            Some(known) => known.also.push(trial.fault.clone()),
            None => self.all.push(finding),
        }
        true
    }

    /// True if the trial belongs to a finding.
    pub fn has(&self, trial: &Trial) -> bool {
        self.harms.contains_key(&trial.name)
    }

    /// True if all findings of a trial are accepted.
    pub fn accepts(&self, trial: &Trial) -> bool {
        let mut names = self.harms.get(&trial.name).into_iter().flat_map(BTreeMap::values);
        names.all(|name| self.accepted.contains(name))
    }

    /// True if a part of the trial's fault ends a watch for good.
    pub fn has_lost_watch_in_part_of(&self, trial: &Trial) -> bool {
        trial.parts.iter().filter_map(|part| self.harms.get(part)).any(|harms| harms.contains_key(LOST_WATCH))
    }

    /// True if the check fails already because a similar fault has stopped the application.
    pub fn has_standstill_like(&self, trial: &Trial) -> bool {
        let names = [LOST_WATCH, STOPPED_REQUESTS].map(|harm| name_of(harm, trial));
        self.all.iter().any(|finding| !finding.accepted && names.contains(&finding.name))
    }
}
