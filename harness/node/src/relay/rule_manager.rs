//! Updates the relay's rules when API servers go down and pods terminate.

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
use crate::{error::Result, node::Node, sys};

/// The interval at which a server that is down is probed.
const PROBE_PERIOD: Duration = Duration::from_millis(100);
/// The number of consecutive "connection refused" errors after which an address counts as down. One error is
/// not enough, because the address may balance across several servers.
const REFUSALS: usize = 8;
/// The polling interval for exempt pods. The address of a terminated pod is not reused this quickly.
const POD_PERIOD: Duration = Duration::from_millis(500);

/// Owns the relay's rules while they are installed.
pub struct RuleManager {
    node: Node,
    redirection: Mutex<Option<Redirection>>,
}

fn is_refusing(server: SocketAddr) -> bool {
    sys::connect_with_mark(server, MARK).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

impl RuleManager {
    pub fn new(node: Node) -> RuleManager {
        RuleManager { node, redirection: Mutex::default() }
    }

    pub fn begin(&self, redirection: Redirection) -> Result<()> {
        lock(&self.redirection).insert(redirection).apply(&self.node)
    }

    /// Removes the rules, and disables further updates.
    pub fn end(&self) -> Result<()> {
        *lock(&self.redirection) = None;
        remove_rules(&self.node).map(drop)
    }

    /// Calls `change`, and reapplies the rules if it returns `true`. Returns whether the rules changed.
    fn update(&self, change: impl FnOnce(&mut Redirection) -> bool) -> bool {
        let mut current = lock(&self.redirection);
        let Some(redirection) = current.as_mut() else { return false };
        let is_changed = change(redirection);
        // Retry, because another process may briefly hold the xtables lock.
        if is_changed && redirection.apply(&self.node).is_err() {
            self.node.wait_until(|| redirection.apply(&self.node).is_ok(), 20, PROBE_PERIOD);
        }
        is_changed
    }

    /// If the server returns "connection refused", makes the kernel return the same error to its clients.
    /// Returns `true` if this call added the rule; the caller must then call [`RuleManager::await_return`].
    ///
    /// A reset is not equivalent: client-go backs off and resumes a watch after "connection refused". See
    /// `isWatchErrorRetriable` in
    /// <https://github.com/kubernetes/client-go/blob/v0.36.0/tools/cache/reflector.go>.
    pub fn mirror_refusal(&self, server: SocketAddr) -> bool {
        (0..REFUSALS).all(|_| is_refusing(server)) && self.update(|rules| rules.refusing.insert(server))
    }

    /// Waits until the server accepts connections, and then stops rejecting its clients.
    pub fn await_return(&self, server: SocketAddr) {
        while is_refusing(server) {
            thread::sleep(PROBE_PERIOD);
        }
        self.update(|rules| rules.refusing.remove(&server));
    }

    /// Removes each pod's exemption when the pod terminates, because a client pod may reuse its address.
    pub fn expire_exemptions(&self, mut exempt_pods: BTreeMap<IpAddr, ProcessId>) {
        while !exempt_pods.is_empty() {
            thread::sleep(POD_PERIOD);
            for (address, _) in
                exempt_pods.extract_if(.., |_, sandbox| self.node.find_process(sandbox).is_none())
            {
                self.update(|rules| rules.exempt_pods.remove(&address));
            }
        }
    }
}
