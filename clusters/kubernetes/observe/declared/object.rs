//! Reads an object, and checks a condition on one of its fields.

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, FailureCause, FailureClass, Observed},
    streams::ObjectState,
};
use serde_json::Value;

use super::stream::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::{Api, REQUEST_TIMEOUT},
            failure::{observer, unusable},
        },
        objects::api::ObjectApi,
        observe::addresses::Reader,
    },
};

pub(super) struct ObjectStream {
    settings: ObjectState,
    reader: Reader,
    path: String,
    /// The value before the baseline.
    first: Option<Value>,
}

impl ObjectStream {
    pub async fn open(
        settings: &ObjectState,
        may_be_missing: bool,
        api: &Arc<Api>,
    ) -> Result<ObjectStream, Failure> {
        let collection = ObjectApi::new(&api.lb).of(&settings.of, None, REQUEST_TIMEOUT).await?;
        let path = format!("{}/{}", collection.resource_url(), settings.of.name);
        let first = match api.lb.read::<Value>(&path, REQUEST_TIMEOUT).await {
            Err(failure) if may_be_missing && failure.status == Some(404) => None,
            found => settings.value(&found?).cloned(),
        };
        if settings.changed.is_some() && first.is_none() {
            return Err(unusable(format!(
                "{} is missing, so `changed` has nothing to compare",
                settings.subject()
            )));
        }
        Ok(ObjectStream { settings: settings.clone(), reader: Reader::new(api), path, first })
    }
}

#[async_trait]
impl DeclaredStream for ObjectStream {
    /// Checks the condition once. An API error is an observer failure, because it says nothing about the
    /// object.
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        // An API server that does not serve the kind yet also returns 404.
        let violation = match self.reader.read(&self.path, attempt.timeout).await {
            Ok(object) => self.settings.violation(&object, self.first.as_ref()),
            Err(failure) if failure.is(FailureCause::NoSuchObject) => {
                Some("the object does not exist".to_owned())
            }
            Err(failure) => return Err(observer(format!("could not read the object: {}", failure.message))),
        };
        violation.map_or(Ok(Observed::Answered), |why| Err(Failure::new(FailureClass::Unavailable, why)))
    }
}
