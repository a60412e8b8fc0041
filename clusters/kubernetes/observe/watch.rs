//! Watches the write probes' objects like an informer: on a separate connection, without a time limit.

use std::{io, time::Duration};

use futures::TryStreamExt;
use http_body_util::BodyExt;
use hyper::StatusCode;
use recoup_model::{
    cluster::observation::{Conn, Failure, FailureClass},
    record::event::WatchEvent,
};
use serde::Deserialize;
use tokio::{io::AsyncBufReadExt, time::timeout};
use tokio_util::io::StreamReader;

use super::writes::{self, Versioned};
use crate::{
    WatchCallback,
    kubernetes::client::{
        api::{REQUEST_TIMEOUT, Server},
        failure::{from_status, from_transport, timed_out},
        http::{Call, METADATA_LIST, METADATA_ONLY, parse, read, successful},
    },
};

/// The `timeoutSeconds` of a watch, after which the server closes it normally.
const WATCH_TIMEOUT_SECONDS: u32 = 3600;

#[derive(Deserialize)]
struct Status {
    #[serde(default)]
    code: u16,
    #[serde(default)]
    message: String,
}

/// One event of a watch response.
#[derive(Deserialize)]
#[serde(tag = "type", content = "object", rename_all = "UPPERCASE")]
enum Line {
    Added(Versioned),
    Modified(Versioned),
    Deleted(Versioned),
    Bookmark(Versioned),
    Error(Status),
}

/// See [`crate::WriteHistory::watch`].
pub async fn watch(server: &Server, after: Option<u64>, tell: WatchCallback<'_>) -> Result<(), Failure> {
    watch_collection(server, &writes::collection(), after, Duration::MAX, tell).await
}

