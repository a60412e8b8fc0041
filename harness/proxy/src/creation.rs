//! Reads the object's name from the body of a `create` request, because the URL does not contain it.

use http_body_util::{BodyExt as _, Full};
use hyper::Request;
use prost::Message as _;
use recoup_model::hash;
use serde::Deserialize;

use crate::{Body, BoxError, boxed};

/// The largest body that the proxy buffers. It exceeds the API server's limit of 3 MiB, so that the server
/// itself rejects a moderately oversized object. See `MaxRequestBodyBytes` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/config.go>.
const LARGEST_BODY: usize = 16 << 20;
const PROTOBUF_PREFIX: &[u8] = b"k8s\0";

/// Kubernetes' `runtime.Unknown`, which wraps every object in protobuf:
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/runtime/generated.proto>.
#[derive(prost::Message)]
struct Envelope {
    #[prost(message, required, tag = "2")]
    object: Object,
}

#[derive(prost::Message, Deserialize)]
struct Object {
    #[prost(message, required, tag = "1")]
    metadata: NewObject,
}

/// The `name` and `generateName` of an object that a client is creating.
#[derive(Clone, prost::Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NewObject {
    #[prost(string, optional, tag = "1")]
    name: Option<String>,
    #[prost(string, optional, tag = "2")]
    generate_name: Option<String>,
}

impl NewObject {
    /// Parses the request's body and puts it back. Returns `None` for an unknown encoding.
    pub async fn of(request: &mut Request<Body>) -> Result<Option<NewObject>, BoxError> {
        let mut body = Vec::new();
        while let Some(frame) = request.body_mut().frame().await {
            body.extend_from_slice(&frame?.into_data().unwrap_or_default());
            if body.len() > LARGEST_BODY {
                return Err("the object is too large for any API server".into());
            }
        }
        let found = NewObject::parse(&body);
        *request.body_mut() = boxed(Full::from(body));
        Ok(found)
    }

    fn parse(body: &[u8]) -> Option<NewObject> {
        let object: Object = match body.strip_prefix(PROTOBUF_PREFIX) {
            Some(envelope) => Envelope::decode(envelope).ok()?.object,
            None => serde_json::from_slice(body).ok()?,
        };
        Some(object.metadata)
    }

    /// Returns false if the API server generates the object's name.
    pub fn has_name(&self) -> bool {
        !self.name().is_empty()
    }

    /// Returns a hash of `name` or `generateName`, which distinguishes the object from other new objects.
    pub fn number(&self) -> u32 {
        hash::stable(0, if self.has_name() { self.name() } else { self.generate_name() }) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_is_read_from_json_and_from_protobuf() {
        let json = NewObject::parse(br#"{"kind": "Pod", "metadata": {"name": "a"}}"#).unwrap();
        let protobuf = NewObject::parse(b"k8s\0\x0a\x04\x0a\x02v1\x12\x07\x0a\x05\x0a\x01a\x12\x00").unwrap();
        let generated = NewObject::parse(br#"{"metadata": {"generateName": "a-"}}"#).unwrap();
        assert_eq!(json.number(), protobuf.number());
        assert_ne!(json.number(), generated.number());
        assert_eq!([json, protobuf, generated].map(|object| object.has_name()), [true, true, false]);
    }
}
