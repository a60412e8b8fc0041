//! Waits until an operator has reconciled its samples. The operand pods show its progress even if it writes
//! no status.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use recoup_model::{
    actions::{ApiAction, Part},
    cluster::{
        digest::Collection,
        json::{items, text},
    },
    faults::{Step, Wait},
    time::Span,
};
use serde_json::Value;

use super::{Stop, Writes, usable};
use crate::{AppModel, ExperimentRun, TestEnvironment};

const ROUND: Span = Span::seconds(10);
const MAX_ROUNDS: u32 = 30;
/// The operator is taken to be idle if no pod has been created or become ready for this long.
const IDLE: Duration = Duration::from_secs(15);
/// Replaces [`IDLE`] while a pod is not ready.
const STARTING: Duration = Duration::from_secs(45);
/// Shorter pauses cannot be detected, because timestamps have a resolution of one second. See
/// `Time.MarshalJSON` in <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/apis/meta/v1/time.go>.
const MIN_PAUSE: Duration = Duration::from_secs(3);
/// A longer gap between writes comes close to the quiet period after which an action counts as finished.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// The pause allowed for an application whose writes are more than [`SLOW_WRITE`] apart.
pub(super) const SLOW_RECONCILE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(45);

/// The operator's timing, derived from the timestamps of the operand pods.
struct PodTimes {
    /// The longest time between the creations of two pods.
    pause: Duration,
    /// The time from the first pod creation to the last change.
    duration: Duration,
    is_idle: bool,
}

impl PodTimes {
    fn of(pods: &[Value], now: Timestamp) -> PodTimes {
        let age = |time: &Value| Some(now.duration_since(text(time).parse().ok()?).unsigned_abs());
        let mut created: Vec<Duration> =
            pods.iter().filter_map(|pod| age(&pod["metadata"]["creationTimestamp"])).collect();
        created.sort();
        let pauses = created.windows(2).map(|pair| pair[1] - pair[0]);
        let pause = pauses.filter(|pause| (MIN_PAUSE..=MAX_PAUSE).contains(pause)).max().unwrap_or_default();
        let readiness = pods
            .iter()
            .flat_map(|pod| items(&pod["status"]["conditions"]))
            .filter(|condition| condition["type"] == "Ready");
        let is_starting =
            readiness.clone().any(|ready| ready["status"] != "True" && ready["reason"] != "PodCompleted");
        let idle = readiness
            .filter_map(|ready| age(&ready["lastTransitionTime"]))
            .chain(created.first().copied())
            .min()
            .unwrap_or(Duration::MAX);
        PodTimes {
            pause,
            duration: created.last().copied().unwrap_or_default().saturating_sub(idle),
            is_idle: idle >= if is_starting { STARTING } else { IDLE.max(pause * 2) },
        }
    }
}

impl AppModel {
    /// Adds runs without faults until the operands have stopped changing, and learns how long the operator pauses.
    pub(super) async fn await_operands<L: TestEnvironment>(
        &mut self,
        runs: &mut Vec<ExperimentRun>,
        environment: &mut L,
    ) -> Result<(), Stop<L::Error>> {
        let mut times = PodTimes::of(&self.operand_pods(environment).await, Timestamp::now());
        for round in 1..=MAX_ROUNDS {
            if times.is_idle {
                break;
            }
            if round == 1 {
                environment.say("waiting while the operator starts the pods of its samples");
            }
            let plan = self.without_faults(&format!("learn/start-{round}"), vec![Step::Wait(Wait(ROUND))]);
            runs.push(usable(environment.run(plan).await?)?);
            times = PodTimes::of(&self.operand_pods(environment).await, Timestamp::now());
        }
        if !times.pause.is_zero() {
            self.startup = times.duration + times.pause;
            if !self.reports_progress(environment).await {
                self.pause = times.pause * 3 / 2;
            }
        }
        Ok(())
    }

    /// Allows longer pauses if the first writes of a creation are far apart, for example while keys are generated.
    pub(super) fn note_latency(&mut self, ran: &ExperimentRun) {
        let writes = Writes::of(ran, self);
        for (action, (_, stage)) in ran.exercises().actions(1).enumerate() {
            let first =
                writes.in_action(action).iter().take(2).filter(|write| write.request.verb == "create");
            let times: Vec<_> = [stage.began].into_iter().chain(first.map(|write| write.sent)).collect();
            if times.windows(2).any(|pair| pair[1].since(pair[0]) > SLOW_WRITE) {
                self.pause = self.pause.max(SLOW_RECONCILE);
            }
        }
    }

    /// A step that gives a fresh installation the time to reconcile its samples.
    pub(super) fn wait_for_startup(&self) -> Step {
        Step::Wait(Wait(Span(self.startup + MIN_PAUSE)))
    }

    async fn operand_pods<L: TestEnvironment>(&self, environment: &mut L) -> Vec<Value> {
        let namespaces: BTreeSet<&String> = self
            .samples
            .iter()
            .filter(|sample| sample.is_custom)
            .flat_map(|sample| &sample.object.namespace)
            .collect();
        let mut pods: Vec<Value> = Vec::new();
        for namespace in namespaces {
            let of = Collection { namespace: Some(namespace.clone()), kind: "pods".to_owned() };
            pods.extend(environment.read(ApiAction::List { of }).await.unwrap_or_default().objects);
        }
        let is_of_operator = |pod: &Value| {
            self.workloads.iter().any(|(workload, _)| {
                !workload.is_local && text(&pod["metadata"]["name"]).starts_with(&workload.name)
            })
        };
        pods.retain(|pod| !is_of_operator(pod));
        pods
    }

    /// Whether a sample has a phase or conditions, from which recoup can tell that the operator has finished.
    async fn reports_progress<L: TestEnvironment>(&self, environment: &mut L) -> bool {
        for sample in self.samples.iter().filter(|sample| sample.is_custom) {
            let read =
                environment.read(ApiAction::Get { object: sample.object.clone(), part: Part::Whole }).await;
            let live = read.and_then(|report| report.found.now).unwrap_or_default();
            if ["conditions", "phase", "state"].iter().any(|field| !live["status"][field].is_null()) {
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_operator_that_adds_members_one_by_one_gets_twice_its_pause() {
        let at = |seconds| Timestamp::from_second(seconds).unwrap();
        let pods = [0, 20].map(|second| json!({"metadata": {"creationTimestamp": at(second)}}));
        assert_eq!(PodTimes::of(&pods, at(50)).pause.as_secs(), 20);
        assert!(!PodTimes::of(&pods, at(50)).is_idle);
        assert!(PodTimes::of(&pods, at(60)).is_idle && PodTimes::of(&[], at(0)).is_idle);
    }
}
