//! Groups the symptoms of all trials into findings.

use std::collections::BTreeMap;

use recoup_model::result::Finding;

use super::{
    guidance::{NO_DEFAULT_ON_ERROR, severity, usual_fix},
    headline::Headlines,
    naming::{LOST_WATCH, NamedSymptom},
};
use crate::{AppModel, manifests::Manifest, trial::Trial};

/// The findings so far.
#[derive(Debug)]
pub(super) struct Findings {
    pub all: Vec<Finding>,
    pub headlines: Headlines,
    /// The names that the Application file accepts.
    accepted: Vec<String>,
    /// For each trial name, maps the names of its symptoms to the names of their findings.
    symptoms: BTreeMap<String, BTreeMap<String, String>>,
    /// The index of the finding that each key of [`bug_keys`] belongs to.
    bugs: BTreeMap<String, usize>,
}

fn name_of(symptom: &str, trial: &Trial) -> String {
    format!("{symptom}-after-{}", trial.cause)
}

/// Returns the keys by which symptoms are grouped. Symptoms that share a key count as one bug:
///
/// - all incorrect objects in one trial,
/// - the same kind duplicated, or deleted, after any fault,
/// - the same work left unfinished after any failed request.
fn bug_keys(trial: &Trial, symptom: &NamedSymptom) -> Vec<String> {
    let across_trials = match symptom.name.split_once('-') {
        Some(("duplicate" | "surplus", kind)) => format!("duplicate {kind}"),
        Some(("deleted" | "recreated", kind)) => format!("deleted {kind}"),
        Some(("missing" | "stale" | "orphaned" | "changed" | "hanging", _)) => {
            format!(
                "{} after {}",
                symptom.name,
                if trial.kind.fails_request() { "an error" } else { &trial.cause }
            )
        }
        _ => return Vec::new(),
    };
    vec![format!("{across_trials} of {}", symptom.controller), trial.name.clone()]
}

impl Findings {
    pub fn new(known: &AppModel) -> Findings {
        Findings {
            all: Vec::new(),
            headlines: Headlines::new(known.name(), &Manifest::all(&known.file.spec.setup)),
            accepted: known.file.spec.accepted.clone(),
            symptoms: BTreeMap::new(),
            bugs: BTreeMap::new(),
        }
    }

    /// Drafts the finding for a symptom. If a part of the trial's fault causes the symptom on its own, the
    /// finding is named after that part.
    pub fn draft(&self, trial: &Trial, symptom: &NamedSymptom, experiment: &str) -> Finding {
        let of_part = trial.parts.iter().find_map(|part| self.symptoms.get(part)?.get(&symptom.name));
        let name = of_part.cloned().unwrap_or_else(|| name_of(&symptom.name, trial));
        Finding {
            accepted: self.accepted.contains(&name),
            name,
            sentence: self.headlines.headline(trial, symptom),
            evidence: symptom.evidence(),
            experiment: experiment.to_owned(),
            severity: Some(severity(&symptom.kind)),
            fix: if trial.needs_reference && trial.kind.fails_request() {
                NO_DEFAULT_ON_ERROR
            } else {
                usual_fix(&symptom.kind, trial.kind)
            }
            .to_owned(),
            ..Finding::default()
        }
    }

    /// Whether `draft` needs no confirmation, because the finding already exists or is accepted.
    pub fn is_known(&self, trial: &Trial, symptom: &NamedSymptom, draft: &Finding) -> bool {
        draft.accepted || self.position(trial, symptom, draft).is_some()
    }

    /// The index of the finding with the same name or for the same bug. Accepted findings match only by name.
    fn position(&self, trial: &Trial, symptom: &NamedSymptom, draft: &Finding) -> Option<usize> {
        let by_name = self.all.iter().position(|known| known.names().any(|name| *name == draft.name));
        let by_key = bug_keys(trial, symptom).iter().find_map(|key| self.bugs.get(key).copied());
        by_name.or(by_key.filter(|_| !draft.accepted))
    }

    /// Adds a finding, or adds the trial to an existing finding. Returns false if this symptom of the trial
    /// was already recorded.
    pub fn file(&mut self, trial: &Trial, symptom: &NamedSymptom, finding: Finding) -> bool {
        let symptoms = self.symptoms.entry(trial.name.clone()).or_default();
        if symptoms.insert(symptom.name.clone(), finding.name.clone()).is_some() {
            return false;
        }
        let index = self.position(trial, symptom, &finding).unwrap_or(self.all.len());
        let is_new_trial = self.bugs.get(&trial.name) != Some(&index);
        if !finding.accepted {
            self.bugs.extend(bug_keys(trial, symptom).into_iter().map(|key| (key, index)));
        }
        match self.all.get_mut(index) {
            Some(known) => {
                known.add_name(&finding.name);
                known.severity = known.severity.min(finding.severity);
                known.also.extend(is_new_trial.then(|| trial.fault.clone()));
            }
            None => self.all.push(finding),
        }
        true
    }

    /// True if the trial belongs to a finding.
    pub fn has(&self, trial: &Trial) -> bool {
        self.symptoms.contains_key(&trial.name)
    }

    /// True if all findings of a trial are accepted.
    pub fn accepts(&self, trial: &Trial) -> bool {
        let mut names = self.symptoms.get(&trial.name).into_iter().flat_map(BTreeMap::values);
        names.all(|name| self.accepted.contains(name))
    }

    /// Whether a part of the trial's fault already made the application stop watching permanently.
    pub fn has_lost_watch_in_part_of(&self, trial: &Trial) -> bool {
        trial
            .parts
            .iter()
            .filter_map(|part| self.symptoms.get(part))
            .any(|symptoms| symptoms.contains_key(LOST_WATCH))
    }

    /// True if the check fails already because of a similar fault, or of a part of this one.
    pub fn has_failure_like(&self, trial: &Trial) -> bool {
        let suffix = name_of("", trial);
        let similar = self.all.iter().flat_map(Finding::names).filter(|name| name.ends_with(&suffix));
        let of_parts =
            trial.parts.iter().filter_map(|part| self.symptoms.get(part)).flat_map(BTreeMap::values);
        similar.chain(of_parts).any(|name| !self.accepted.contains(name))
    }
}
