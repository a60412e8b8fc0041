//! Models the API servers, their load balancer, and the results of requests. Each API server uses the etcd
//! member on its own node.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::observation::{Failure, FailureClass},
};

use super::{Party, World, timing};

pub const PORT: u16 = 6443;

/// The in-memory state of an API server, which is reset when it restarts.
#[derive(Debug, Default)]
pub struct ApiServer {
    /// Whether the server has filled its watch cache and started listening.
    initialised: bool,
    /// The oldest revision in the watch cache.
    pub cache_from: u64,
    /// When the server's etcd health check started failing.
    pub etcd_lost: Option<Duration>,
}

/// The load balancer's view of an API server.
#[derive(Debug)]
pub struct Backend {
    up: bool,
    /// The number of consecutive health checks that contradict `up`.
    streak: u32,
    check_at: Duration,
}

/// The type of a request to an API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// A read that is served from the watch cache.
    Cached,
    /// A quorum read or a write, which needs etcd.
    Quorum,
}

/// An observer's connection to an API server.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    pub backend: usize,
    /// The PID of the API server, or `None` while connecting.
    pid: Option<u32>,
    dialled: Duration,
    /// When the last response arrived.
    heard: Duration,
}

/// Builds the result of a failed request.
pub fn failed<T>(class: FailureClass, message: &str) -> Option<Result<T, Failure>> {
    Some(Err(Failure::new(class, message)))
}

impl World {
    /// Whether the API server on that node accepts connections (unless it is frozen).
    fn listens(&self, node: usize) -> bool {
        self.apis[node].initialised
            && self.running(node, Process::KubeApiserver).is_some_and(|run| run.ends.is_none())
    }

    /// `/readyz`: the server is not frozen, listens, and passes its etcd check.
    pub fn api_ready(&self, node: usize) -> bool {
        self.works(node, Process::KubeApiserver) && self.listens(node) && self.has_quorum(node)
    }

    /// Whether a node's kubelet and kube-proxy can reach a ready API server. Control plane nodes use their
    /// local server (Kubernetes 1.33 and newer), and workers use the load balancer.
    pub fn api_responds(&self, node: usize) -> bool {
        let balanced = |backend: &usize| {
            self.backends.get(*backend).is_none_or(|backend| backend.up)
                && self.reaches(Party::Node(node), Party::Balancer, PORT)
                && self.reaches(Party::Balancer, Party::Node(*backend), PORT)
        };
        match node < self.planes {
            true => self.api_ready(node),
            false => (0..self.planes).filter(balanced).any(|backend| self.api_ready(backend)),
        }
    }

    /// Runs one tick, in which API servers initialise and check whether etcd responds.
    pub fn run_api_servers(&mut self) {
        let leader = self.leader();
        for node in 0..self.planes {
            if !self.works(node, Process::KubeApiserver) {
                continue;
            }
            let etcd = self.follows(node, leader);
            let now = self.now;
            if etcd && !self.apis[node].initialised {
                let cache_from = self.revision(node);
                self.apis[node] = ApiServer { initialised: true, cache_from, etcd_lost: None };
            }
            let api = &mut self.apis[node];
            api.etcd_lost = if etcd { None } else { api.etcd_lost.or(Some(now)) };
        }
    }

    /// Runs one tick of the load balancer's health checks.
    pub fn run_balancer(&mut self) {
        for server in 0..self.backends.len() {
            if self.now < self.backends[server].check_at {
                continue;
            }
            let good = self.reaches(Party::Balancer, Party::Node(server), PORT) && self.api_ready(server);
            let backend = &mut self.backends[server];
            backend.check_at = self.now + timing::LB_INTERVAL;
            backend.streak = if good == backend.up { 0 } else { backend.streak + 1 };
            if backend.streak >= if good { timing::LB_RISE } else { timing::LB_FALL } {
                backend.up = good;
                backend.streak = 0;
            }
        }
    }

    /// Starts the load balancer with every server marked as up.
    pub fn start_balancer(&mut self) {
        if self.planes > 1 {
            let backends = (0..self.planes).map(|_| {
                let check_at = self.rng.between(Duration::ZERO, timing::LB_INTERVAL);
                Backend { up: true, streak: 0, check_at }
            });
            self.backends = backends.collect();
        }
    }

