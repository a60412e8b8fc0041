//! The messages of `grpc.health.v1.Health/Check`. An [`HttpStream`](super::HttpStream) carries them.

use hyper::{HeaderMap, body::Bytes};
use prost::Message;
use recoup_model::cluster::observation::{Failure, FailureClass};
use tonic::{Code, Status};

use crate::kubernetes::client::failure::from_grpc;

#[derive(Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

/// Encodes the health check request for `service` as an uncompressed, length-prefixed gRPC message.
pub(super) fn request(service: &str) -> Bytes {
    let message = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
    [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat().into()
}

/// Checks the headers, trailers and body of a response. With `may_quote`, a failure includes the server's
/// message.
pub(super) fn check(mut metadata: HeaderMap, body: &[u8], may_quote: bool) -> Result<(), Failure> {
    let malformed =
        || Failure::new(FailureClass::Malformed, "the response is not a valid gRPC health check response");
    // tonic panics if this is not Base64.
    metadata.remove("grpc-status-details-bin");
    let status = Status::from_header_map(&metadata).ok_or_else(malformed)?;
    if status.code() != Code::Ok {
        let said = if may_quote { status.message() } else { "" };
        let message =
            format!("gRPC status {:?}{}{said}", status.code(), if said.is_empty() { "" } else { ": " });
        return Err(from_grpc(Status::new(status.code(), message)));
    }
    let [0, _, _, _, _, message @ ..] = body else { return Err(malformed()) };
    let health = match HealthCheckResponse::decode(message).map_err(|_| malformed())?.status {
        1 => return Ok(()),
        2 => "NOT_SERVING",
        3 => "SERVICE_UNKNOWN",
        _ => "UNKNOWN",
    };
    Err(Failure::new(FailureClass::Unavailable, format!("the health status is {health}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_serving_is_a_response() {
        assert_eq!(request("ab"), b"\0\0\0\0\x04\x0a\x02ab"[..]);
        let failure = |status: &str, body: &[u8], may_quote| {
            let all = [("grpc-status", status), ("grpc-message", "no%20such")];
            let all = all.into_iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            check(all.collect(), body, may_quote).err().map(|failure| failure.message)
        };
        assert_eq!(failure("0", b"\0\0\0\0\x02\x08\x01", true), None);
        assert_eq!(failure("0", b"\0\0\0\0\x02\x08\x02", true).unwrap(), "the health status is NOT_SERVING");
        assert_eq!(failure("0", b"\0\0\0\0\0", true).unwrap(), "the health status is UNKNOWN");
        assert_eq!(failure("5", b"", true).unwrap(), "gRPC status NotFound: no such");
        assert_eq!(failure("5", b"", false).unwrap(), "gRPC status NotFound");
        assert!(check(HeaderMap::new(), b"ok", true).is_err());
    }
}
