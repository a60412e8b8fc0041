//! A Docker engine for tests.

use serde_json::json;
use wiremock::{Mock, MockServer, ResponseTemplate, matchers::any};

use super::{containers::TOKENS, docker::Docker};

/// A mock engine with one container, the worker `c-worker`. It executes nothing.
pub async fn engine() -> (MockServer, Docker) {
    let mock = MockServer::start().await;
    let labels = json!({ "io.x-k8s.kind.cluster": "c", "io.x-k8s.kind.role": "worker" });
    let mounts = json!([{ "Destination": format!("{TOKENS}t-1") }]);
    let listed = json!([{ "Names": ["/c-worker"], "State": "running", "Labels": labels, "Mounts": mounts }]);
    Mock::given(any()).respond_with(ResponseTemplate::new(200).set_body_json(listed)).mount(&mock).await;
    let address = mock.address().to_string();
    let engine = bollard::Docker::connect_with_http(&address, 5, bollard::API_DEFAULT_VERSION).unwrap();
    (mock, Docker { engine })
}
