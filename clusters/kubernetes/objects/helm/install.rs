//! Reads what a chart would create on this cluster, and installs it.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{ListParams, ObjectMeta},
};
use recoup_model::{
    actions::{ChartPart, Helm, MARK, Release, Rendered},
    cluster::{objects::ObjectRef, observation::Failure},
};
use serde_json::{Value, json};

use super::command::{chart_arguments, failed, has_name, manifests, with_separators};
use crate::{
    kubernetes::{client::api::REQUEST_TIMEOUT, objects::api::ObjectApi},
    manifests::RENDER_LIMIT,
};

/// Returns the manifest of the release's namespace. If the chart contains the namespace, Helm's ownership
/// labels and annotations are added so that Helm adopts it.
fn namespace(release: &Release, templates: Vec<Value>) -> Value {
    let is_it = |one: &Value| one["kind"] == "Namespace" && one["metadata"]["name"] == release.namespace;
    let Some(mut own) = templates.into_iter().find(is_it) else {
        // The same manifest as `helm install --create-namespace` uses.
        let metadata = json!({ "name": release.namespace, "labels": { "name": release.namespace } });
        return json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
    };
    let marks = release.annotations().map(|(key, value)| ("annotations", key, value));
    for (field, key, value) in marks.into_iter().chain([("labels", "app.kubernetes.io/managed-by", "Helm")]) {
        let mut all = own["metadata"][field].as_object().cloned().unwrap_or_default();
        all.insert(key.to_owned(), value.into());
        own["metadata"][field] = all.into();
    }
    own
}

impl ObjectApi {
    /// The Secrets in which Helm records the revisions of a release.
    pub(super) async fn revisions(&self, release: &Release) -> Result<Vec<ObjectMeta>, Failure> {
        let secrets = Api::<Secret>::namespaced(self.client(), &release.namespace);
        let selected = ListParams::default().labels(&format!("owner=helm,name={}", release.name));
        self.list_metadata(&secrets, selected, REQUEST_TIMEOUT).await
    }

    /// Runs `helm get` for a release. `what` is `manifest` or `hooks`.
    pub(super) async fn recorded(&self, release: &Release, what: &str) -> Result<Vec<Value>, Failure> {
        manifests(
            &self.helm(release, &["get", what], &["--".into(), release.name.clone()], RENDER_LIMIT).await?,
        )
    }

    /// Runs `helm template` with this cluster's Kubernetes version and API versions. Existing objects do not
    /// affect the result.
    async fn template(
        &self,
        helm: &Helm,
        release: &Release,
        with_definitions: bool,
    ) -> Result<Vec<Value>, Failure> {
        // Some managed clusters hide their version.
        let version = self.within(REQUEST_TIMEOUT, self.client().apiserver_version()).await.ok();
        let mut last =
            Vec::from_iter(version.map(|version| format!("--kube-version={}", version.git_version)));
        let kinds = self.discover(REQUEST_TIMEOUT).await?.api_versions();
        last.extend(kinds.iter().map(|kind| format!("--api-versions={kind}")).chain(chart_arguments(helm)));
        let words = ["template", "--skip-tests", &format!("--include-crds={with_definitions}")];
        manifests(&self.helm(release, &words, &last, RENDER_LIMIT).await?)
    }

    async fn prerequisites(&self, helm: &Helm, release: &Release) -> Result<Vec<Value>, Failure> {
        let (mut definitions, templates) = match self.template(helm, release, false).await {
            Ok(templates) => (self.template(helm, release, true).await?, templates),
            // `helm template` fails if a template requires a result of `lookup`. The fallback also includes
            // the CRDs of disabled subcharts.
            Err(_) => {
                let version = helm.version.iter().map(|version| format!("--version={version}"));
                let last = Vec::from_iter(version.chain(["--".into(), helm.chart.clone()]));
                let shown = self.helm(release, &["show", "crds"], &last, RENDER_LIMIT).await?;
                (manifests(&with_separators(&shown))?, Vec::new())
            }
        };
        // The files of `crds/` come first.
        definitions.truncate(definitions.len().saturating_sub(templates.len()));
        definitions.push(namespace(release, templates));
        Ok(definitions)
    }

    /// The manifests and hooks that `helm install` would create now.
    async fn dry_run(&self, helm: &Helm, release: &Release) -> Result<Vec<Value>, Failure> {
        let words = ["install", "--dry-run=server", "--skip-crds", "--output=json"];
        let output = self.helm(release, &words, &chart_arguments(helm), RENDER_LIMIT).await?;
        let tried: Value = serde_json::from_str(&output)
            .map_err(|error| failed(format!("the output of `helm install` is not valid JSON: {error}")))?;
        let parts = [&tried].into_iter().chain(tried["hooks"].as_array().into_iter().flatten());
        manifests(&Vec::from_iter(parts.filter_map(|part| part["manifest"].as_str())).join("\n---\n"))
    }

    pub(in super::super) async fn render(
        &self,
        helm: &Helm,
        release: &Release,
        part: ChartPart,
    ) -> Result<Rendered, Failure> {
        let mut rendered =
            Rendered { has_release: !self.revisions(release).await?.is_empty(), ..Rendered::default() };
        let all = match (part, rendered.has_release) {
            (ChartPart::Prerequisites, true) | (ChartPart::Installed, false) => Vec::new(),
            (ChartPart::Prerequisites, false) => self.prerequisites(helm, release).await?,
            (ChartPart::Installed, true) => self.recorded(release, "manifest").await?,
            (ChartPart::Templates, _) => match self.dry_run(helm, release).await {
                Ok(all) => all,
                Err(failure) => {
                    rendered.refusal = Some(failure.message.clone());
                    self.template(helm, release, false).await.map_err(|_| failure)?
                }
            },
        };
        for manifest in all.into_iter().filter(has_name) {
            let found = match self.find(&manifest, &release.namespace, part == ChartPart::Templates).await {
                // A user who may not read the namespace cannot create it either.
                Err(failure)
                    if part == ChartPart::Prerequisites
                        && manifest["kind"] == "Namespace"
                        && failure.status == Some(403) =>
                {
                    continue;
                }
                found => found?,
            };
            rendered.manifests.push((manifest, found));
        }
        Ok(rendered)
    }

    pub(in super::super) async fn install(
        &self,
        helm: &Helm,
        release: &Release,
        mark: &str,
        hooks: &[ObjectRef],
        within: Duration,
    ) -> Result<bool, Failure> {
        let label = format!("--labels={MARK}={mark}");
        let timeout = format!("--timeout={}ms", within.as_millis());
        let words = ["install", "--skip-crds", &label, &timeout];
        let last = chart_arguments(helm);
        tokio::select! {
            installed = self.helm(release, &words, &last, within + RENDER_LIMIT) => installed.map(|_| true),
            why = self.stuck_hook(hooks) => Err(failed(format!("{why}; set `hooks: false` to skip hooks"))),
        }
    }
}
