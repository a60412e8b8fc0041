use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use recoup_model::history::{HistoryEntry, Resource};
use serde_json::{Value, json};
use tokio::{sync::mpsc, time::timeout};
use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers::any};

use super::{Subscription, Watches};
use crate::kubernetes::example::server;

#[derive(Default)]
struct Api {
    revision: u64,
    pods: Vec<Value>,
    /// The events that the next watch receives.
    events: Vec<Value>,
    has_lost_etcd: bool,
    forbids_watches: bool,
}

impl Api {
    fn respond(&mut self, query: &str) -> ResponseTemplate {
        let ok = ResponseTemplate::new(200);
        match query.contains("watch=true") {
            true if self.forbids_watches => ResponseTemplate::new(403),
            true if query.contains("recoup-none") => ok,
            true => {
                let lines: String = self.events.drain(..).map(|event| format!("{event}\n")).collect();
                ok.set_body_string(lines).set_delay(Duration::from_millis(50))
            }
            false if self.has_lost_etcd => ResponseTemplate::new(504),
            false => ok.set_body_json(
                json!({"metadata": {"resourceVersion": self.revision.to_string()}, "items": self.pods}),
            ),
        }
    }
}

fn pod(name: &str, uid: &str, phase: &str) -> Value {
    json!({"metadata": {"namespace": "shop", "name": name, "uid": uid, "resourceVersion": "9"}, "status": {"phase": phase}})
}

struct Fixture {
    api: Arc<Mutex<Api>>,
    watches: Watches,
    entries: mpsc::UnboundedReceiver<HistoryEntry>,
    _running: (MockServer, Subscription),
}

impl Fixture {
    async fn start(forbids_watches: bool) -> Fixture {
        let pods = vec![pod("a", "a1", "Pending"), pod("b", "b1", "Running")];
        let api = Arc::new(Mutex::new(Api { revision: 100, pods, forbids_watches, ..Api::default() }));
        let (mock, shared) = (MockServer::start().await, Arc::clone(&api));
        let respond =
            move |request: &Request| shared.lock().unwrap().respond(request.url.query().unwrap_or_default());
        Mock::given(any()).respond_with(respond).mount(&mock).await;
        let watches = Watches::new(&server(&mock.uri()));
        let (sender, entries) = mpsc::unbounded_channel();
        let sink = Arc::new(move |entry| drop(sender.send(entry)));
        let subscription = watches.subscribe(&[Resource::Pod.in_namespace("shop")], sink).await;
        Fixture { api, watches, entries, _running: (mock, subscription) }
    }

    async fn expect(&mut self, expected: &[&str]) {
        for expected in expected {
            let found =
                match timeout(Duration::from_secs(30), self.entries.recv()).await.expect(expected).unwrap() {
                    HistoryEntry::Changed(state) => format!("+{}", state.uid),
                    HistoryEntry::Removed(state) => format!("-{}", state.uid),
                    HistoryEntry::Interrupted { .. } => "gap".to_owned(),
                    _ => "synced".to_owned(),
                };
            assert_eq!(found, *expected);
        }
    }
}

#[tokio::test]
async fn an_expired_watch_marks_a_gap_and_the_list_reports_only_the_differences() {
    let mut fixture = Fixture::start(false).await;
    fixture.expect(&["+a1", "+b1", "synced"]).await;
    let modified = json!({"type": "MODIFIED", "object": pod("a", "a1", "Running")});
    let expired = json!({"type": "ERROR", "object": {"status": "Failure", "reason": "Expired", "message": "", "code": 410}});
    fixture.api.lock().unwrap().pods = vec![pod("a", "a1", "Running"), pod("b", "b2", "Running")];
    fixture.api.lock().unwrap().events = vec![modified.clone(), modified, expired];
    fixture.expect(&["+a1", "gap", "-b1", "+b2", "synced"]).await;
}

#[tokio::test]
async fn a_silent_watch_is_not_trusted_without_etcd_or_after_a_restore() {
    let mut fixture = Fixture::start(false).await;
    fixture.expect(&["+a1", "+b1", "synced"]).await;
    fixture.api.lock().unwrap().has_lost_etcd = true;
    fixture.expect(&["gap"]).await;
    assert_eq!(fixture.watches.cached_pods::<Value>("shop"), None);
    fixture.api.lock().unwrap().has_lost_etcd = false;
    fixture.expect(&["synced"]).await;
    *fixture.api.lock().unwrap() = Api { revision: 50, ..Api::default() };
    fixture.expect(&["gap", "-a1", "-b1", "synced"]).await;
}

#[tokio::test]
async fn without_the_permission_to_watch_nothing_is_cached() {
    let mut fixture = Fixture::start(true).await;
    fixture.expect(&["gap"]).await;
    assert_eq!(fixture.watches.cached_pods::<Value>("shop"), None);
    assert_eq!(fixture.watches.rejected(&[Resource::Pod.in_cluster()]).await, [Resource::Pod.in_cluster()]);
}
