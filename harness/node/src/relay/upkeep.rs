//! Keeps the relay's rules up to date while servers go down and pods end.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::Mutex,
    thread,
    time::Duration,
};

use recoup_action::action::ProcessId;

use super::{
    redirect::{MARK, Redirection, remove_rules},
    sync::lock,
};
use crate::{
    node::{Node, Result},
    sys,
};

/// A server that is back is noticed within this time.
const PROBE_PERIOD: Duration = Duration::from_millis(100);
/// One address may stand for several servers. It counts as down after so many refusals in a row.
const REFUSALS: usize = 8;
/// No new pod gets the address of an ended one this soon.
const POD_PERIOD: Duration = Duration::from_millis(500);

/// The rules while they are in place.
pub struct Upkeep {
    node: Node,
    redirection: Mutex<Option<Redirection>>,
}

fn is_refusing(server: SocketAddr) -> bool {
    sys::connect_with_mark(server, MARK).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

impl Upkeep {
    pub fn new(node: Node) -> Upkeep {
        Upkeep { node, redirection: Mutex::default() }
    }

    pub fn begin(&self, redirection: Redirection) -> Result<()> {
        lock(&self.redirection).insert(redirection).apply(&self.node)
    }

    /// Removes the rules for good.
    pub fn end(&self) -> Result<()> {
        *lock(&self.redirection) = None;
        remove_rules(&self.node).map(drop)
    }

    /// Applies a change, if `change` says that it is one, and returns that.
    fn update(&self, change: impl FnOnce(&mut Redirection) -> bool) -> bool {
        let mut current = lock(&self.redirection);
        let Some(redirection) = current.as_mut() else { return false };
        let is_changed = change(redirection);
        // Another program may hold the packet filter's lock for a moment.
        if is_changed && redirection.apply(&self.node).is_err() {
            self.node.wait_until(|| redirection.apply(&self.node).is_ok(), 20, PROBE_PERIOD);
        }
        is_changed
    }

    /// If the server refuses connections, has the kernel refuse its clients too. Clients such as client-go back off after
    /// a refusal, and not after a reset. True if this call has begun that: it must be followed by [`Upkeep::await_return`].
    pub fn mirror_refusal(&self, server: SocketAddr) -> bool {
        (0..REFUSALS).all(|_| is_refusing(server)) && self.update(|rules| rules.refusing.insert(server))
    }

    /// Waits until the server takes connections, and then lets its clients in again.
    pub fn await_return(&self, server: SocketAddr) {
        while is_refusing(server) {
            thread::sleep(PROBE_PERIOD);
        }
        self.update(|rules| rules.refusing.remove(&server));
    }

    /// Ends the exemption of each bystander when its pod ends, because a client may get its address.
    pub fn follow_bystanders(&self, mut bystanders: BTreeMap<IpAddr, ProcessId>) {
        while !bystanders.is_empty() {
            thread::sleep(POD_PERIOD);
            for (address, _) in
                bystanders.extract_if(.., |_, sandbox| self.node.find_process(sandbox).is_none())
            {
                self.update(|rules| rules.bystanders.remove(&address));
            }
        }
    }
}
