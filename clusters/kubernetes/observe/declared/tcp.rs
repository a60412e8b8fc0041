//! The `tcp` stream, which connects, optionally sends bytes, and checks the response.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    streams::{Connection, Payload, Tcp},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::{Instant, timeout_at},
};

use super::{route::Route, stream::DeclaredStream};
use crate::{
    Attempt,
    kubernetes::client::failure::{from_transport, timed_out},
};

/// The maximum number of response bytes that are searched for `expect`.
const RESPONSE: usize = 64 * 1024;

pub(super) struct TcpExchangeStream {
    route: Route,
    connection: Connection,
    hello: Vec<u8>,
    send: Vec<u8>,
    expect: Vec<u8>,
    /// The idle keep-alive connections, keyed by the sender pod's address. `None` is the local host.
    keep_alive: Mutex<BTreeMap<Option<IpAddr>, TcpStream>>,
}

impl TcpExchangeStream {
    pub fn new(settings: &Tcp, route: Route) -> TcpExchangeStream {
        let [hello, send, expect] = [&settings.hello, &settings.send, &settings.expect]
            .map(|payload| payload.as_ref().and_then(Payload::bytes).unwrap_or_default());
        TcpExchangeStream {
            route,
            connection: settings.connection,
            hello,
            send,
            expect,
            keep_alive: Mutex::default(),
        }
    }

    fn keep_alive(&self) -> MutexGuard<'_, BTreeMap<Option<IpAddr>, TcpStream>> {
        self.keep_alive.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends the request, and reads the response until it contains the expected bytes.
    async fn exchange(
        &self,
        stream: &mut TcpStream,
        is_new: bool,
        response: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        // Discard the rest of the previous response.
        while !is_new && stream.try_read(&mut [0; 4096]).is_ok_and(|count| count > 0) {
            tokio::task::yield_now().await;
        }
        let hello = if is_new { &self.hello[..] } else { &[] };
        stream.write_all(&[hello, &self.send].concat()).await.map_err(from_transport)?;
        while !self.expect.is_empty() && !response.windows(self.expect.len()).any(|part| part == self.expect)
        {
            if response.len() >= RESPONSE {
                return Err(Failure::new(FailureClass::Rejected, "the response is too long"));
            }
            if stream.read_buf(response).await.map_err(from_transport)? == 0 {
                return Err(Failure::new(FailureClass::Reset, "the server closed the connection"));
            }
        }
        Ok(())
    }
}

/// Replaces the message of `failure` with the last bytes that the server sent, if any. Unprintable bytes
/// become dots.
fn quoting(failure: Failure, response: &[u8]) -> Failure {
    if response.is_empty() {
        return failure;
    }
    let end = response[response.len().saturating_sub(160)..].trim_ascii().iter();
    let text: String =
        end.map(|byte| if (b' '..=b'~').contains(byte) { char::from(*byte) } else { '.' }).collect();
    Failure::new(failure.class, format!("unexpected response: {text}"))
}

#[async_trait]
impl DeclaredStream for TcpExchangeStream {
    async fn attempt(&self, sender_pod: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let deadline = Instant::now() + attempt.timeout;
        let late = |_| timed_out(attempt.timeout);
        let keep_alive = self.keep_alive().remove(&sender_pod);
        let is_new = keep_alive.is_none();
        let mut response = Vec::new();
        let mut stream = match (keep_alive, sender_pod) {
            (Some(keep_alive), _) => keep_alive,
            (_, Some(sender_pod)) => {
                self.route.tunnel(sender_pod, &self.route.pick(attempt.number)?, deadline).await?
            }
            _ => {
                let connecting = TcpStream::connect(self.route.pick(attempt.number)?);
                timeout_at(deadline, connecting).await.map_err(late)?.map_err(from_transport)?
            }
        };
        let outcome = timeout_at(deadline, self.exchange(&mut stream, is_new, &mut response))
            .await
            .map_err(late)
            .flatten();
        if outcome.is_ok() && self.connection == Connection::Kept {
            self.keep_alive().insert(sender_pod, stream);
        }
        self.route.conclude(sender_pod, outcome.map_err(|failure| quoting(failure, &response))).await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use tokio::net::TcpListener;

    use super::*;
    use crate::kubernetes::observe::sender_client::SenderClient;

    #[tokio::test]
    async fn a_kept_connection_says_hello_once_and_fails_once_when_it_ends() {
        let ended = Some("unexpected response: -BYE");
        for (connection, expected) in [("new", [None; 4]), ("kept", [None, None, ended, None])] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let route = Route::fixed(
                "127.0.0.1",
                listener.local_addr().unwrap().port(),
                SenderClient::new().unwrap(),
            );
            tokio::spawn(async move {
                while let Ok((mut client, _)) = listener.accept().await {
                    for (requested, response) in
                        [(&b"\0\xffPING"[..], "+PONG"), (b"PING", "+PONG"), (b"PING", "-BYE\r\n")]
                    {
                        let mut asked = vec![0; requested.len()];
                        if client.read_exact(&mut asked).await.is_err() || asked != requested {
                            break;
                        }
                        client.write_all(response.as_bytes()).await.unwrap();
                    }
                }
            });
            let settings = json!({ "connection": connection, "hello": { "hex": "00 fF" }, "send": "PING", "expect": "PONG" });
            let stream = TcpExchangeStream::new(&serde_json::from_value(settings).unwrap(), route);
            for failure in expected {
                let response =
                    stream.attempt(None, Attempt { number: 0, timeout: Duration::from_secs(10) }).await;
                assert_eq!(response.err().map(|failure| failure.message).as_deref(), failure, "{connection}");
            }
        }
    }
}