    /// Connects to the control plane node `via`, or else to the load balancer's next healthy backend.
    fn dial(&mut self, via: Option<usize>) -> Option<Connection> {
        let count = self.backends.len().max(1);
        let mut turns = (self.next_backend..self.next_backend + count).map(|turn| turn % count);
        let up = |server: &usize| self.backends.get(*server).is_none_or(|backend| backend.up);
        let backend = via.or_else(|| turns.find(up))?;
        self.next_backend = if via.is_none() { backend + 1 } else { self.next_backend };
        Some(Connection { backend, pid: None, dialled: self.now, heard: self.now })
    }

    /// Polls a request that was sent at `asked`. Returns `None` while it is pending. `via` is a control plane
    /// node, or `None` for the load balancer.
    pub fn ask(
        &mut self,
        connection: &mut Option<Connection>,
        via: Option<usize>,
        request: Request,
        asked: Duration,
    ) -> Option<Result<usize, Failure>> {
        let now = self.now;
        let balanced = via.is_none() && !self.backends.is_empty();
        let from = if balanced { Party::Balancer } else { Party::Observer };
        if let Some(Connection { backend, pid: pid @ Some(_), heard, .. }) = *connection {
            let silent = self.frozen(backend, Process::KubeApiserver)
                || !self.reaches(from, Party::Node(backend), PORT);
            if silent && now < heard + timing::PING_GIVES_UP {
                return None;
            }
            let exited = self.nodes[backend].slots[&Process::KubeApiserver].exited;
            if silent {
                *connection = None;
                return failed(FailureClass::Reset, "http2: client connection lost");
            } else if self.pid(backend, Process::KubeApiserver) != pid || !self.listens(backend) {
                *connection = None;
                if exited.is_some_and(|at| at > asked) {
                    return failed(FailureClass::Reset, "connection reset by peer");
                }
            }
        }
        let Some(mut open) = (*connection).or_else(|| self.dial(via)) else {
            return failed(FailureClass::Reset, "the load balancer has no healthy backend");
        };
        *connection = Some(open);
        let backend = open.backend;
        if open.pid.is_none() {
            // The kernel completes the TCP handshake for a frozen process, but the TLS handshake hangs.
            let hangs = self.frozen(backend, Process::KubeApiserver);
            let reachable = self.reaches(from, Party::Node(backend), PORT);
            open.pid = self
                .pid(backend, Process::KubeApiserver)
                .filter(|_| reachable && !hangs && self.listens(backend));
            let over = if balanced { now >= open.dialled + timing::LB_CONNECT } else { reachable };
            if open.pid.is_none() && (hangs || !over) {
                return None;
            } else if open.pid.is_none() {
                *connection = None;
                let class = if balanced { FailureClass::Reset } else { FailureClass::Refused };
                return failed(class, "connection refused");
            }
        }
        let response = match request {
            Request::Cached => Some(Ok(backend)),
            Request::Quorum => self.ask_etcd(backend, asked),
        };
        if response.is_some() {
            open.heard = now;
        }
        *connection = Some(open);
        response
    }

    /// Polls an API server's request to its etcd member.
    fn ask_etcd(&self, node: usize, asked: Duration) -> Option<Result<usize, Failure>> {
        let unavailable = |why: &str| {
            failed(FailureClass::Unavailable, &format!("rpc error: code = Unavailable desc = {why}"))
        };
        match self.running(node, Process::Etcd).filter(|run| self.now >= run.ready) {
            None => unavailable("connection refused"),
            Some(run) if run.frozen.is_some_and(|at| self.now >= at + timing::ETCD_KEEPALIVE) => {
                unavailable("keepalive timeout")
            }
            Some(_) => self.etcd_response(node, asked),
        }
    }

    /// Polls a quorum request to a running member. Returns `None` while it is pending.
    pub fn etcd_response(&self, member: usize, asked: Duration) -> Option<Result<usize, Failure>> {
        if self.has_quorum(member) {
            return Some(Ok(member));
        }
        let over = !self.frozen(member, Process::Etcd) && self.now >= asked + timing::ETCD_REQUEST_TIMEOUT;
        if over { failed(FailureClass::Unavailable, "etcdserver: request timed out") } else { None }
    }
}
