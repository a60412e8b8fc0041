//! Tests aggregated APIs and webhooks through an API server, which is their only real client.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::cluster::observation::{Conn, FailureClass};

use super::{any_server::through, prelude::*, probe::MAX_OBJECTS};
use crate::kubernetes::{client::http::Call, discovery::extensions::Extension, workload::names::NAMESPACE};

const LIMIT: Duration = Duration::from_secs(3);

/// The probes of one function's extensions, by object.
pub(super) struct Extensions(BTreeMap<String, ExtensionProbe>);

impl Extensions {
    /// `what` names an extension, in case there is none.
    pub async fn open(
        opening: &mut Opening<'_>,
        extensions: &[Extension],
        what: &'static str,
    ) -> Result<Extensions, Unopened> {
        let mut probes: BTreeMap<String, ExtensionProbe> = BTreeMap::new();
        let by_object: BTreeMap<String, &Extension> =
            representatives(extensions).map(|extension| (extension.object(), extension)).collect();
        for (number, (object, extension)) in by_object.into_iter().enumerate() {
            let opened: Result<ExtensionProbe, Failure> = match number < MAX_OBJECTS {
                true => ExtensionProbe::open(&opening.cluster.api.lb, extension).await,
                false => Err(observer(format!("recoup tests only the first {MAX_OBJECTS}"))),
            };
            match opened {
                Ok(probe) => {
                    opening.offer(&object);
                    probes.insert(object, probe);
                }
                Err(failure) => opening.skip(&object, &failure),
            }
        }
        if extensions.is_empty() { Err(Unopened::Absent(what)) } else { Ok(Extensions(probes)) }
    }

    pub async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure> {
        tester.select(&self.0)?.test(tester.cluster.api.in_turn(tester.attempt.number)).await?;
        Ok(Observed::Answered)
    }
}

/// An operator has a webhook for each of its custom resources. One stands for all that share a Service, because calling
/// each would load the cluster.
fn representatives(extensions: &[Extension]) -> impl Iterator<Item = &Extension> {
    let mut seen: BTreeSet<[&str; 2]> = BTreeSet::new();
    extensions.iter().filter(move |extension| {
        let service: &Value = extension.service();
        !extension.guards_only_own_objects()
            || service.is_null()
            || seen.insert([text(&service["namespace"]), text(&service["name"])])
    })
}

/// The requests that show whether an extension works.
enum ExtensionProbe {
    /// The path of an aggregated API's discovery document, which its own server sends.
    Api(String),
    /// A webhook, which must be reachable and must not fail a request.
    Webhook {
        /// The path that reaches the webhook's Service through the API server's proxy.
        proxy: String,
        /// A dry run that the webhook may intercept, and the words with which the API server reports its failure.
        dry_run: Option<(Call, String)>,
    },
}

impl ExtensionProbe {
    /// # Errors
    /// If recoup knows no request that reaches the extension.
    pub async fn open(server: &Server, extension: &Extension) -> Result<ExtensionProbe, Failure> {
        let dry_run: Option<(Call, String)> = match extension {
            Extension::Api(api) => {
                let path = format!("/apis/{}/{}", text(&api["spec"]["group"]), text(&api["spec"]["version"]));
                return Ok(ExtensionProbe::Api(path));
            }
            Extension::Admission(webhook) => {
                let words = format!("failed calling webhook {}", webhook["name"]);
                dry_run(server, webhook).await.map(|call| (call, words))
            }
            Extension::Conversion(_) => None,
        };
        let service: &Value = extension.service();
        // A dry run alone proves nothing, because the API server may reject it before it calls the webhook.
        let name: &str =
            service["name"].as_str().ok_or_else(|| observer("the webhook has a URL instead of a Service"))?;
        let (namespace, port) = (text(&service["namespace"]), service["port"].as_u64().unwrap_or(443));
        let proxy = format!("/api/v1/namespaces/{namespace}/services/https:{name}:{port}/proxy/");
        Ok(ExtensionProbe::Webhook { proxy, dry_run })
    }

    pub async fn test(&self, server: &Server) -> Result<(), Failure> {
        let send = |call: Call| server.call(Conn::Reused, call, LIMIT);
        let request = async {
            let (proxy, dry_run) = match self {
                ExtensionProbe::Api(path) => return send(Call::get(path)).await.map(drop),
                ExtensionProbe::Webhook { proxy, dry_run } => (proxy, dry_run),
            };
            let reach = async { send(Call::get(proxy)).await.map(drop).or_else(unless_from_webhook) };
            let admit = async {
                let Some((call, words)) = dry_run else { return Ok(()) };
                match send(call.clone()).await {
                    Err(failure) if failure.message.contains(words) => Err(failure),
                    _ => Ok(()),
                }
            };
            tokio::try_join!(admit, reach).map(drop)
        };
        through(server, request).await
    }
}

/// Ignores the error response of a webhook, which serves nothing at `/`, and may demand a client certificate.
fn unless_from_webhook(failure: Failure) -> Result<(), Failure> {
    let has = |words: &str| failure.message.contains(words);
    match failure.class {
        FailureClass::Rejected if has("services/proxy") => Err(observer(failure.text())),
        FailureClass::Rejected if has("services \"") || has("endpoints \"") => Err(failure),
        FailureClass::Rejected | FailureClass::Malformed => Ok(()),
        _ if has("remote error: tls") => Ok(()),
        _ if has("error trying to reach service") || has("for service \"") => Err(failure),
        // 502 to 504 come from a proxy. A server may reject an unexpected request with any other status.
        _ if matches!(failure.status, Some(500 | 501 | 505..)) => Ok(()),
        _ => Err(failure),
    }
}