/// Watches any `collection`, whose path must end with a selector. The server must send the response headers
/// within `opening`.
pub(super) async fn watch_collection(
    server: &Server,
    collection: &str,
    after: Option<u64>,
    opening: Duration,
    tell: WatchCallback<'_>,
) -> Result<(), Failure> {
    let requests = server.requests.with_own_connections();
    let revision = match after {
        Some(revision) => revision,
        None => {
            let call = Call::get(collection).accept(METADATA_LIST);
            let list = async { read(successful(requests.send(Conn::Reused, call).await?).await?).await };
            let list = timeout(REQUEST_TIMEOUT, list).await.map_err(|_| timed_out(REQUEST_TIMEOUT))??;
            let revision = parse::<Versioned>(&list)?.revision()?;
            tell(WatchEvent::Listed { revision });
            revision
        }
    };
    let path = format!(
        "{collection}&watch=true&allowWatchBookmarks=true&timeoutSeconds={WATCH_TIMEOUT_SECONDS}&resourceVersion={revision}"
    );
    let response = requests.send(Conn::Reused, Call::get(path).accept(METADATA_ONLY));
    let response = timeout(opening, response).await.map_err(|_| timed_out(opening))??;
    if response.status() == StatusCode::GONE {
        tell(WatchEvent::Expired);
        return Ok(());
    }
    let body =
        timeout(REQUEST_TIMEOUT, successful(response)).await.map_err(|_| timed_out(REQUEST_TIMEOUT))??;
    tell(WatchEvent::Opened { after: revision });
    let mut lines = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
    let mut line = Vec::new();
    while lines.read_until(b'\n', &mut line).await.map_err(from_transport)? > 0 {
        if !line.ends_with(b"\n") {
            return Err(Failure::new(FailureClass::Malformed, "the watch closed in the middle of an event"));
        }
        let news = match parse::<Line>(&line)? {
            Line::Added(object) | Line::Modified(object) | Line::Deleted(object) => {
                WatchEvent::Changed { revisions: vec![object.revision()?] }
            }
            Line::Bookmark(object) => WatchEvent::Bookmark { revision: object.revision()? },
            Line::Error(status) if status.code == StatusCode::GONE => {
                tell(WatchEvent::Expired);
                return Ok(());
            }
            Line::Error(status) => return Err(from_status(status.code, status.message.as_bytes())),
        };
        tell(news);
        line.clear();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{query_param, query_param_is_missing},
    };

    use super::*;
    use crate::kubernetes::example::server;

    fn event(kind: &str, revision: u64) -> String {
        format!(
            "{{\"type\":\"{kind}\",\"object\":{{\"kind\":\"PartialObjectMetadata\",\"metadata\":{{\"name\":\"w\",\"resourceVersion\":\"{revision}\"}}}}}}\n"
        )
    }

    const TOO_OLD: &str = "{\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"code\":410,\"reason\":\"Expired\",\"message\":\"too old resource version: 1 (9)\"}}\n";

    fn changed(news: &[WatchEvent]) -> Vec<u64> {
        let of = |news: &WatchEvent| match news {
            WatchEvent::Changed { revisions } => revisions.clone(),
            _ => Vec::new(),
        };
        news.iter().flat_map(of).collect()
    }

    async fn watched(mock: &MockServer, after: Option<u64>) -> (Vec<WatchEvent>, Result<(), Failure>) {
        let news = Mutex::new(Vec::new());
        let ended = watch(&server(&mock.uri()), after, &|one| news.lock().unwrap().push(one)).await;
        (news.into_inner().unwrap(), ended)
    }

    /// Returns the events of a watch from revision 4 if the server sends `lines`.
    async fn read(lines: String) -> (Vec<WatchEvent>, Result<(), Failure>) {
        let mock = MockServer::start().await;
        let response = ResponseTemplate::new(200).set_body_string(lines);
        Mock::given(query_param("resourceVersion", "4")).respond_with(response).mount(&mock).await;
        let (mut news, ended) = watched(&mock, Some(4)).await;
        assert_eq!(news.remove(0), WatchEvent::Opened { after: 4 });
        (news, ended)
    }

    #[tokio::test]
    async fn events_keep_the_servers_order_and_an_expiry_ends_the_watch() {
        let lines = [event("ADDED", 5), event("BOOKMARK", 9), event("DELETED", 11), TOO_OLD.to_owned()];
        let (news, ended) = read(lines.concat()).await;
        let changed = |revision| WatchEvent::Changed { revisions: vec![revision] };
        let expected = [changed(5), WatchEvent::Bookmark { revision: 9 }, changed(11), WatchEvent::Expired];
        assert_eq!((&news[..], ended), (&expected[..], Ok(())));
    }

    #[tokio::test]
    async fn an_unparsable_line_is_a_failure_and_earlier_events_are_kept() {
        for (bad, class) in [
            ("{\"type\":\"GUESSED\",\"object\":{}}\n".to_owned(), FailureClass::Malformed),
            (event("MODIFIED", 6).replace("\"6\"", "\"six\""), FailureClass::Malformed),
            (event("MODIFIED", 6).trim_end().to_owned(), FailureClass::Malformed),
            (TOO_OLD.replace("410", "500"), FailureClass::Unavailable),
        ] {
            let (news, ended) = read(event("MODIFIED", 5) + &bad).await;
            assert_eq!(changed(&news), [5], "{bad}");
            assert_eq!(ended.unwrap_err().class, class, "{bad}");
        }
    }

    #[tokio::test]
    async fn a_watch_lists_first_and_goes_on_from_there() {
        let mock = MockServer::start().await;
        let list = serde_json::json!({"kind": "PartialObjectMetadataList", "metadata": {"resourceVersion": "40"}, "items": []});
        Mock::given(query_param_is_missing("watch"))
            .respond_with(ResponseTemplate::new(200).set_body_json(list))
            .expect(1)
            .mount(&mock)
            .await;
        let events = event("MODIFIED", 41) + &event("MODIFIED", 43);
        Mock::given(query_param("resourceVersion", "40"))
            .respond_with(ResponseTemplate::new(200).set_body_string(events))
            .mount(&mock)
            .await;
        let (news, ended) = watched(&mock, None).await;
        assert_eq!(news[..2], [WatchEvent::Listed { revision: 40 }, WatchEvent::Opened { after: 40 }]);
        assert_eq!((changed(&news), ended), (vec![41, 43], Ok(())));
    }

    #[tokio::test]
    async fn a_revision_that_is_gone_is_an_expiry_and_a_refusal_a_failure() {
        let mock = MockServer::start().await;
        Mock::given(query_param("resourceVersion", "1"))
            .respond_with(ResponseTemplate::new(410))
            .mount(&mock)
            .await;
        Mock::given(query_param("resourceVersion", "2"))
            .respond_with(ResponseTemplate::new(503))
            .mount(&mock)
            .await;
        assert_eq!(watched(&mock, Some(1)).await, (vec![WatchEvent::Expired], Ok(())));
        let (news, ended) = watched(&mock, Some(2)).await;
        assert!(news.is_empty(), "{news:?}");
        assert_eq!(ended.unwrap_err().class, FailureClass::Unavailable);
    }
}
