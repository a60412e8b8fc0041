//! Stores pending undo actions in the cluster, so that `recoup heal` works without the undo log. Each such
//! *note* is a Secret in recoup's namespace, because an undo action may contain a deleted Secret.

use k8s_openapi::{
    ByteString,
    api::core::v1::{Namespace, Secret},
};
use kube::{
    Api,
    api::{DeleteParams, ListParams, ObjectMeta, PostParams},
};
use recoup_model::{actions::ApiNote, cluster::observation::Failure};

use super::{
    actions::{GONE_LIMIT, WRITE_TIMEOUT, unless_missing},
    api::{ObjectApi, rejection},
    namespace,
    states::{deleting, label},
    waiting::PERIOD,
};
use crate::{
    Poll,
    kubernetes::{
        client::{api::REQUEST_TIMEOUT, failure::observer},
        workload::names::{MANAGED_BY, NAMESPACE},
    },
};

/// The label of the Secrets that hold notes.
const LABEL: &str = "recoup.dev/undo";
const PREFIX: &str = "undo-";
const KEY: &str = "note.json";

fn name(id: &str) -> String {
    format!("{PREFIX}{}", id.to_lowercase())
}

impl ObjectApi {
    fn secrets(&self) -> Api<Secret> {
        Api::namespaced(self.client(), NAMESPACE)
    }

    /// Creates recoup's namespace if it does not exist. Fails if somebody else created a namespace with that
    /// name.
    async fn ensure_namespace(&self) -> Result<(), Failure> {
        let all = Api::<Namespace>::all(self.client());
        let poll = Poll::new(PERIOD, GONE_LIMIT);
        loop {
            match self.within(REQUEST_TIMEOUT, all.get_opt(NAMESPACE)).await? {
                Some(found) if deleting(&found.metadata) && poll.again().await => {}
                Some(found) if label(&found.metadata, MANAGED_BY.0) == Some(MANAGED_BY.1) => return Ok(()),
                Some(_) => {
                    return Err(rejection(403, format!("recoup did not create the namespace {NAMESPACE}")));
                }
                None => {
                    let desired =
                        serde_json::from_value(namespace::manifest(NAMESPACE).object).map_err(observer)?;
                    match self.within(WRITE_TIMEOUT, all.create(&PostParams::default(), &desired)).await {
                        Err(failure) if failure.status != Some(409) => return Err(failure),
                        _ => return Ok(()),
                    }
                }
            }
        }
    }

    pub(super) async fn note(&self, note: &ApiNote) -> Result<bool, Failure> {
        self.ensure_namespace().await?;
        let labels = [(LABEL.to_owned(), String::new())].into();
        let secret = Secret {
            metadata: ObjectMeta {
                name: Some(name(&note.id)),
                labels: Some(labels),
                ..ObjectMeta::default()
            },
            data: Some([(KEY.to_owned(), ByteString(serde_json::to_vec(note).map_err(observer)?))].into()),
            ..Secret::default()
        };
        match self.within(WRITE_TIMEOUT, self.secrets().create(&PostParams::default(), &secret)).await {
            Err(failure) if failure.status == Some(409) => Ok(false),
            response => response.map(|_| true),
        }
    }

    pub(super) async fn clear_note(&self, id: &str) -> Result<bool, Failure> {
        let deleted =
            self.within(WRITE_TIMEOUT, self.secrets().delete(&name(id), &DeleteParams::default())).await;
        match unless_missing(deleted) {
            // A user who may not delete the Secret could not have created it either.
            Err(failure) if failure.status == Some(403) => Ok(false),
            response => response.map(|found| found.is_some()),
        }
    }

    /// Lists all notes with their IDs. Notes in a namespace that recoup did not create are rejected.
    pub(super) async fn notes(&self) -> Result<Vec<(String, Option<ApiNote>)>, Failure> {
        let listed =
            self.list_all(&self.secrets(), ListParams::default().labels(LABEL), REQUEST_TIMEOUT).await;
        let secrets = match listed {
            Err(failure) if matches!(failure.status, Some(403 | 404)) => Vec::new(),
            listed => listed?,
        };
        if !secrets.is_empty() {
            self.ensure_namespace().await?;
        }
        let read = |secret: Secret| {
            let note = secret
                .data
                .as_ref()
                .and_then(|data| serde_json::from_slice::<ApiNote>(&data.get(KEY)?.0).ok());
            let name = secret.metadata.name.unwrap_or_default();
            (
                note.as_ref()
                    .map_or_else(|| name.trim_start_matches(PREFIX).to_owned(), |note| note.id.clone()),
                note,
            )
        };
        Ok(secrets.into_iter().map(read).collect())
    }
}
