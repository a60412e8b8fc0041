//! Notifies a webhook when an experiment changes between pass and fail.

use std::time::Duration;

use anyhow::Result;
use reqwest::{Client, Url};
use serde_json::Value;
use tokio::{
    runtime::Handle,
    sync::mpsc,
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::http::{self, HttpError};
use crate::output::terminal::terminal;

const MAX_ATTEMPTS: u32 = 6;
/// The initial backoff, which doubles after each attempt.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The maximum number of queued messages.
const QUEUE: usize = 100;
/// How long to wait for queued messages when the watch exits.
const LAST_LIMIT: Duration = Duration::from_secs(20);

/// Sends messages in order, in a background task.
pub struct Webhook {
    queue: mpsc::Sender<Value>,
    sending: JoinHandle<()>,
}

impl Webhook {
    /// Starts the background task. `lost` is called for each message that could not be delivered.
    pub fn start(url: Url, runtime: &Handle, lost: impl Fn() + Send + 'static) -> Result<Webhook> {
        let client = http::client(&url)?;
        let (queue, mut messages) = mpsc::channel(QUEUE);
        let sending = runtime.spawn(async move {
            while let Some(message) = messages.recv().await {
                if let Err(why) = deliver(&client, &url, &message, FIRST_PAUSE).await {
                    terminal().say(&format!("warning: a webhook message was not delivered: {why}"));
                    lost();
                }
            }
        });
        Ok(Webhook { queue, sending })
    }

    pub fn send(&self, message: Value) {
        if self.queue.try_send(message).is_err() {
            terminal().say("warning: a webhook message was not delivered: the queue is full");
        }
    }

    /// Waits for the queued messages. Must be called in the runtime that was passed to [`Webhook::start`].
    pub async fn finish(self) {
        drop(self.queue);
        if timeout(LAST_LIMIT, self.sending).await.is_err() {
            terminal().say("warning: the last messages to the webhook were not delivered");
        }
    }
}

/// The last failed attempt to deliver a message.
#[derive(Debug, thiserror::Error)]
#[error("{source} (attempt {attempt})")]
struct DeliveryError {
    attempt: u32,
    source: HttpError,
}

async fn deliver(
    client: &Client,
    url: &Url,
    message: &Value,
    mut pause: Duration,
) -> Result<(), DeliveryError> {
    let mut attempt: u32 = 0;
    loop {
        attempt += 1;
        let source = match client.post(url.clone()).json(message).send().await {
            Ok(response) if response.status().is_success() => return Ok(()),
            Ok(response) => HttpError::Status(response.status()),
            Err(error) => HttpError::transport(error),
        };
        if !source.is_transient() || attempt == MAX_ATTEMPTS {
            return Err(DeliveryError { attempt, source });
        }
        sleep(pause).await;
        pause *= 2;
    }
}

#[cfg(test)]
mod tests {
    use wiremock::{Mock, MockServer, ResponseTemplate, matchers::method};

    use super::*;

    #[tokio::test]
    async fn a_message_is_sent_again_only_if_that_may_help_and_not_for_ever() {
        for (status, failures, is_delivered, sent) in
            [(503, 2, true, 3), (503, 99, false, 6), (404, 1, false, 1)]
        {
            let server = MockServer::start().await;
            Mock::given(method("POST"))
                .respond_with(ResponseTemplate::new(status))
                .up_to_n_times(failures)
                .mount(&server)
                .await;
            Mock::given(method("POST")).respond_with(ResponseTemplate::new(204)).mount(&server).await;
            let url = server.uri().parse().unwrap();
            let delivered = deliver(&http::client(&url).unwrap(), &url, &Value::Null, Duration::ZERO).await;
            assert_eq!(
                (delivered.is_ok(), server.received_requests().await.unwrap().len()),
                (is_delivered, sent)
            );
        }
    }
}
