//! Lets sender pods measure by themselves if recoup reaches them only through the API server.

use std::time::Duration;

use recoup_model::{
    cluster::observation::{Failure, Observation},
    probes::Stream,
};
use recoup_node::collection::{CollectRequest, Collected, CollectedAttempt, Cursor, RepeatedRequest};

use super::{sender_client::judge, workload::SenderRequest};
use crate::{cluster::CollectedAttempts, kubernetes::state::KubernetesCluster};

impl KubernetesCluster {
    /// See [`crate::Observer::measuring_node`].
    pub fn find_measuring_node(&self, observation: &Observation) -> Option<String> {
        if !self.sender_pod.client.is_proxied() {
            return None;
        }
        let from = self.sender_pod_request(observation).ok()?.from;
        Some(self.fingerprint.nodes.iter().find(|node| node.address == from)?.name.clone())
    }

    /// See [`crate::Observer::collect`].
    pub async fn collect_attempts(
        &self,
        node: &str,
        streams: &[Stream],
        cursor: Cursor,
    ) -> Result<CollectedAttempts, Failure> {
        let requests: Vec<SenderRequest> = streams
            .iter()
            .map(|stream| self.sender_pod_request(&stream.observation))
            .collect::<Result<_, _>>()?;
        let repeated = streams.iter().zip(&requests).map(|(stream, request)| RepeatedRequest {
            query: self.sender_pod.with_limit(&request.query, stream.rate.timeout.0),
            period: stream.rate.period.0,
            period_in_outage: stream.shortest_period().0,
        });
        let request = CollectRequest { cursor, streams: repeated.collect() };

        let Collected { cursor, now, has_more, attempts } =
            self.sender_pod.collect(self.sender_pod_of(node)?, &request).await?;
        let attempts =
            attempts.into_iter().filter_map(|CollectedAttempt { stream, due, sent, done, result }| {
                let request = requests.get(stream)?;
                let result = judge(result, Duration::ZERO).and_then(|fetched| request.interpret(fetched));
                Some(CollectedAttempt { stream, due, sent, done, result })
            });
        Ok(Collected { cursor, now, has_more, attempts: attempts.collect() })
    }
}
