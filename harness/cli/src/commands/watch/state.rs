//! The persistent state of a watch. It is stored in a file and, for replicas, in a ConfigMap.

use std::{
    collections::BTreeMap,
    fs::{self, File, TryLockError},
    io::ErrorKind,
    mem,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, anyhow, bail};
use recoup_clusters::Objects;
use recoup_model::{
    actions::{ApiAction, Part, PatchKind},
    cluster::objects::ObjectRef,
    objective::{Objective, ObjectiveStatus, RoundOutcome, Window},
    result::{ExperimentResult, Verdict},
    streams::Namespaced,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::exit::{CliError, Exit};

const FORMAT: u32 = 2;
/// The name of the file, and of the key in the ConfigMap.
const FILE: &str = "watch.json";
const LOCK: &str = "watch.lock";

/// The persistent state. Times are Unix seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    format: u32,
    /// The number of attempted rounds. The state with the higher number is the newer one.
    pub turn: u64,
    /// When the next round is due.
    pub next: u64,
    /// The latest verdicts, keyed by experiment ID.
    pub experiments: BTreeMap<String, Latest>,
    /// The rolling windows, keyed by the objective's text.
    windows: BTreeMap<String, Window>,
    /// The cluster that `experiments` and `windows` belong to. `None` in format 1.
    #[serde(default)]
    cluster: Option<String>,
    /// The other clusters that were watched with this state.
    #[serde(default)]
    others: BTreeMap<String, History>,
}

/// The rounds on a cluster that is not watched now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct History {
    experiments: BTreeMap<String, Latest>,
    windows: BTreeMap<String, Window>,
}

/// The latest verdicts on an experiment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Latest {
    /// The experiment failed, and has not passed since.
    pub failing: bool,
    /// When the experiment last passed; 0 if it never passed.
    pub passed: u64,
}

impl State {
    /// Switches to the history of `cluster`. Rounds that were stored without a cluster are attributed to this
    /// one.
    pub fn switch_cluster(&mut self, cluster: &str) {
        let Some(former) = self.cluster.replace(cluster.to_owned()).filter(|former| former != cluster) else {
            return;
        };
        let mut history = self.others.remove(cluster).unwrap_or_default();
        mem::swap(&mut history.experiments, &mut self.experiments);
        mem::swap(&mut history.windows, &mut self.windows);
        self.others.insert(former, history);
    }

    /// Counts a round. True if its experiment has changed between pass and fail; a first failure is such a change.
    pub fn count(
        &mut self,
        ending: RoundOutcome,
        result: &ExperimentResult,
        objectives: &[Objective],
        now: u64,
    ) -> bool {
        for objective in objectives {
            if let Some(is_good) = objective.is_met_by(ending, result) {
                self.windows.entry(objective.to_string()).or_default().add(objective, now, is_good);
            }
        }
        let latest = self.experiments.entry(result.id.clone()).or_default();
        let was_failing = latest.failing;
        match result.verdict {
            Verdict::Pass => *latest = Latest { failing: false, passed: now },
            Verdict::Fail => latest.failing = true,
            Verdict::Inconclusive | Verdict::Skipped => {}
        }
        latest.failing != was_failing
    }

    pub fn standing(&self, objective: &Objective, now: u64) -> ObjectiveStatus {
        self.windows.get(&objective.to_string()).unwrap_or(&Window::default()).standing(objective, now)
    }

    fn read(text: &str) -> Result<State> {
        let state: State = serde_json::from_str(text)?;
        if state.format > FORMAT {
            bail!("the state was written by a newer version of recoup");
        }
        Ok(state)
    }

    fn text(&self) -> String {
        json!(State { format: FORMAT, ..self.clone() }).to_string()
    }
}

/// Reads and writes the state. A file lock ensures that only one process uses a runs directory.
pub struct Store {
    runs: PathBuf,
    config_map: Option<ObjectRef>,
    _lock: File,
}

impl Store {
    pub fn open(runs: &Path, config_map: Option<&Namespaced>) -> Result<(Store, State)> {
        let name = || runs.display().to_string();
        let lock =
            fs::create_dir_all(runs).and_then(|()| File::create(runs.join(LOCK))).with_context(name)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::Error(error)) => return Err(error).with_context(name),
            Err(TryLockError::WouldBlock) => {
                let message = format!("another watch is recording in {}", name());
                bail!(CliError::new(Exit::Usage, message, "use a separate --runs directory for each watch"));
            }
        }
        let file = runs.join(FILE);
        let state = match fs::read_to_string(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => State::default(),
            text => State::read(&text.with_context(|| file.display().to_string())?).map_err(|error| {
                CliError::new(
                    Exit::Record,
                    format!("{}: {error}", file.display()),
                    "move the file away to start with an empty history",
                )
            })?,
        };
        let config_map = config_map.map(|one| ObjectRef::namespaced(&one.namespace, "configmap", &one.name));
        Ok((Store { runs: runs.to_owned(), config_map, _lock: lock }, state))
    }

    /// True if other processes may change the state.
    pub fn is_shared(&self) -> bool {
        self.config_map.is_some()
    }

    /// Replaces `state` with the state in the ConfigMap, if that is newer.
    pub async fn refresh(&self, state: &mut State, api: &dyn Objects) -> Result<()> {
        let Some(object) = &self.config_map else { return Ok(()) };
        let read = api.request(&ApiAction::Get { object: object.clone(), part: Part::Whole }).await;
        let found = read.map_err(|failure| anyhow!("{object}: {failure}"))?.found.now;
        let found = found.with_context(|| format!("there is no {object}: create it"))?;
        let shared =
            found["data"][FILE].as_str().map(State::read).transpose().with_context(|| object.to_string())?;
        if let Some(shared) = shared.filter(|shared| shared.turn > state.turn) {
            *state = shared;
        }
        Ok(())
    }

    /// Replaces the state file atomically.
    pub fn save(&self, state: &State) -> Result<()> {
        recoup_report::replace_file(&self.runs, FILE, &state.text())?;
        Ok(())
    }

    /// Writes the state to the ConfigMap. The caller must hold the cluster's lock, to exclude other replicas.
    pub async fn share(&self, state: &State, api: &dyn Objects) -> Result<()> {
        let Some(object) = self.config_map.clone() else { return Ok(()) };
        let patch = json!({ "data": { FILE: state.text() } });
        let name = object.to_string();
        let patch =
            ApiAction::Patch { object, part: Part::Whole, patch, kind: PatchKind::Merge, dry_run: false };
        api.request(&patch).await.map(drop).map_err(|failure| anyhow!("{name}: {failure}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_between_pass_and_fail_is_one() {
        use Verdict::{Fail, Inconclusive, Pass};
        let mut state = State::default();
        let changes = [Pass, Fail, Inconclusive, Fail, Pass, Inconclusive, Pass].map(|verdict| {
            state.count(RoundOutcome::Inconclusive, &ExperimentResult::new("", verdict), &[], 7)
        });
        assert_eq!(changes, [false, true, false, false, true, false, false]);
    }

    #[test]
    fn format_1_is_read_and_a_later_one_is_rejected() {
        let text = r#"{"experiments":{"a":{"failing":true,"passed":5}},"format":1,"next":9,"turn":3,"windows":{"99% over 1h":{"0":[2,1]}}}"#;
        let state = State::read(text).unwrap();
        assert_eq!(state.standing(&"99% over 1h".parse().unwrap(), 10).bad, 1);
        assert_eq!(State::read(&state.text()).unwrap(), State { format: FORMAT, ..state });
        assert!(State::read(&text.replace(r#""format":1"#, r#""format":3"#)).is_err());
    }
}
