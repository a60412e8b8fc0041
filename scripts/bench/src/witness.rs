//! An independent client that provides the ground truth of when an API server responds.
//!
//! A resumed process does not recover instantly: requests sent together may take from a few to 100 ms. A freeze
//! therefore ends between SIGCONT and the last delayed response to this client. The client also detects slowdowns
//! unrelated to a freeze, which must not count as probe errors.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context as _, Result};
use recoup_engine::{recorder::Clock, runtime::real_time};
use recoup_model::{cluster::observation::Conn, time::Offset};
use reqwest::Identity;
use tokio::{
    runtime::Runtime,
    time::{MissedTickBehavior, interval, timeout},
};

use super::{heartbeat::Stall, target::TrueOutage};

/// The port of a node's API server: kubeadm's bindPort.
const PORT: u16 = 6443;
/// The object to read. It exists in every kubeadm cluster, and is served from the cache, like the probes' reads.
const OBJECT: &str = "/api/v1/namespaces/kube-system/configmaps/kubeadm-config?resourceVersion=0";
/// Number of persistent connections, used in turn. A resumed server serves them about 10 ms apart; with too
/// few, the measured connection would often be the last.
const CONNECTIONS: usize = 10;
/// Total requests per period, at least 10 ms apart, because a backlog slows the server's recovery.
const IN_TURN: (u32, Duration) = (3, Duration::from_millis(10));
/// The request timeout. A server that takes longer is slow for a reason other than the freeze.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A request of the witness.
#[derive(Clone, Copy, Debug)]
pub struct WitnessRequest {
    /// When the request was sent.
    pub sent: Offset,
    /// When the response arrived, or the request failed.
    pub over: Offset,
    /// Whether the request succeeded.
    pub answered: bool,
}

impl WitnessRequest {
    fn slow(&self, slow: Duration) -> bool {
        !self.answered || self.over.since(self.sent) > slow
    }
}

/// One freeze. Its start and its end each lie between two clock readings.
#[derive(Clone, Copy, Debug)]
pub struct Freeze {
    /// Just before SIGSTOP, and just after all threads had stopped.
    pub stopped: (Offset, Offset),
    /// Just before and just after SIGCONT.
    pub continued: (Offset, Offset),
}

impl Freeze {
    /// The true outage, if responses slower than `slow` count as failures.
    pub fn truth(&self, requests: &[WitnessRequest], slow: Duration) -> TrueOutage {
        let (from, to) = self.continued;
        let mut back = to;
        // Requests delayed by the freeze or by its backlog.
        let held = |one: &&WitnessRequest, back: Offset| {
            one.sent <= back && one.over > back && (one.sent <= to || one.slow(slow))
        };
        while let Some(last) = requests.iter().filter(|one| held(one, back)).map(|one| one.over).max() {
            back = last;
        }
        TrueOutage { start: self.stopped, end: (from, back) }
    }
}

/// Slowdowns unrelated to a freeze. Includes recoveries longer than twice `slow`, because the end of such a freeze is
/// unknown.
pub fn unrelated_slowdowns(requests: &[WitnessRequest], frozen: &[TrueOutage], slow: Duration) -> Vec<Stall> {
    let held = |one: &WitnessRequest| {
        frozen.iter().any(|truth| truth.start.0 <= one.over && one.sent <= truth.end.1)
    };
    let unheld = requests.iter().filter(|one| one.slow(slow) && !held(one));
    let unheld = unheld.map(|one| Stall { from: one.sent, to: one.over });
    let ends = frozen.iter().map(|truth| Stall { from: truth.end.0, to: truth.end.1 });
    unheld.chain(ends.filter(|end| end.to.since(end.from) > 2 * slow)).collect()
}

/// Clients for one connection type, on their own thread.
pub struct Witness {
    /// Present until drop, which runs on another runtime's thread and must not block.
    runtime: Option<Runtime>,
    requests: Arc<Mutex<Vec<WitnessRequest>>>,
}

