//! Runs a command in a pod through the `exec` subresource, with the WebSocket subprotocol
//! `v4.channel.k8s.io`. See `StreamProtocolV4Name` in
//! <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/remotecommand/constants.go>.
//!
//! The API server and the kubelet proxy this protocol version to the container runtime, which responds to
//! pings. recoup uses the pings to distinguish a hanging command from a stalled connection.

use std::time::Duration;

use futures::{SinkExt as _, TryStreamExt as _};
use hyper::{StatusCode, body::Bytes};
use hyper_util::rt::TokioIo;
use recoup_model::cluster::observation::{Conn, Failure};
use recoup_node::pod_command::{ExecResult, Finished, OUTPUT, PodCommand};
use reqwest::Url;
use serde_json::Value;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, timeout_at},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{Message, protocol::Role},
};

use super::{
    api::Server,
    failure::{from_transport, observer},
    http::{Call, successful},
};

const UPGRADE: &[(&str, &str)] = &[
    ("connection", "Upgrade"),
    ("upgrade", "websocket"),
    ("sec-websocket-version", "13"),
    ("sec-websocket-key", "cmVjb3VwIHBvZCBleGVjIQ=="),
    ("sec-websocket-protocol", "v4.channel.k8s.io"),
];
/// A ping is sent after this long without a frame.
const QUIET: Duration = Duration::from_millis(200);
/// The connection counts as stalled if a pong takes this much longer than connecting did.
const STALLED: Duration = Duration::from_millis(500);

/// A running command. The API offers no way to terminate the command.
pub struct RemoteCommand<S> {
    socket: WebSocketStream<S>,
    /// How long the socket may stay silent despite pings.
    stall_timeout: Duration,
    /// Standard output, standard error and the status.
    channels: [Vec<u8>; 3],
}

/// Starts a command on a new connection.
pub async fn start(
    server: &Server,
    PodCommand { namespace, pod, container, words, .. }: &PodCommand,
) -> Result<RemoteCommand<impl AsyncRead + AsyncWrite + Send + Unpin + use<>>, Failure> {
    let mut url = Url::parse("query:?stdout=true&stderr=true").map_err(observer)?;
    url.query_pairs_mut()
        .append_pair("container", container)
        .extend_pairs(words.iter().map(|word| ("command", word)));
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/exec?{}", url.query().unwrap_or_default());
    let began = Instant::now();
    let response =
        server.requests.send(Conn::New, Call { headers: UPGRADE, accept: "*/*", ..Call::get(path) }).await?;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return successful(response)
            .await
            .and(Err(observer("the API server did not upgrade the connection to a WebSocket")));
    }
    let socket = TokioIo::new(hyper::upgrade::on(response).await.map_err(from_transport)?);
    Ok(RemoteCommand::new(socket, began.elapsed()).await)
}

impl<S: AsyncRead + AsyncWrite + Unpin> RemoteCommand<S> {
    async fn new(socket: S, connecting: Duration) -> RemoteCommand<S> {
        let socket = WebSocketStream::from_raw_socket(socket, Role::Client, None).await;
        let stall_timeout = QUIET + STALLED + connecting;
        RemoteCommand { socket, stall_timeout, channels: Default::default() }
    }

    /// Waits until the command exits or `deadline` passes.
    ///
    /// # Errors
    /// If the connection breaks or stalls, which says nothing about the command.
    pub async fn wait(&mut self, deadline: Instant) -> Result<ExecResult, Failure> {
        let began = Instant::now();
        let mut heard = began;
        let status = loop {
            match timeout_at(deadline.min(Instant::now() + QUIET), self.receive()).await {
                Ok(received) => heard = received.map(|()| Instant::now())?,
                // If the other side has closed, its last frames can still be read.
                Err(_) => drop(self.socket.send(Message::Ping(Bytes::new())).await),
            }
            if let Some(status) = self.status() {
                let mut causes = status["details"]["causes"].as_array().into_iter().flatten();
                let code = causes.find(|cause| cause["reason"] == "ExitCode");
                let code = code.and_then(|cause| cause["message"].as_str()?.parse().ok());
                match code.or((status["status"] == "Success").then_some(0)) {
                    None => {
                        return Ok(ExecResult::NotStarted(
                            status["message"].as_str().unwrap_or_default().to_owned(),
                        ));
                    }
                    code => break code,
                }
            }
            let is_over = Instant::now() >= deadline;
            if heard.elapsed() > self.stall_timeout
                || is_over && heard.elapsed() * 2 > began.elapsed().max(QUIET * 3)
            {
                return Err(observer("the exec connection stalled"));
            }
            if is_over {
                break None;
            }
        };
        let [stdout, stderr, _] =
            self.channels.each_ref().map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        Ok(ExecResult::Finished(Finished { status, stdout, stderr, took: began.elapsed() }))
    }

    /// Waits until the command exits or its connection closes.
    pub async fn wait_for_exit(mut self) {
        while self.status().is_none() && self.receive().await.is_ok() {}
    }

    fn status(&self) -> Option<Value> {
        serde_json::from_slice(&self.channels[2]).ok()
    }

    /// Reads one message. This method is cancel safe.
    async fn receive(&mut self) -> Result<(), Failure> {
        match self.socket.try_next().await.map_err(observer)? {
            None | Some(Message::Close(_)) => {
                return Err(observer("the exec connection closed before the command exited"));
            }
            Some(Message::Binary(ref frame)) if let [number @ 1..=3, data @ ..] = &frame[..] => {
                let channel = &mut self.channels[usize::from(number - 1)];
                channel.extend(&data[..data.len().min(OUTPUT - channel.len())]);
            }
            Some(_) => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::cluster::observation::FailureClass;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Returns the exit code and the output if the runtime sends `messages` and then responds to `pongs`
    /// pings.
    async fn ended(messages: &[&str], pongs: usize) -> Result<(Option<i32>, String), FailureClass> {
        let (client, mut runtime) = tokio::io::duplex(4096);
        for message in messages {
            let head = [[0x82, 126], (message.len() as u16).to_be_bytes()].concat();
            runtime.write_all(&[&head, message.as_bytes()].concat()).await.unwrap();
        }
        tokio::spawn(async move {
            for number in 0.. {
                runtime.read_exact(&mut [0; 6]).await?;
                runtime.write_all(if number < pongs { &[0x8a, 0] } else { &[] }).await?;
            }
            std::io::Result::Ok(())
        });
        match RemoteCommand::new(client, Duration::ZERO)
            .await
            .wait(Instant::now() + Duration::from_secs(5))
            .await
        {
            Ok(ExecResult::Finished(ended)) => Ok((ended.status, ended.stdout)),
            other => Err(other.unwrap_err().class),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_is_late_only_if_the_way_to_it_still_responds() {
        let success = ["\x01", "\x01a", "\x02x", "\x01b", "\x03{\"status\":\"Success\"}"];
        assert_eq!(ended(&success, 0).await, Ok((Some(0), "ab".into())));
        let failure = "\x03{\"details\":{\"causes\":[{\"reason\":\"ExitCode\",\"message\":\"7\"}]}}";
        assert_eq!(ended(&[failure], 0).await, Ok((Some(7), String::new())));
        assert_eq!(ended(&["\x01a"], 99).await, Ok((None, "a".into())));
        assert_eq!(ended(&["\x01a"], 3).await, Err(FailureClass::Observer));
    }
}