/// A dry run that creates an empty object of the first resource that the webhook intercepts.
async fn dry_run(server: &Server, webhook: &Value) -> Option<Call> {
    let rule: &Value = items(&webhook["rules"])
        .find(|rule| items(&rule["operations"]).any(|operation| operation == "CREATE" || operation == "*"))?;
    let read = |path: String| server.read::<Value>(path, REQUEST_TIMEOUT);
    let (root, version): (&str, String) = match (text(&rule["apiGroups"][0]), text(&rule["apiVersions"][0])) {
        ("" | "*", _) => ("/api", "v1".to_owned()),
        (group, "*") => (
            "/apis",
            read(format!("/apis/{group}")).await.ok()?["preferredVersion"]["groupVersion"]
                .as_str()?
                .to_owned(),
        ),
        (group, version) => ("/apis", format!("{group}/{version}")),
    };
    let served: Value = read(format!("{root}/{version}")).await.ok()?;
    let resource: &Value = items(&served["resources"]).find(|resource| {
        let name: &str = text(&resource["name"]);
        !name.contains('/')
            && ["create", "list"].iter().all(|needed| items(&resource["verbs"]).any(|verb| verb == needed))
            && items(&rule["resources"]).any(|pattern| [name, "*", "*/*"].contains(&text(pattern)))
    })?;
    let scope: String =
        if resource["namespaced"] == true { format!("/namespaces/{NAMESPACE}") } else { String::new() };
    let object =
        json!({"apiVersion": version, "kind": resource["kind"], "metadata": {"name": "recoup-probe"}});
    Some(Call::post(format!("{root}/{version}{scope}/{}?dryRun=All", text(&resource["name"])), &object))
}

#[cfg(test)]
mod tests {
    use wiremock::{
        Mock, MockServer, ResponseTemplate,
        matchers::{path, query_param},
    };

    use super::*;
    use crate::kubernetes::example::server;

    /// Tests a webhook through an API server with these responses for its proxy, for a dry run and for `/readyz`.
    async fn test(proxy: (u16, &str), dry_run: (u16, &str), readyz: u16) -> Result<(), FailureClass> {
        let api = MockServer::start().await;
        let respond = |(status, message): (u16, &str)| {
            ResponseTemplate::new(status).set_body_json(json!({"message": message}))
        };
        let resources = json!({"resources": [{"name": "pods", "kind": "Pod", "namespaced": true, "verbs": ["create", "list"]}]});
        for mock in [
            Mock::given(path("/api/v1")).respond_with(ResponseTemplate::new(200).set_body_json(resources)),
            Mock::given(path("/api/v1/namespaces/a/services/https:b:443/proxy/"))
                .respond_with(respond(proxy)),
            Mock::given(path("/api/v1/namespaces/recoup/pods"))
                .and(query_param("dryRun", "All"))
                .respond_with(respond(dry_run)),
            Mock::given(path("/readyz")).respond_with(respond((readyz, ""))),
        ] {
            mock.mount(&api).await;
        }
        let webhook = Extension::Admission(json!({
            "name": "w", "clientConfig": {"service": {"namespace": "a", "name": "b"}},
            "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}],
        }));
        let server = server(&api.uri());
        ExtensionProbe::open(&server, &webhook)
            .await
            .unwrap()
            .test(&server)
            .await
            .map_err(|failure| failure.class)
    }

    #[test]
    fn one_webhook_stands_for_those_of_the_same_service_unless_they_guard_built_in_resources() {
        let all = [("a", "s", "x.io"), ("b", "s", "x.io"), ("c", "s", "apps"), ("d", "t", "x.io")].map(|(name, service, group)| {
            Extension::Admission(json!({"name": name, "clientConfig": {"service": {"name": service}}, "rules": [{"apiGroups": [group]}]}))
        });
        assert_eq!(
            Vec::from_iter(representatives(&all).map(Extension::object)),
            ["Webhook a", "Webhook c", "Webhook d"]
        );
    }

    #[tokio::test]
    async fn a_webhook_fails_only_if_a_working_api_server_cannot_use_it() {
        let (reached, invalid) = ((404, "page not found"), (422, "spec.containers: Required value"));
        let down = (503, "no endpoints available for service \"b\"");
        assert_eq!(test(reached, invalid, 200).await, Ok(()));
        for own in [(501, "Unsupported method ('GET')"), (500, "at HttpServlet.service")] {
            assert_eq!(test(own, invalid, 200).await, Ok(()), "{own:?}");
        }
        let unreachable = (500, "error trying to reach service: connection refused");
        assert_eq!(test(unreachable, invalid, 200).await, Err(FailureClass::Unavailable));
        assert_eq!(test(reached, (500, "failed calling webhook \"other\""), 200).await, Ok(()));
        assert_eq!(
            test(reached, (500, "failed calling webhook \"w\": x509"), 200).await,
            Err(FailureClass::Unavailable)
        );
        assert_eq!(test(down, invalid, 200).await, Err(FailureClass::Unavailable));
        assert_eq!(test(down, invalid, 500).await, Err(FailureClass::Observer));
        let denied = (403, "cannot get resource \"services/proxy\"");
        assert_eq!(test(denied, invalid, 200).await, Err(FailureClass::Observer));
    }
}
