//! Pauses between experiments with vendor operations, so that one operation does not fail the next.
//!
//! Each restart of an API server increases the back-off of its clients' informers, up to a minute. After three
//! restarts in a row, the controller-manager can miss the node Leases for that long, and marks healthy nodes as not
//! ready. recoup cannot restart a vendor's components to clear the back-off.

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use recoup_model::{
    plan::Plan,
    record::event::{Event, Record},
    time::Offset,
};

/// An informer resets its back-off after this time without errors. See `NewReflectorWithOptions` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/cache/reflector.go>.
const RESET: Duration = Duration::from_secs(120);

/// A file in a run's directory with the UID of the cluster. It was modified when the run's last operation ended.
const LAST_OPERATION: &str = "last-operation";

/// Tells later runs that an operation on the cluster has just ended.
pub(super) fn note_for_later_runs(run: &Path, cluster: &str) {
    // Without the file, the next run merely starts too early.
    fs::write(run.join(LAST_OPERATION), cluster).ok();
}

/// How long an operation must wait because of the runs in the directory `runs`, if at all.
pub(super) fn remaining_after_runs(runs: &Path, cluster: &str) -> Option<Duration> {
    let remaining = |file: &Path| {
        let left: Duration = RESET.checked_sub(fs::metadata(file).ok()?.modified().ok()?.elapsed().ok()?)?;
        (fs::read_to_string(file).ok()? == cluster).then_some(left)
    };
    fs::read_dir(runs).ok()?.flatten().filter_map(|run| remaining(&run.path().join(LAST_OPERATION))).max()
}

/// When the last vendor operation ended, by the cluster's UID. Several profiles can share an existing cluster.
#[derive(Default)]
pub(super) struct InformerBackoff(BTreeMap<String, Offset>);

impl InformerBackoff {
    /// Remembers the end of the experiment's faults, if they include a vendor operation. Returns whether they do.
    pub fn note(&mut self, cluster: &str, plan: &Plan, records: impl FnOnce() -> Vec<Record>) -> bool {
        let is_fault =
            |record: &Record| matches!(record.event, Event::Injected { .. } | Event::Undone { .. });
        if plan.has_operation()
            && let Some(last) = records().into_iter().rfind(is_fault)
        {
            self.0.insert(cluster.to_owned(), last.at);
            return true;
        }
        false
    }

    /// How long the experiment must wait before it starts, if at all.
    pub fn remaining(&self, cluster: &str, plan: &Plan, now: Offset) -> Option<Duration> {
        let reset: Offset = self.0.get(cluster)?.plus(RESET);
        (plan.has_operation() && now < reset).then(|| reset.since(now))
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        action::{NodeAction, Unit},
        plan::from_suite::load,
    };

    use super::*;

    fn plan(step: &str) -> Plan {
        let text = format!(
            "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: a/b}}\nspec:\n  hypothesis: h\n  profile: ha\n  \
             assertions: [noLostWrites]\n  variants: [{{name: v, steps: [{{{step}}}]}}]\n"
        );
        load("t.yaml", &text).unwrap().remove(0)
    }

    #[test]
    fn an_operation_of_an_earlier_run_counts_for_two_minutes() {
        let runs = tempfile::tempdir().unwrap();
        let run = runs.path().join("earlier");
        fs::create_dir(&run).unwrap();
        note_for_later_runs(&run, "a");
        let age = |seconds| {
            let file = fs::File::options().append(true).open(run.join(LAST_OPERATION)).unwrap();
            file.set_modified(std::time::SystemTime::now() - Duration::from_secs(seconds)).unwrap();
            ["a", "b"]
                .map(|cluster| remaining_after_runs(runs.path(), cluster).map(|left| left.as_secs() / 30))
        };
        assert_eq!([age(30), age(121)], [[Some(2), None], [None, None]]);
    }

    #[test]
    fn only_an_operation_soon_after_another_operation_waits() {
        let at = |seconds| Offset(0).plus(Duration::from_secs(seconds));
        let records = || {
            let action = NodeAction::UnitStart { unit: Unit::Kubelet }.into();
            let event = Event::Undone { step: 1, node: "n".into(), action, began: at(10), ended: at(10) };
            vec![Record { at: at(10), event }]
        };
        let roll = plan("operation: {name: roll}");
        let kill = plan("signal: {process: kubelet, on: worker, signal: KILL}");
        let mut backoff = InformerBackoff::default();
        backoff.note("a", &kill, records);
        backoff.note("a", &roll, Vec::new);
        assert_eq!(backoff.remaining("a", &roll, at(40)), None);
        backoff.note("a", &roll, records);
        assert_eq!(backoff.remaining("a", &roll, at(40)), Some(Duration::from_secs(90)));
        assert_eq!(backoff.remaining("a", &roll, at(130)), None);
        assert_eq!(backoff.remaining("b", &roll, at(40)), None);
        assert_eq!(backoff.remaining("a", &kill, at(40)), None);
    }
}
