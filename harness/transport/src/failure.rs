//! Classifies the errors of clients into the failure classes that users see.
//!
//! A client's top-level message ("client error") is useless. The cause is at the end of the chain of sources,
//! and some errors in that chain hide their source.

use std::{error::Error, io, time::Duration};

use recoup_model::{
    cluster::observation::{Failure, FailureCause, FailureClass},
    time::Span,
};

use super::resend::proof_of_no_effect;

/// Classifies the error of a request that received no response.
pub fn from_transport(error: impl Error + 'static) -> Failure {
    from_chain(&error)
}

/// Like [`from_transport`], for a borrowed error.
pub fn from_chain(error: &(dyn Error + 'static)) -> Failure {
    let chain: Vec<&(dyn Error + 'static)> =
        std::iter::successors(Some(error), |link: &&(dyn Error + 'static)| (*link).source()).collect();
    // The innermost error that can be classified determines the class.
    let class = chain.iter().rev().find_map(|link| classify(*link)).unwrap_or(FailureClass::Reset);
    let cause = chain.last().map(ToString::to_string).unwrap_or_default();
    // rustls adds a link to its documentation.
    let cause = cause.split(": https://docs.rs/").next().unwrap_or_default().to_owned();
    let (proof, words) = chain.iter().find_map(|link| proof_of_no_effect(*link)).unzip();
    let about = words.map(str::to_owned).or_else(|| chain.iter().nth_back(1).map(ToString::to_string));
    let message = match about {
        Some(about) if !about.contains(&cause) => format!("{about}: {cause}"),
        _ => cause,
    };
    Failure { cause: proof, ..Failure::new(class, message) }
}

/// Error numbers for exhausted local resources: open files (of the process, of the system), memory,
/// addresses, buffers. The request was never sent.
const EXHAUSTION_ERRNOS: [i32; 5] =
    [libc::EMFILE, libc::ENFILE, libc::ENOMEM, libc::EADDRNOTAVAIL, libc::ENOBUFS];

fn classify(error: &(dyn Error + 'static)) -> Option<FailureClass> {
    if let Some(error) = error.downcast_ref::<io::Error>() {
        if error.raw_os_error().is_some_and(|number| EXHAUSTION_ERRNOS.contains(&number)) {
            return Some(FailureClass::Observer);
        }
        // `io::Error::source` skips the wrapped error and returns that error's source.
        return error
            .get_ref()
            .and_then(|inner| classify(inner).or_else(|| inner.source().and_then(classify)))
            .or_else(|| of_io(error.kind()));
    }
    if error.is::<rustls::Error>() {
        return Some(FailureClass::Tls);
    }
    if let Some(error) = error.downcast_ref::<h2::Error>() {
        return error.get_io().and_then(|io| classify(io)).or(Some(FailureClass::Reset));
    }
    let error = error.downcast_ref::<hyper::Error>()?;
    match () {
        () if error.is_timeout() => Some(FailureClass::Timeout),
        () if error.is_parse() => Some(FailureClass::Malformed),
        () if error.is_incomplete_message() || error.is_closed() || error.is_canceled() => {
            Some(FailureClass::Reset)
        }
        () => None,
    }
}

fn of_io(kind: io::ErrorKind) -> Option<FailureClass> {
    use io::ErrorKind as IoErrorKind;
    Some(match kind {
        // An unreachable address counts as "connection refused", because the failure is immediate.
        IoErrorKind::ConnectionRefused | IoErrorKind::HostUnreachable | IoErrorKind::NetworkUnreachable => {
            FailureClass::Refused
        }
        IoErrorKind::ConnectionReset
        | IoErrorKind::ConnectionAborted
        | IoErrorKind::BrokenPipe
        | IoErrorKind::NotConnected
        | IoErrorKind::UnexpectedEof => FailureClass::Reset,
        IoErrorKind::TimedOut | IoErrorKind::WouldBlock => FailureClass::Timeout,
        _ => return None,
    })
}

/// Classifies an API response with a status other than 2xx.
pub fn from_status(status: u16, body: &[u8]) -> Failure {
    // Kubernetes responds with a Status object, and a proxy with plain text or HTML.
    let text = serde_json::from_slice::<serde_json::Value>(body)
        .ok()
        .and_then(|status| status["message"].as_str().map(str::to_owned))
        .unwrap_or_else(|| String::from_utf8_lossy(body).trim().to_owned());
    // Go's servers begin their text with the status.
    let text = text.strip_prefix(&format!("{status} ")).unwrap_or(&text);
    from_response(status, text).shortened()
}

/// Classifies an error response, without truncating its text.
///
/// The API server has no distinct `reason` for these causes, so this function, and no other, matches the
/// message. For example, see `Admit` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/admission/plugin/namespace/lifecycle/admission.go>.
pub fn from_response(status: u16, text: &str) -> Failure {
    let not_ready = ["being terminated", "error looking up service account", "status unknown for quota"];
    let cause = match status {
        403 if not_ready.iter().any(|words| text.contains(words)) => Some(FailureCause::NamespaceNotReady),
        403 if text.contains("RBAC: ") && text.contains("not found") => Some(FailureCause::UnknownRole),
        404 if text.ends_with("\" not found") => Some(FailureCause::NoSuchObject),
        409 if text.contains("UID") => Some(FailureCause::Replaced),
        500 if text.contains("more than one PodDisruptionBudget") => Some(FailureCause::DisruptionBudget),
        _ => None,
    };
    Failure { cause, ..Failure::answered(status, text) }
}

/// Returns true if validation, authorisation or admission rejected the request, so a retry is pointless.
///
/// Conflicts and throttling are retryable. So is an error about an object or a namespace that does not exist
/// yet or is being deleted.
pub fn is_final(failure: &Failure) -> bool {
    failure.class == FailureClass::Rejected
        && !matches!(failure.status, None | Some(404 | 408 | 409 | 425))
        && !failure.is(FailureCause::NamespaceNotReady)
}

/// Classifies the error of a gRPC call.
pub fn from_grpc(status: tonic::Status) -> Failure {
    match status.source() {
        // The client derived this status from a connection error.
        Some(source) => from_chain(source),
        None => Failure::new(of_grpc(i32::from(status.code())), status.message()),
    }
}

/// Classifies a numeric gRPC status code. For the codes that etcd uses, see
/// <https://github.com/etcd-io/etcd/blob/v3.6.5/api/v3rpc/rpctypes/error.go>.
fn of_grpc(code: i32) -> FailureClass {
    match code {
        1 => FailureClass::Reset,
        4 => FailureClass::Timeout,
        // RESOURCE_EXHAUSTED (8) counts as a rejection: etcd also returns it for a full database, where
        // retrying does not help.
        3 | 5 | 6 | 7 | 8 | 9 | 11 | 12 | 16 => FailureClass::Rejected,
        // UNAVAILABLE, UNKNOWN, INTERNAL, ABORTED: no leader, leader changed, request timed out in raft.
        _ => FailureClass::Unavailable,
    }
}

/// The failure of an attempt that reached its own timeout.
pub fn timed_out(after: Duration) -> Failure {
    Failure::new(FailureClass::Timeout, format!("no response within {}", Span(after)))
}

/// A failure of the harness itself.
pub fn observer(message: impl std::fmt::Display) -> Failure {
    Failure::new(FailureClass::Observer, message)
}

/// The failure of a stream whose settings cannot work on this cluster or host. The message is not truncated.
pub fn unusable(message: impl std::fmt::Display) -> Failure {
    Failure::untruncated(FailureClass::Rejected, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_are_classified_and_the_message_is_the_servers() {
        let class = |status| from_status(status, b"").class;
        assert_eq!(
            [301, 404, 429, 504].map(class),
            [
                FailureClass::Malformed,
                FailureClass::Rejected,
                FailureClass::Throttled,
                FailureClass::Unavailable
            ]
        );
        let message = |status, body: &str| from_status(status, body.as_bytes()).message;
        let status = r#"{"kind":"Status","message":"etcdserver: leader changed"}"#;
        assert_eq!(message(500, status), "500 etcdserver: leader changed");
        assert_eq!(message(503, "No server is available\n"), "503 No server is available");
    }

    #[test]
    fn status_and_cause_do_not_depend_on_the_message() {
        assert!(!is_final(&unusable("403 pods are too many")));
        let long = format!("pods {:?} not found", "a".repeat(250));
        let failure = from_status(404, long.as_bytes());
        assert!(failure.message.ends_with("aaa…"), "{}", failure.message);
        assert_eq!(
            (failure.status, failure.cause, failure.message.chars().count()),
            (Some(404), Some(FailureCause::NoSuchObject), 200)
        );
        assert_eq!(serde_json::from_value::<Failure>(serde_json::json!(failure)).unwrap(), failure);
        assert_eq!(from_status(404, b"404 page not found").cause, None);
    }

    #[test]
    fn a_refusal_is_final_and_a_transient_failure_is_not() {
        let of = |status, message: &str| is_final(&from_status(status, message.as_bytes()));
        assert!(of(403, r#"pods "x" is forbidden: violates PodSecurity "baseline:latest": host namespaces"#));
        assert!(of(400, "admission webhook \"w\" denied the request: no") && of(422, "Invalid value"));
        for passes in [404, 408, 409, 425, 429, 500, 503] {
            assert!(!of(passes, "x"), "{passes}");
        }
        assert!(!of(403, "unable to create new content in namespace recoup because it is being terminated"));
        assert!(!of(403, r#"pods "x" is forbidden: error looking up service account recoup/default"#));
        assert!(!is_final(&timed_out(Duration::from_secs(1))));
    }
}
