//! Forwards the events of a watch to the client, and injects watch faults.

use std::{collections::VecDeque, time::Duration};

use futures::stream::unfold;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::{
    Response,
    body::{Bytes, Frame},
    header::CONTENT_TYPE,
};
use recoup_model::{faults::WatchFault, record::request::EndedBy};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};

use crate::{Body, BoxError, Proxy, boxed, frames::Frames, rule::WatchInjection, state::ProxiedRequest};

/// The maximum number of delayed chunks buffered per watch. Further chunks wait at the server, which delays
/// them more.
const MOST_HELD: usize = 4096;

/// A chunk of the response body, an error, or `None` at the end of the body.
type Part = Option<Result<Bytes, BoxError>>;

struct Watch {
    proxy: Proxy,
    id: u64,
    /// The server's response body. `None` once it has ended or a rule has ended the watch.
    server: Option<Body>,
    frames: Frames,
    injections: mpsc::UnboundedReceiver<WatchInjection>,
    injection: Option<WatchInjection>,
    /// The delayed chunks, each with the time at which it is due.
    held: VecDeque<(Instant, Part)>,
    /// Set once the last chunk was sent to the client.
    ended_by: Option<EndedBy>,
}

/// Wraps the response of an accepted watch, so that rules can affect its body.
pub(crate) fn follow(proxy: &Proxy, seen: &ProxiedRequest, response: Response<Body>) -> Response<Body> {
    let frames = Frames::of(response.headers().get(CONTENT_TYPE).map_or(&[], |content| content.as_bytes()));
    response.map(|server| under_rules(proxy, seen, frames, server))
}

/// Returns a body that yields the server's events with the rules applied.
pub(crate) fn under_rules(proxy: &Proxy, seen: &ProxiedRequest, frames: Frames, server: Body) -> Body {
    let watch = Watch {
        proxy: proxy.clone(),
        id: seen.id,
        server: Some(server),
        frames,
        injections: proxy.state().open_watch(seen),
        injection: None,
        held: VecDeque::new(),
        ended_by: None,
    };
    boxed(StreamBody::new(unfold(watch, |mut watch| async move {
        let part = watch.next().await?;
        Some((part.map(Frame::data), watch))
    })))
}

impl Watch {
    async fn next(&mut self) -> Part {
        if self.ended_by.is_some() {
            return None;
        }
        let part = loop {
            let ends = |injection: &mut WatchInjection| match injection.fault {
                WatchFault::Cut | WatchFault::Silent => true,
                WatchFault::Expired => !self.frames.is_inside(),
                WatchFault::Late(_) => false,
            };
            if let Some(injection) = self.injection.take_if(ends) {
                return self.end(injection).await;
            }
            let due = self.held.front().map(|(due, _)| *due);
            // Release delayed events when the experiment finishes, so that they do not affect the next one.
            let released =
                self.injection.as_ref().map(|injection| injection.released.clone()).unwrap_or_default();
            let server = if self.held.len() < MOST_HELD { self.server.as_mut() } else { None };
            tokio::select! {
                biased;
                Some(injection) = self.injections.recv() => self.injection = Some(injection),
                _ = released.run_until_cancelled(sleep_until(due.unwrap_or_else(Instant::now))), if due.is_some() => {
                    break self.held.pop_front().and_then(|(_, part)| part);
                }
                part = read(server) => {
                    if !matches!(part, Some(Ok(_))) {
                        self.server = None;
                    }
                    match self.delay() {
                        None if self.held.is_empty() => break part,
                        delay => self.held.push_back((Instant::now() + delay.unwrap_or_default(), part)),
                    }
                }
            }
        };
        match &part {
            Some(Ok(bytes)) => self.frames.pass(bytes),
            _ => self.ended_by = Some(EndedBy::Server),
        }
        part
    }

    fn delay(&self) -> Option<Duration> {
        match &self.injection {
            Some(WatchInjection { fault: WatchFault::Late(delay), until: Some(until), .. })
                if !until.is_cancelled() =>
            {
                Some(delay.0)
            }
            _ => None,
        }
    }

    /// Stays silent for as long as the fault requires, and then returns the last chunk: a 410 event or an
    /// error.
    async fn end(&mut self, injection: WatchInjection) -> Part {
        self.server = None;
        match (injection.fault, injection.until) {
            (WatchFault::Silent | WatchFault::Expired, Some(until)) => until.cancelled().await,
            (WatchFault::Silent, None) => injection.released.cancelled().await,
            _ => {}
        }
        self.ended_by = Some(EndedBy::Rule);
        let gone = if injection.fault == WatchFault::Expired { self.frames.gone() } else { None };
        Some(gone.ok_or_else(|| "a rule disconnected the watch".into()))
    }
}

/// Reads the next chunk from the server. Never completes if `server` is `None`.
async fn read(server: Option<&mut Body>) -> Part {
    let Some(server) = server else { return std::future::pending().await };
    Some(server.frame().await?.map(|frame| frame.into_data().unwrap_or_default()))
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.proxy.state().close_watch(self.id, self.ended_by.unwrap_or(EndedBy::Client));
    }
}
