//! Has API servers review a token of a service account. The token is never recorded.

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Conn, Failure, FailureClass, Observed},
    streams::{Namespaced, Token},
};
use serde_json::{Value, json};

use super::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::Api,
            failure::{is_final, observer},
            http::{Call, parse},
        },
        observe::wait::TRY_LIMIT,
        state::KubernetesCluster,
    },
};

/// The lifetime of the token that all attempts use, in seconds: longer than any experiment is likely to be.
const DAY: u32 = 86_400;
/// The shortest lifetime that Kubernetes allows.
const TEN_MINUTES: u32 = 600;

pub(super) struct Reviews {
    api: Arc<Api>,
    account: Namespaced,
    /// The token of all attempts, unless each gets a new one.
    kept: Option<String>,
}

impl Reviews {
    pub async fn open(settings: &Token, cluster: &KubernetesCluster) -> Result<Reviews, Failure> {
        let stream = Reviews { api: Arc::clone(&cluster.api), account: settings.of.clone(), kept: None };
        let kept = if settings.renew { None } else { Some(stream.issue(0, DAY).await?) };
        Ok(Reviews { kept, ..stream })
    }

    /// The status in the answer of the first API server that gives one, from the one with that number on.
    async fn post(&self, first: u64, path: &str, body: &Value) -> Result<Value, Failure> {
        let (mut last, mut all_refuse) = (observer("there is no API server"), true);
        for turn in (first..).take(self.api.servers.len().max(1)) {
            match self.api.in_turn(turn).call(Conn::Reused, Call::post(path, body), TRY_LIMIT).await {
                Ok(answer) => return Ok(parse::<Value>(&answer)?["status"].take()),
                // A server that has just started refuses recoup itself, until it has read the roles.
                Err(failure) => (all_refuse, last) = (all_refuse && is_final(&failure), failure),
            }
        }
        // Silence says nothing about the token.
        Err(if all_refuse { last } else { observer(format!("no API server answers: {last}")) })
    }

    async fn issue(&self, turn: u64, seconds: u32) -> Result<String, Failure> {
        let Namespaced { namespace, name } = &self.account;
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token");
        let status = self.post(turn, &path, &json!({ "spec": { "expirationSeconds": seconds } })).await?;
        status["token"].as_str().map(str::to_owned).ok_or_else(|| observer("the answer has no token"))
    }
}

#[async_trait]
impl DeclaredStream for Reviews {
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let token = match &self.kept {
            Some(token) => token.clone(),
            None => self.issue(attempt.number, TEN_MINUTES).await?,
        };
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let status = self.post(attempt.number + 1, path, &json!({ "spec": { "token": token } })).await?;
        if status["authenticated"] == true {
            return Ok(Observed::Answered);
        }
        Err(Failure::new(
            FailureClass::Rejected,
            format!("401 {}", status["error"].as_str().unwrap_or("Unauthorized")),
        ))
    }
}
