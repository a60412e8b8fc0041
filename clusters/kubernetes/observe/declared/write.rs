//! Sends a change of an object as a dry run.

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Conn, Failure, Observed},
    streams::Write,
};

use super::stream::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::{Api, REQUEST_TIMEOUT},
            http::{Call, MERGE, METADATA_ONLY},
        },
        objects::api::ObjectApi,
    },
};

pub(super) struct DryRun {
    api: Arc<Api>,
    call: Call,
}

impl DryRun {
    pub async fn open(Write(object): &Write, api: &Arc<Api>) -> Result<DryRun, Failure> {
        let collection = ObjectApi::new(&api.lb).of(object, None, REQUEST_TIMEOUT).await?;
        let path = format!("{}/{}?dryRun=All", collection.resource_url(), object.name);
        let call = Call::patch(path, MERGE, r#"{"metadata":{"annotations":{"recoup.dev/dry-run":"true"}}}"#);
        Ok(DryRun { api: Arc::clone(api), call: call.accept(METADATA_ONLY) })
    }
}

#[async_trait]
impl DeclaredStream for DryRun {
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        self.api.lb.call(Conn::Reused, self.call.clone(), attempt.timeout).await.map(|_| Observed::Answered)
    }
}
