//! Checks with a TokenReview that the API servers accept a ServiceAccount token. The token is never recorded.

use std::{net::IpAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Conn, Failure, Observed},
    streams::{Namespaced, Token},
};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::stream::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::client::{
        api::{Api, REQUEST_TIMEOUT},
        failure::{is_final, observer},
        http::{Call, parse},
    },
};

/// The lifetime of the token that all attempts use, in seconds: longer than any experiment is likely to be.
const DAY: u32 = 86_400;
/// The shortest token lifetime that Kubernetes allows; see `ValidateTokenRequest` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/apis/authentication/validation/validation.go>.
const TEN_MINUTES: u32 = 600;

/// The time budget of one attempt. Signing is slow on a busy API server, but a hanging server must leave time
/// for a request to another server.
struct Limit {
    each: Duration,
    end: Instant,
}

impl Limit {
    /// The budget expires shortly before `timeout`, because a timeout would count as a rejected token.
    fn of(timeout: Duration) -> Limit {
        Limit { each: timeout / 2, end: Instant::now() + timeout * 9 / 10 }
    }

    /// The time limit of the next request.
    fn next(&self) -> Duration {
        self.each.min(self.end.saturating_duration_since(Instant::now()))
    }
}

pub(super) struct TokenStream {
    api: Arc<Api>,
    account: Namespaced,
    /// The token that all attempts use, or `None` if each attempt requests a new token.
    shared_token: Option<String>,
}

impl TokenStream {
    pub async fn open(settings: &Token, api: &Arc<Api>) -> Result<TokenStream, Failure> {
        let stream = TokenStream { api: Arc::clone(api), account: settings.of.clone(), shared_token: None };
        let shared_token = if settings.renew {
            None
        } else {
            Some(stream.issue(0, DAY, &Limit::of(REQUEST_TIMEOUT)).await?)
        };
        Ok(TokenStream { shared_token, ..stream })
    }

    /// Posts `body` to the API servers in turn, starting with server number `first`. Returns the `status`
    /// field of the first successful response.
    async fn post(&self, first: u64, path: &str, body: &Value, limit: &Limit) -> Result<Value, Failure> {
        let mut last = observer("there is no API server");
        let mut all_reject = true;
        for turn in (first..).take(self.api.servers.len().max(1)) {
            match self.api.in_turn(turn).call(Conn::Reused, Call::post(path, body), limit.next()).await {
                Ok(response) => return Ok(parse::<Value>(&response)?["status"].take()),
                // An API server that has just started denies recoup's own requests until it has loaded the
                // RBAC roles.
                Err(failure) => (all_reject, last) = (all_reject && is_final(&failure), failure),
            }
        }
        // A missing response says nothing about the token.
        Err(if all_reject { last } else { observer(format!("no API server responded: {last}")) })
    }

    async fn issue(&self, turn: u64, seconds: u32, limit: &Limit) -> Result<String, Failure> {
        let Namespaced { namespace, name } = &self.account;
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token");
        let status =
            self.post(turn, &path, &json!({ "spec": { "expirationSeconds": seconds } }), limit).await?;
        status["token"]
            .as_str()
            .map(str::to_owned)
            .ok_or_else(|| observer("the TokenRequest response contains no token"))
    }
}

#[async_trait]
impl DeclaredStream for TokenStream {
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let limit = Limit::of(attempt.timeout);
        let token = match &self.shared_token {
            Some(token) => token.clone(),
            None => self.issue(attempt.number, TEN_MINUTES, &limit).await?,
        };
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let status =
            self.post(attempt.number + 1, path, &json!({ "spec": { "token": token } }), &limit).await?;
        if status["authenticated"] == true {
            return Ok(Observed::Answered);
        }
        Err(Failure::answered(401, status["error"].as_str().unwrap_or("Unauthorized")).shortened())
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::observation::FailureClass;
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::method};

    use super::*;
    use crate::kubernetes::example::cluster;

    #[tokio::test]
    async fn a_busy_server_gets_half_of_the_timeout_and_a_silent_one_refuses_no_token() {
        let server = MockServer::start().await;
        let response =
            ResponseTemplate::new(201).set_body_json(json!({ "status": { "authenticated": true } }));
        Mock::given(method("POST"))
            .respond_with(response.set_delay(Duration::from_millis(1100)))
            .mount(&server)
            .await;
        let account = Namespaced { namespace: "a".into(), name: "b".into() };
        let stream = TokenStream {
            api: cluster(&server.uri(), true).api,
            account,
            shared_token: Some("token".into()),
        };
        let within = async |seconds| {
            let attempt = Attempt { number: 0, timeout: Duration::from_secs(seconds) };
            stream.attempt(None, attempt).await.map_err(|failure| failure.class)
        };
        assert_eq!(
            tokio::join!(within(60), within(1)),
            (Ok(Observed::Answered), Err(FailureClass::Observer))
        );
    }
}
