//! Tries each stream of a function before the baseline. What fails then is reported as already broken and is not
//! probed, so that it is neither blamed on a fault nor keeps the rest from being tested.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use futures::{TryFutureExt as _, TryStreamExt as _, future::join_all, stream};
use recoup_model::{
    cluster::{
        discovery::{FunctionGap, GapState},
        function::ClusterFunction,
        observation::{Failure, FailureClass, Observation, Observed},
        topology::NodeRole,
    },
    probes::Stream,
};

use crate::{Attempt, Observer as _, Poll, kubernetes::state::KubernetesCluster};

/// The number of requests that must succeed in a row. A stream is retried, so with 12, a broken one of three servers
/// would be missed in one of nine trials. With 36, it is missed in fewer than one of 100,000.
const REQUESTS: u64 = 36;
/// The same for the user's applications, which get no bursts.
const REQUESTS_TO_USER: u64 = 3;
/// The number of concurrent requests of a stream. All streams are tried at once, so with more, the requests would
/// wait for each other on a small cluster, and time out.
const IN_FLIGHT: usize = 2;
/// For how long a stream may fail, for example until a node has the route to a new Service.
const LIMIT: Duration = Duration::from_secs(15);

/// The last result of each operation, and whether it has ever succeeded. Operations take seconds, so one that has just
/// succeeded in the previous experiment, or has never succeeded, is not tried again.
#[derive(Default)]
pub struct Outcomes(Mutex<BTreeMap<Observation, Outcome>>);

#[derive(Clone)]
struct Outcome {
    last: Result<(), Failure>,
    has_worked: bool,
}

impl Outcomes {
    pub fn note(&self, observation: &Observation, result: &Result<Observed, Failure>) {
        if observation.is_sequential() {
            let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            let has_worked: bool =
                result.is_ok() || all.get(observation).is_some_and(|earlier| earlier.has_worked);
            all.insert(
                observation.clone(),
                Outcome { last: result.as_ref().map(drop).map_err(Failure::clone), has_worked },
            );
        }
    }

    fn known(&self, observation: &Observation) -> Option<Result<(), Failure>> {
        let Outcome { last, has_worked } =
            self.0.lock().unwrap_or_else(PoisonError::into_inner).get(observation)?.clone();
        let is_core: bool =
            observation.tested_function().is_some_and(|(function, _)| !function.is_discovered());
        (last.is_ok() || !(has_worked || is_core)).then_some(last)
    }
}

/// The gap for a function, or for one of its nodes or objects, that does not work.
pub(super) fn gap(function: ClusterFunction, subject: Option<&str>, failure: &Failure) -> FunctionGap {
    let is_denied: bool = matches!(failure.status, Some(400 | 403 | 422));
    // A NetworkPolicy or a firewall may keep recoup from an application that works.
    let state: GapState = if failure.class == FailureClass::Observer || is_denied || function.is_of_user() {
        GapState::Unmeasurable
    } else {
        GapState::Broken
    };
    FunctionGap { function, subject: subject.map(str::to_owned), state, why: failure.text().to_owned() }
}

impl KubernetesCluster {
    /// Returns the observations that do not work, each with its gap.
    pub(super) async fn try_streams(&self, streams: &[&Stream]) -> Vec<(Observation, FunctionGap)> {
        let trials: Vec<_> = streams.iter().map(|stream| self.try_stream(stream)).collect();
        let results = streams.iter().zip(join_all(trials).await);
        let failed = results.filter_map(|(Stream { observation, .. }, result)| {
            let (function, subject) = observation.tested_function()?;
            let mut gap: FunctionGap = gap(function, subject, &result.err()?);
            // A managed service, such as EKS, may run no signer for client certificates.
            if (function, gap.state) == (ClusterFunction::CertificateSigning, GapState::Broken)
                && self.fingerprint.hosts_with_role(NodeRole::ControlPlane).next().is_none()
                && self.observer.outcomes.known(observation).is_some()
            {
                (gap.state, gap.why) =
                    (GapState::Absent, "the provider signs no client certificates".to_owned());
            }
            Some((observation.clone(), gap))
        });
        failed.collect()
    }

    async fn try_stream(&self, Stream { observation, rate, .. }: &Stream) -> Result<(), Failure> {
        if let Some(known) = self.observer.outcomes.known(observation) {
            return known;
        }
        let observe = |number: u64| self.observe(observation, Attempt { number, timeout: rate.timeout.0 });
        if observation.is_sequential() {
            // Only a failure that is faster than a second is repeated. The operation itself retries.
            let poll = Poll::new(Duration::from_millis(500), Duration::from_secs(1));
            return poll.retry(|| observe(0), |_| false).await.map(drop);
        }
        let is_of_user: bool =
            observation.tested_function().is_some_and(|(function, _)| function.is_of_user());
        let (requests, in_flight): (u64, usize) =
            if is_of_user { (REQUESTS_TO_USER, 1) } else { (REQUESTS, IN_FLIGHT) };
        let round = || {
            stream::iter((0..requests).map(Ok))
                .try_for_each_concurrent(in_flight, |number: u64| observe(number).map_ok(drop))
        };
        Poll::new(Duration::from_secs(1), LIMIT)
            .retry(round, |failure: &Failure| failure.status == Some(403))
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_is_tried_again_only_if_it_has_stopped_working() {
        let outcomes = Outcomes::default();
        let volumes = Observation::Function { function: ClusterFunction::Volumes, node: None };
        let failure = Failure::new(FailureClass::Unavailable, "no");
        assert_eq!(outcomes.known(&volumes), None);
        for (result, expected) in [
            (Err(failure.clone()), Some(Err(failure.clone()))),
            (Ok(Observed::Answered), Some(Ok(()))),
            (Err(failure), None),
        ] {
            outcomes.note(&volumes, &result);
            assert_eq!(outcomes.known(&volumes), expected);
        }
    }
}