impl Witness {
    /// Starts open-loop requests to the API server, on a new connection each period or on persistent connections in
    /// turn. The client certificate and key are PEM.
    pub fn start(
        address: IpAddr,
        identity: &[u8],
        conn: Conn,
        period: Duration,
        clock: Clock,
    ) -> Result<Witness> {
        // Another provider may already be installed; either one works.
        recoup_transport::crypto::install_default();
        let client = || {
            let client = reqwest::Client::builder().identity(Identity::from_pem(identity)?);
            let client = match conn {
                Conn::Reused => client,
                Conn::New => client.http1_only().pool_max_idle_per_host(0),
            };
            // Only response times matter, so the server certificate is not verified.
            client.danger_accept_invalid_certs(true).build().context("a client for the API server")
        };
        let (connections, period) = match conn {
            Conn::Reused => (CONNECTIONS, (period / IN_TURN.0).max(IN_TURN.1)),
            Conn::New => (1, period),
        };
        let clients = (0..connections).map(|_| client()).collect::<Result<Vec<_>>>()?;
        let url = format!("https://{}{OBJECT}", SocketAddr::new(address, PORT));
        let runtime = real_time()?;
        let requests = Arc::<Mutex<Vec<WitnessRequest>>>::default();
        let noted = Arc::clone(&requests);
        runtime.spawn(async move {
            let mut ticks = interval(period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            for client in clients.iter().cycle() {
                ticks.tick().await;
                let request = client.get(&url).send();
                let noted = Arc::clone(&noted);
                tokio::spawn(async move {
                    let sent = clock.now();
                    let response = timeout(TIMEOUT, request).await;
                    let answered =
                        response.is_ok_and(|response| response.is_ok_and(|a| a.status().is_success()));
                    let one = WitnessRequest { sent, over: clock.now(), answered };
                    noted.lock().unwrap_or_else(PoisonError::into_inner).push(one);
                });
            }
        });
        Ok(Witness { runtime: Some(runtime), requests })
    }

    /// Stops the clients and returns all completed or failed requests.
    pub fn stop(self) -> Vec<WitnessRequest> {
        std::mem::take(&mut *self.requests.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Offset {
        Offset(ms * 1000)
    }

    fn requests(all: &[(u64, u64)]) -> Vec<WitnessRequest> {
        all.iter()
            .map(|(sent, over)| WitnessRequest { sent: at(*sent), over: at(*over), answered: true })
            .collect()
    }

    const FREEZE: Freeze =
        Freeze { stopped: (Offset(0), Offset(0)), continued: (Offset(100_000), Offset(101_000)) };

    #[test]
    fn a_freeze_ends_between_its_signal_and_the_last_response_that_was_held_up() {
        let end = |all: &[(u64, u64)]| FREEZE.truth(&requests(all), Duration::from_millis(10)).end;
        assert_eq!(end(&[(1, 130), (50, 110), (105, 108)]), (at(100), at(130)));
        // A request sent after SIGCONT is still slow, so the server has not recovered yet.
        assert_eq!(end(&[(1, 130), (120, 145), (140, 160), (170, 200)]), (at(100), at(160)));
        assert_eq!(end(&[(1, 130), (120, 128), (131, 139)]), (at(100), at(130)));
        assert_eq!(end(&[(1, 50)]), (at(100), at(101)), "nothing waited");
    }

    #[test]
    fn slow_responses_outside_a_freeze_count_as_stalls() {
        let slow = Duration::from_millis(10);
        let mut requests = requests(&[(0, 30), (50, 51), (60, 170), (171, 172), (200, 230), (300, 301)]);
        requests[5].answered = false;
        let truth = Freeze { stopped: (at(70), at(70)), ..FREEZE }.truth(&requests, slow);
        assert_eq!(truth.end, (at(100), at(170)));
        let alone = unrelated_slowdowns(&requests, &[truth], slow);
        let stall = |from: u64, to: u64| Stall { from: at(from), to: at(to) };
        assert_eq!(alone, [stall(0, 30), stall(200, 230), stall(300, 301), stall(100, 170)]);
        assert_eq!(unrelated_slowdowns(&[], &[truth], slow * 4), [], "within what a thaw takes");
    }
}
