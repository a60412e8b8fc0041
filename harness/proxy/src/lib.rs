//! A proxy between clients and the Kubernetes API server. It forwards requests, reports their verbs and
//! resources, and injects the faults of `requests` steps.
//!
//! A [`Proxy`] holds the rules. Connections reach it from the [`Relay`] on a node, or from a [`LocalProxy`]
//! on this host.
//!
//! ```text
//! client ──▶ relay ◀══ TLS of the client ══ proxy ══ TLS as the client ══▶ relay ──▶ API server
//!            on the node                    in recoup                      on the node
//! ```
//!
//! The proxy runs in the recoup process, so intercepted requests use the same clock as all other events. The node
//! agent runs only a TCP relay, which does not terminate TLS. recoup opens all connections to the relay, so nodes never
//! have to reach its host. The proxy responds to HTTP/2 pings itself.
//!
//! # Client identity
//!
//! The proxy gives a client no additional permissions. Bearer tokens pass through unchanged, and anonymous clients
//! stay anonymous.
//!
//! For a client certificate, a control plane node signs a certificate with the same subject for the proxy's key. The
//! proxy uses it only for a client that has authenticated with the original. The CA key stays on the node. The
//! proxy's key exists only in memory, and its certificates are valid for one day.
//!
//! For a local process, the proxy listens on the loopback interface. It adds the kubeconfig's credentials only to
//! requests with a random token, which is stored in a file that only the user can read.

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
