//! The client at the other end of a connection.

use hyper::{Request, body::Incoming};
use recoup_model::{cluster::client::Client, record::request::Instance};
use tokio_util::sync::CancellationToken;

/// Who is at the other end of a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The process or pod.
    pub instance: Instance,
    /// The clients of the plan that it belongs to, without `holderOf`.
    pub clients: Vec<Client>,
}

/// What only the machine of a client can do to its connection.
pub(crate) trait Link: Send + Sync {
    /// Lets the client get no more packets.
    fn deaden(&self);

    /// Resets a dead connection.
    fn close(&self) {}

    /// A number that tells the client's container from its successor.
    fn container(&self) -> u32;

    /// Kills the client's container.
    fn kill(&self);

    /// Whether the request may pass. It may be changed for the server.
    fn admit(&self, _request: &mut Request<Incoming>) -> bool {
        true
    }
}

pub(crate) struct Connection {
    pub id: u64,
    pub peer: Peer,
    pub link: Box<dyn Link>,
    /// Cancelled by a rule.
    pub dead: CancellationToken,
}
