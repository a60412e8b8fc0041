//! The client at the other end of a connection.

use hyper::{Request, body::Incoming};
use recoup_model::{cluster::client::Client, record::request::Instance};
use tokio_util::sync::CancellationToken;

/// The identity of a connection's client.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The process or pod.
    pub instance: Instance,
    /// The plan's clients that select this instance, ignoring `holderOf`.
    pub clients: Vec<Client>,
}

/// Operations on a connection that must run on the client's node or host.
pub(crate) trait Link: Send + Sync {
    /// Drops all further packets to the client, without closing the connection.
    fn blackhole(&self);

    /// Resets a dead connection.
    fn close(&self) {}

    /// A number that distinguishes the client's container from the container after a restart.
    fn container(&self) -> u32;

    /// Kills the client's container.
    fn kill(&self);

    /// Returns whether the request may be forwarded. May also rewrite the request for the server.
    fn admit(&self, _request: &mut Request<Incoming>) -> bool {
        true
    }
}

pub(crate) struct Connection {
    pub id: u64,
    pub peer: Peer,
    pub link: Box<dyn Link>,
    /// Cancelled when a rule starts to drop the connection's packets.
    pub dead: CancellationToken,
}
