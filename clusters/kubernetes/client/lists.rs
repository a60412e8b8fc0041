//! List requests. Lists are paginated, so that the size of a response does not grow with the cluster. A list
//! whose latency is measured uses a single request.

use std::time::Duration;

use backon::{ConstantBuilder, Retryable as _};
use k8s_openapi::{Metadata, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use recoup_model::cluster::observation::{Conn, Failure, FailureClass};
use serde::{Deserialize, Deserializer, de::DeserializeOwned};

use super::{
    api::Server,
    http::{Call, JSON, METADATA_LIST, parse},
};

/// The number of objects per page, the same as `defaultPageSize` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/pager/pager.go>.
pub const PAGE: u32 = 500;

#[derive(Deserialize)]
struct List<T> {
    #[serde(default)]
    metadata: Position,
    /// An empty list of metadata has `null` here. A response without the key is not a list.
    #[serde(deserialize_with = "Option::deserialize", bound = "T: Deserialize<'de>")]
    items: Option<Vec<T>>,
}

#[derive(Default, Deserialize)]
struct Position {
    /// The `continue` token, which is empty on the last page. The token is base64url, so it needs no escaping
    /// in a query; see `EncodeContinue` in
    /// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/storage/continue.go>.
    #[serde(default, rename = "continue")]
    next: Option<String>,
}

/// An object without its `managedFields`, which would take most of its memory.
struct Trimmed<T>(T);

impl<'de, T: Deserialize<'de> + Metadata<Ty = ObjectMeta>> Deserialize<'de> for Trimmed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut object: T = T::deserialize(deserializer)?;
        object.metadata_mut().managed_fields = None;
        Ok(Trimmed(object))
    }
}

impl Server {
    /// Like [`list`](Self::list), but drops the `managedFields` of each object. Use this for long lists.
    pub async fn list_trimmed<T: DeserializeOwned + Metadata<Ty = ObjectMeta>>(
        &self,
        path: impl Into<String>,
        limit: Duration,
    ) -> Result<Vec<T>, Failure> {
        let all: Vec<Trimmed<T>> = self.list(path, limit).await?;
        Ok(all.into_iter().map(|trimmed| trimmed.0).collect())
    }

    /// Lists objects page by page, with the timeout `limit` for each page. `path` must not set a
    /// `resourceVersion`.
    pub async fn list<T: DeserializeOwned>(
        &self,
        path: impl Into<String>,
        limit: Duration,
    ) -> Result<Vec<T>, Failure> {
        self.list_in_pages_of(PAGE, path, limit).await
    }

    /// Like [`list`](Self::list), with another page size for large objects.
    pub async fn list_in_pages_of<T: DeserializeOwned>(
        &self,
        size: u32,
        path: impl Into<String>,
        limit: Duration,
    ) -> Result<Vec<T>, Failure> {
        self.read_pages(path.into(), JSON, size, limit).await
    }

    /// Like [`list`](Self::list), but the server sends only the `metadata` of each object.
    pub async fn list_metadata<T: DeserializeOwned>(
        &self,
        path: impl Into<String>,
        limit: Duration,
    ) -> Result<Vec<T>, Failure> {
        self.read_pages(path.into(), METADATA_LIST, PAGE, limit).await
    }

    /// Lists objects with a single request. Use this for a measurement, or to read from the watch cache with
    /// `resourceVersion=0`, which ignores the page size; see `computeListLimit` in
    /// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/storage/cacher/cacher.go>.
    pub async fn list_at_once<T: DeserializeOwned>(
        &self,
        path: impl Into<String>,
        limit: Duration,
    ) -> Result<Vec<T>, Failure> {
        Ok(self.read::<List<T>>(path, limit).await?.items.unwrap_or_default())
    }

    async fn read_pages<T: DeserializeOwned>(
        &self,
        path: String,
        accept: &'static str,
        size: u32,
        limit: Duration,
    ) -> Result<Vec<T>, Failure> {
        let first = format!("{path}{}limit={size}", if path.contains('?') { '&' } else { '?' });
        all_pages(|token| {
            let path = token.map_or_else(|| first.clone(), |token| format!("{first}&continue={token}"));
            async move {
                let page: List<T> =
                    parse(&self.call(Conn::Reused, Call::get(path).accept(accept), limit).await?)?;
                Ok((page.items.unwrap_or_default(), page.metadata.next))
            }
        })
        .await
    }
}

/// Calls `read` up to three times, unless the API server rejects the request. Use this for reads that decide what recoup
/// tests.
pub async fn retried<T, F: Future<Output = Result<T, Failure>>>(
    read: impl FnMut() -> F,
) -> Result<T, Failure> {
    let delays = ConstantBuilder::new().with_delay(Duration::from_millis(500)).with_max_times(2);
    read.retry(delays).when(|failure| failure.class != FailureClass::Rejected).await
}

