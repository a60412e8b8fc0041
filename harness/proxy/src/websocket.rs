//! Watches over WebSocket, which the fabric8 Java client uses. Rules affect them like any other watch.

use std::io;

use futures::stream::try_unfold;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::{body::Frame, upgrade::OnUpgrade};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncWriteExt as _, copy, split};

use crate::{
    BoxError, Proxy, boxed, frames::Frames, state::ProxiedRequest, watch, websocket_frames::read_frame,
};

/// Forwards frames until the client, the server or a rule closes the watch.
pub(crate) async fn follow(
    proxy: Proxy,
    seen: ProxiedRequest,
    client: OnUpgrade,
    server: OnUpgrade,
) -> Result<(), BoxError> {
    let (mut from_client, mut to_client) = split(TokioIo::new(client.await?));
    let (from_server, mut to_server) = split(TokioIo::new(server.await?));
    let frames = try_unfold(from_server, |mut server| async move {
        let frame = read_frame(&mut server).await?;
        io::Result::Ok(Some((Frame::data(frame), server)))
    });
    let mut events = watch::under_rules(&proxy, &seen, Frames::WebSocket, boxed(StreamBody::new(frames)));
    let passing = async {
        while let Some(Ok(frame)) = events.frame().await {
            to_client.write_all(&frame.into_data().unwrap_or_default()).await?;
            to_client.flush().await?;
        }
        io::Result::Ok(())
    };
    let passing_until_dead = async {
        tokio::select! {
            passed = passing => passed,
            copied = copy(&mut from_client, &mut to_server) => copied.map(drop),
        }
    };
    match seen.connection.dead.run_until_cancelled(passing_until_dead).await {
        Some(ended) => Ok(ended?),
        None => {
            proxy.hold_dead(&seen.connection).await;
            Ok(())
        }
    }
}
