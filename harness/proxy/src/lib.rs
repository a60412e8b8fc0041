//! A proxy between clients and the Kubernetes API server. It forwards requests, reports their verbs and
//! resources, and injects the faults of `requests` steps.
//!
//! A [`Proxy`] holds the rules. Connections reach it from the [`Relay`] on a node, or from a [`LocalProxy`]
//! on this host.

mod connection;
mod copies;
mod creation;
mod error;
mod exchange;
mod frames;
mod identity;
mod local;
mod peer;
mod relay;
mod request;
mod responses;
mod rule;
mod state;
mod upstream;
mod watch;
mod websocket;
mod websocket_frames;

pub use error::ProxyError;
pub use identity::{Identities, Signer};
pub use local::LocalProxy;
pub use peer::Peer;
pub use recoup_node::relay_protocol::InterceptionCheck;
pub use relay::{Admission, AdmissionDecision, Relay, RelayConnector, Token};
pub use rule::Rule;
pub use state::{ObserverGuard, Proxy, RuleGuard};

type BoxError = Box<dyn std::error::Error + Send + Sync>;
type Body = http_body_util::combinators::UnsyncBoxBody<hyper::body::Bytes, BoxError>;

fn boxed<B>(body: B) -> Body
where
    B: hyper::body::Body<Data = hyper::body::Bytes, Error: Into<BoxError>> + Send + 'static,
{
    use http_body_util::BodyExt as _;
    body.map_err(Into::into).boxed_unsync()
}