/// Joins the pages of a list. `read` receives a page's `continue` token, and returns its items and the next
/// token. If a token has expired, the list starts again, at most twice.
pub async fn all_pages<T, F: Future<Output = Result<(Vec<T>, Option<String>), Failure>>>(
    read: impl Fn(Option<String>) -> F,
) -> Result<Vec<T>, Failure> {
    let mut all = Vec::new();
    let mut token = None;
    let mut restarts = 0..2;
    loop {
        let is_continued: bool = token.is_some();
        let (items, next) = match read(token.take()).await {
            Err(failure) if is_continued && failure.status == Some(410) && restarts.next().is_some() => {
                all.clear();
                continue;
            }
            page => page?,
        };
        all.extend(items);
        token = next.filter(|token| !token.is_empty());
        if token.is_none() {
            return Ok(all);
        }
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        actions::ApiAction,
        cluster::observation::{Observation, Observed},
    };
    use serde_json::{Value, json};
    use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers::path_regex};

    use crate::{
        Attempt, Objects, Observer,
        kubernetes::{
            client::api::REQUEST_TIMEOUT,
            example::{cluster, server},
        },
    };

    const COUNT: usize = 1201;

    /// Starts a mock API server that lists [`COUNT`] pods or nodes, and ignores `limit` for cached reads. The
    /// last object is in the namespace `shop`. The `continue` token of the page at offset `lost` has expired.
    async fn large(lost: Option<usize>) -> MockServer {
        let page = move |request: &Request| {
            let number = |key: &str| -> Option<usize> {
                request.url.query_pairs().find(|(name, _)| name == key)?.1.parse().ok()
            };
            let from = number("continue").unwrap_or(0);
            if lost == Some(from) {
                return ResponseTemplate::new(410);
            }
            let limit = number("limit").filter(|_| number("resourceVersion").is_none());
            let to = COUNT.min(from + limit.unwrap_or(COUNT));
            let items = (from..to).map(|at| {
                let namespace = if at + 1 == COUNT { "shop" } else { "kube-system" };
                json!({ "metadata": { "name": at.to_string(), "namespace": namespace } })
            });
            let metadata = if to < COUNT { json!({ "continue": to.to_string() }) } else { json!({}) };
            let items: Vec<Value> = items.collect();
            ResponseTemplate::new(200).set_body_json(json!({ "metadata": metadata, "items": items }))
        };
        let api = MockServer::start().await;
        Mock::given(path_regex("/(pods|nodes)$")).respond_with(page).mount(&api).await;
        api
    }

    async fn queries(api: &MockServer) -> Vec<String> {
        let requests = api.received_requests().await.unwrap();
        requests.iter().map(|request| request.url.query().unwrap_or_default().to_owned()).collect()
    }

    #[tokio::test]
    async fn a_list_is_read_in_pages_with_its_selector() {
        let api = large(None).await;
        let all = server(&api.uri()).list::<Value>("/pods?labelSelector=a", REQUEST_TIMEOUT).await.unwrap();
        assert_eq!((all.len(), &all[1200]["metadata"]["name"]), (COUNT, &json!("1200")));
        let expected = ["", "&continue=500", "&continue=1000"];
        assert_eq!(queries(&api).await, expected.map(|rest| format!("labelSelector=a&limit=500{rest}")));
    }

    #[tokio::test]
    async fn a_part_of_a_list_is_never_taken_for_the_whole() {
        let api = large(Some(1000)).await;
        let failure = server(&api.uri()).list::<Value>("/pods", REQUEST_TIMEOUT).await.unwrap_err();
        assert_eq!(failure.status, Some(410), "{failure}");
    }

    #[tokio::test]
    async fn the_pods_of_others_and_the_targets_of_a_step_are_found_on_the_last_page() {
        let api = large(None).await;
        let warnings = cluster(&api.uri(), false).warnings().await;
        assert!(warnings[0].ends_with("in the namespaces shop"), "{warnings:?}");
        assert_eq!(queries(&api).await[2], "limit=500&continue=1000");
        let api = large(None).await;
        let report = cluster(&api.uri(), false).request(&ApiAction::Pods { of: None }).await.unwrap();
        assert_eq!((report.pods.len(), queries(&api).await.len()), (COUNT, 3));
    }

    #[tokio::test]
    async fn a_measured_list_is_one_request() {
        let api = large(None).await;
        let attempt = Attempt { number: 0, timeout: REQUEST_TIMEOUT };
        let response = cluster(&api.uri(), false).observe(&Observation::Nodes, attempt).await.unwrap();
        assert!(matches!(response, Observed::Nodes(nodes) if nodes.len() == COUNT));
        assert_eq!(queries(&api).await, [""]);
    }
}
