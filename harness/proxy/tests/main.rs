//! Tests the proxy between a client and a fake API server, both in this process.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::{
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{StreamExt as _, channel::mpsc};
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::{
    Request, Response,
    body::{Bytes, Frame, Incoming},
    client::conn::{http1, http2},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use recoup_model::{record::event::Event, time::Offset};
use recoup_proxy::{LocalProxy, ObserverGuard, Proxy, Rule, RuleGuard};
use serde_json::{Value, json};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

const PODS: &str = "/api/v1/namespaces/db/pods";
const WATCH: &str = "/api/v1/namespaces/db/pods?watch=1";
/// How long a test waits to confirm that nothing arrives.
const SILENCE: Duration = Duration::from_millis(300);

struct Bench {
    proxy: Proxy,
    local: LocalProxy,
    /// The method and URL of each request that the fake API server received.
    received: Arc<Mutex<Vec<String>>>,
    watches: Arc<Mutex<Vec<mpsc::UnboundedSender<&'static str>>>>,
    events: Arc<Mutex<Vec<Event>>>,
    /// The body of each request.
    body: &'static str,
    _observing: ObserverGuard,
}

impl Bench {
    fn new() -> Bench {
        let proxy = Proxy::default();
        let received = Arc::<Mutex<Vec<_>>>::default();
        let watches = Arc::<Mutex<Vec<_>>>::default();
        let events = Arc::<Mutex<Vec<_>>>::default();
        let log = Arc::clone(&received);
        let open = Arc::clone(&watches);
        let told = Arc::clone(&events);
        let local = LocalProxy::start(&proxy, "db", move |request: Request<Bytes>| {
            assert!(!request.headers().contains_key("authorization"));
            log.lock().unwrap().push(format!("{} {}", request.method(), request.uri()));
            let body = if request.uri() == WATCH {
                let (sender, events) = mpsc::unbounded();
                open.lock().unwrap().push(sender);
                StreamBody::new(
                    events.map(|event: &'static str| Ok::<_, Infallible>(Frame::data(Bytes::from(event)))),
                )
                .boxed_unsync()
            } else {
                Full::from("{}").boxed_unsync()
            };
            let status = if request.uri().path().ends_with("/missing") { 404 } else { 200 };
            std::future::ready(
                Response::builder().status(status).header("content-type", "application/json").body(body),
            )
        });
        let _observing = proxy.observe(|_| Offset(0), move |event| told.lock().unwrap().push(event));
        Bench { proxy, local: local.unwrap(), received, watches, events, body: "", _observing }
    }

    fn arm(&self, mut settings: Value) -> RuleGuard {
        settings.as_object_mut().unwrap().entry("of").or_insert("local".into());
        let settings = serde_json::from_value(settings).unwrap();
        self.proxy.arm(Rule { step: 1, settings, nodes: Vec::new(), pod: None, seed: 7, revision: 50 })
    }

    fn publish(&self, event: &'static str) {
        self.watches.lock().unwrap().retain(|watch| watch.unbounded_send(event).is_ok());
    }

    /// Sends a request on a new connection.
    async fn send_as(
        &self,
        token: &str,
        is_h2: bool,
        method: &str,
        path: &str,
    ) -> hyper::Result<Response<Incoming>> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(self.local.certificate().to_vec().into()).unwrap();
        let tls = rustls::ClientConfig::builder_with_provider(recoup_transport::crypto::provider().into());
        let tls = tls
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let tcp = TcpStream::connect(self.local.url().trim_start_matches("https://")).await.unwrap();
        let connecting =
            tokio_rustls::TlsConnector::from(Arc::new(tls)).connect("127.0.0.1".try_into().unwrap(), tcp);
        let io = TokioIo::new(connecting.await.unwrap());
        let request = Request::builder().method(method).uri(format!("{}{path}", self.local.url()));
        let request = request
            .header("authorization", format!("Bearer {token}"))
            .body(Full::<Bytes>::from(self.body))
            .unwrap();
        if is_h2 {
            let (mut sender, connection) = http2::handshake(TokioExecutor::new(), io).await?;
            tokio::spawn(connection);
            return sender.send_request(request).await;
        }
        let (mut sender, connection) = http1::handshake(io).await?;
        tokio::spawn(connection);
        sender.send_request(request).await
    }

    async fn send(&self, method: &str, path: &str) -> hyper::Result<Response<Incoming>> {
        self.send_as(self.local.token(), false, method, path).await
    }

    async fn status(&self, method: &str, path: &str) -> Option<u16> {
        self.send(method, path).await.ok().map(|response| response.status().as_u16())
    }
}

async fn next(watch: &mut Response<Incoming>) -> Option<String> {
    let bytes = watch.frame().await?.ok()?.into_data().unwrap();
    Some(String::from_utf8(bytes.to_vec()).unwrap())
}

async fn hits(armed: RuleGuard) -> u32 {
    let now = CancellationToken::new();
    now.cancel();
    armed.finish(&now).await
}

#[tokio::test]
async fn only_the_holder_of_the_token_reaches_the_api_and_nothing_secret_is_reported() {
    let bench = Bench::new();
    let path = format!("{PODS}/a/exec?command=password");
    for is_h2 in [false, true] {
        assert_eq!(bench.send_as("guessed", is_h2, "POST", &path).await.unwrap().status(), 401);
        assert_eq!(bench.send_as(bench.local.token(), is_h2, "POST", &path).await.unwrap().status(), 200);
    }
    assert_eq!(*bench.received.lock().unwrap(), [format!("POST {path}"), format!("POST {path}")]);
    let recorded = serde_json::to_string(&*bench.events.lock().unwrap()).unwrap();
    assert_eq!(recorded.matches(r#""subresource":"exec""#).count(), 2, "{recorded}");
    assert!(!recorded.contains("password") && !recorded.contains(bench.local.token()), "{recorded}");
}

#[tokio::test]
async fn a_rule_hits_the_matches_from_the_nth_on_and_they_do_not_reach_the_api() {
    let bench = Bench::new();
    let _other = bench.arm(json!({"of": "kubelet", "answer": 500}));
    let armed = bench.arm(json!({"match": {"verb": "list"}, "answer": 403, "nth": 2, "times": 2}));
    let mut statuses = Vec::new();
    for method in ["GET", "POST", "GET", "GET", "GET"] {
        statuses.push(bench.status(method, PODS).await.unwrap());
    }
    assert_eq!((statuses, bench.received.lock().unwrap().len()), (vec![200, 200, 403, 403, 200], 3));
    drop(armed);
}

#[tokio::test]
async fn a_share_hits_about_that_many() {
    let bench = Bench::new();
    let armed = bench.arm(json!({"answer": 500, "share": "25%", "for": "1m"}));
    for _ in 0..60 {
        bench.status("GET", PODS).await;
    }
    let hits = hits(armed).await;
    assert!((7..=23).contains(&hits) && bench.received.lock().unwrap().len() == 60 - hits as usize, "{hits}");
}

#[tokio::test]
async fn refusals_look_like_those_of_their_senders() {
    let bench = Bench::new();
    for (settings, content, words) in [
        (json!({"answer": 429}), "text/plain; charset=utf-8", "Too many requests"),
        (json!({"answer": 409}), "application/json", r#""reason":"AlreadyExists""#),
        (json!({"answer": 502}), "text/html", "502 Bad Gateway"),
        (json!({"answer": 503, "from": "loadBalancer"}), "text/html", "503 Service Unavailable"),
    ] {
        let _armed = bench.arm(settings.clone());
        let response = bench.send("POST", PODS).await.unwrap();
        assert_eq!(response.headers()["content-type"], content);
        assert_eq!(response.headers().contains_key("retry-after"), settings["answer"] == 429);
        let body = response.collect().await.unwrap().to_bytes();
        assert!(String::from_utf8_lossy(&body).contains(words), "{body:?}");
    }
}

#[tokio::test]
async fn only_the_response_to_a_write_that_was_applied_is_lost() {
    let bench = Bench::new();
    let armed = bench.arm(json!({"answer": "lost"}));
    assert_eq!(bench.status("GET", PODS).await, Some(200));
    assert_eq!(bench.status("DELETE", &format!("{PODS}/missing")).await, Some(404));
    assert_eq!(bench.status("POST", &format!("{PODS}?dryRun=All")).await, Some(200));
    assert_eq!(bench.status("POST", PODS).await, None);
    assert_eq!((hits(armed).await, bench.received.lock().unwrap().len()), (1, 4));
    let is_lost =
        |event: &Event| matches!(event, Event::Requested(one) if one.applied && one.status.is_none());
    assert_eq!(bench.events.lock().unwrap().iter().filter(|event| is_lost(event)).count(), 1);
}

#[tokio::test]
async fn a_write_is_applied_before_its_late_response() {
    let bench = Bench::new();
    let armed = bench.arm(json!({"answer": 200, "delay": "1m"}));
    assert_eq!(bench.status("GET", PODS).await, Some(200));
    let never = CancellationToken::new();
    tokio::select! {
        _ = bench.send("POST", PODS) => panic!("the response was not delayed"),
        hits = armed.finish(&never) => assert_eq!(hits, 1),
    }
    assert_eq!(bench.received.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn a_request_is_delayed_or_gets_no_response() {
    let bench = Bench::new();
    let armed = bench.arm(json!({"delay": "200ms"}));
    let began = Instant::now();
    assert_eq!(bench.status("GET", PODS).await, Some(200));
    assert!(began.elapsed() >= Duration::from_millis(200));
    drop(armed);
    let _armed = bench.arm(json!({"answer": "never"}));
    assert!(timeout(SILENCE, bench.send("GET", PODS)).await.is_err());
    assert_eq!(bench.received.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn open_watches_are_cut_or_silenced_and_new_ones_work() {
    for (fault, is_silent) in [
        (json!({"watches": "cut"}), false),
        (json!({"watches": "silent"}), true),
        (json!({"connections": "dead"}), true),
    ] {
        let bench = Bench::new();
        let mut old = bench.send("GET", WATCH).await.unwrap();
        let armed = bench.arm(fault.clone());
        let mut new = bench.send("GET", WATCH).await.unwrap();
        bench.publish("{}\n");
        assert_eq!(next(&mut new).await.as_deref(), Some("{}\n"), "{fault}");
        match is_silent {
            true => assert!(timeout(SILENCE, next(&mut old)).await.is_err(), "{fault}"),
            false => assert_eq!(next(&mut old).await, None),
        }
        assert_eq!(hits(armed).await, 1, "{fault}");
    }
}

#[tokio::test]
async fn an_expired_watch_finishes_its_event_misses_the_others_and_gets_410() {
    let bench = Bench::new();
    let mut watch = bench.send("GET", WATCH).await.unwrap();
    bench.publish("{");
    assert_eq!(next(&mut watch).await.unwrap(), "{");
    let armed = bench.arm(json!({"watches": "expired", "for": "1m"}));
    bench.publish("}\n");
    assert_eq!(next(&mut watch).await.unwrap(), "}\n");
    bench.publish("{\"missed\": 1}\n");
    assert!(timeout(SILENCE, next(&mut watch)).await.is_err());
    drop(armed);
    let event: Value = serde_json::from_str(&next(&mut watch).await.unwrap()).unwrap();
    assert_eq!((&event["type"], &event["object"]["code"]), (&json!("ERROR"), &json!(410)));
    assert!(watch.frame().await.is_none(), "the watch closes without an error");
}

#[tokio::test]
async fn late_events_keep_their_order_also_after_the_rule() {
    let bench = Bench::new();
    let mut watch = bench.send("GET", WATCH).await.unwrap();
    let armed = bench.arm(json!({"watches": {"late": "600ms"}, "for": "1m"}));
    let began = Instant::now();
    bench.publish("1\n");
    assert!(timeout(SILENCE, next(&mut watch)).await.is_err());
    drop(armed);
    bench.publish("2\n");
    let mut events = String::new();
    while events.len() < 4 {
        events += &next(&mut watch).await.unwrap();
    }
    assert!(events == "1\n2\n" && began.elapsed() >= Duration::from_millis(600), "{events}");
}

#[tokio::test]
async fn an_older_view_is_only_for_lists_that_accept_one() {
    let bench = Bench::new();
    let armed = bench.arm(json!({"view": "old", "for": "1m"}));
    bench.status("GET", PODS).await;
    bench.status("GET", &format!("{PODS}?resourceVersion=0")).await;
    let exact = format!("GET {PODS}?resourceVersion=50&resourceVersionMatch=Exact");
    assert_eq!(*bench.received.lock().unwrap(), [format!("GET {PODS}"), exact]);
    assert_eq!(hits(armed).await, 1);
}

#[tokio::test]
async fn a_rule_ends_after_its_hits_its_time_or_its_limit() {
    let bench = Bench::new();
    let never = CancellationToken::new();
    assert_eq!(bench.arm(json!({"answer": 500, "within": "50ms"})).finish(&never).await, 0);
    for settings in [json!({"answer": 500}), json!({"answer": 500, "for": "50ms"})] {
        let armed = bench.arm(settings);
        assert_eq!(bench.status("GET", PODS).await, Some(500));
        assert_eq!(armed.finish(&never).await, 1);
        assert_eq!(bench.status("GET", PODS).await, Some(200));
    }
}

#[tokio::test]
async fn an_object_that_is_said_to_exist_does_exist() {
    for (body, created) in [(r#"{"metadata":{"name":"a"}}"#, 1), (r#"{"metadata":{"generateName":"a-"}}"#, 0)]
    {
        let bench = Bench { body, ..Bench::new() };
        let _armed = bench.arm(json!({"answer": 409}));
        assert_eq!(bench.status("POST", PODS).await, Some(409));
        assert_eq!(bench.received.lock().unwrap().len(), created, "{body}");
    }
}

#[tokio::test]
async fn an_error_may_come_after_a_delay() {
    let bench = Bench::new();
    let _armed = bench.arm(json!({"answer": 504, "delay": "300ms"}));
    let began = Instant::now();
    assert_eq!(bench.status("POST", PODS).await, Some(504));
    assert!(began.elapsed() >= SILENCE && bench.received.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_rule_for_an_action_waits_for_it() {
    let bench = Bench::new();
    let _armed = bench.arm(json!({"answer": 500, "match": {"fromAction": 2}}));
    for (action, status) in [(1, 200), (2, 500)] {
        bench.proxy.begin_action(action);
        assert_eq!(bench.status("POST", PODS).await, Some(status));
    }
}

#[tokio::test]
async fn only_the_stores_that_a_client_has_really_created_are_remembered() {
    let mut bench = Bench::new();
    bench.body = r#"{"metadata": {"name": "ca"}}"#;
    for (method, path) in
        [("POST", "secrets"), ("POST", "pods"), ("POST", "configmaps?dryRun=All"), ("PUT", "secrets/other")]
    {
        bench
            .send_as(bench.local.token(), false, method, &format!("/api/v1/namespaces/db/{path}"))
            .await
            .unwrap();
    }
    assert_eq!(Vec::from_iter(bench.proxy.take_created().into_iter().map(String::from)), ["db/secrets/ca"]);
}

#[tokio::test]
async fn a_write_waits_until_the_view_of_its_action_is_taken() {
    let bench = Bench::new();
    let _armed = bench.arm(json!({"view": "old", "match": {"verb": "list", "fromAction": 1}}));
    bench.proxy.begin_action(1);
    let mut write = std::pin::pin!(bench.send_as(bench.local.token(), true, "DELETE", PODS));
    assert!(timeout(SILENCE, &mut write).await.is_err());
    bench.proxy.set_view(1, 60);
    assert_eq!(write.await.unwrap().status(), 200);
}
