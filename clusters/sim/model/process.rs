//! Processes of the nodes: signals, exits and restarts.

use std::time::Duration;

use recoup_model::action::{HoldMethod, Process, ProcessId, Signal};

use super::{ActionError, Truth, World, timing};

#[derive(Debug)]
pub struct Running {
    pub id: ProcessId,
    /// When the process finishes starting.
    pub ready: Duration,
    /// SIGSTOP was sent.
    pub stopped: bool,
    /// When the process was frozen, either by SIGSTOP or because its node was paused.
    pub frozen: Option<Duration>,
    /// When the process will exit, if it received SIGTERM.
    pub ends: Option<Duration>,
}

/// A component on a node, or the container of a pod: its process, and when the next one starts.
#[derive(Debug, Default)]
pub struct Slot {
    pub running: Option<Running>,
    /// How a fault prevents the restart: through the manifest (systemd, for a unit), or through the container
    /// runtime.
    pub held: Option<HoldMethod>,
    /// When the kubelet will stop the process, because its manifest was changed or moved, or its pod was
    /// deleted.
    pub removed_at: Option<Duration>,
    /// When the last process exited.
    pub exited: Option<Duration>,
    /// When the kubelet will start the next process.
    pub start_at: Duration,
    /// The number of exits that count towards the kubelet's restart back-off.
    ends: u32,
}

impl Slot {
    /// Records that the process has exited, for whatever reason. The kubelet's back-off begins with the second exit.
    pub fn end(&mut self, now: Duration) -> bool {
        if self.running.take().is_none() {
            return false;
        }
        if self.recent_end(now).is_none() {
            self.ends = 0;
        }
        let back_off = match self.ends {
            0 => Duration::ZERO,
            ends => (timing::BACK_OFF * (1 << (ends - 1).min(8))).min(timing::BACK_OFF_MAX),
        };
        self.ends += 1;
        self.exited = Some(now);
        self.start_at = now + timing::NOTICE.max(back_off);
        true
    }

    /// When the last process exited, if that would make the kubelet delay the next start.
    pub fn recent_end(&self, now: Duration) -> Option<Duration> {
        self.exited.filter(|at| self.ends > 0 && now - *at <= timing::BACK_OFF_RESET)
    }

    /// Resets the back-off, as a kubelet restart or a manifest change does.
    pub fn forget_back_off(&mut self, now: Duration) {
        self.ends = 0;
        self.start_at = self.start_at.min(now + timing::NOTICE);
    }

    /// Freezes or thaws the process; false if nothing changed.
    pub fn freeze(&mut self, stopped: bool, paused: bool, now: Duration) -> bool {
        let Some(run) = &mut self.running else { return false };
        run.frozen = (stopped || paused).then(|| run.frozen.unwrap_or(now));
        std::mem::replace(&mut run.stopped, stopped) != stopped
    }
}

/// Returns the startup time of a process. An API server takes longest, because it fills its caches first.
fn start_up(process: Process) -> Duration {
    if process == Process::KubeApiserver { timing::secs(5) } else { timing::ms(700) }
}

/// Whether systemd runs the process, rather than a kubelet.
fn by_systemd(process: Process) -> bool {
    matches!(process, Process::Kubelet | Process::Containerd)
}

impl World {
    pub fn running(&self, node: usize, process: Process) -> Option<&Running> {
        self.nodes[node].slots.get(&process)?.running.as_ref()
    }

    pub fn slot(&mut self, node: usize, process: Process) -> Result<&mut Slot, ActionError> {
        let slot = self.nodes[node].slots.get_mut(&process);
        slot.ok_or(ActionError::NoSuchComponent(process))
    }

    pub fn pid(&self, node: usize, process: Process) -> Option<u32> {
        self.running(node, process).map(|run| run.id.pid)
    }

    /// Whether the process exists and is frozen.
    pub fn frozen(&self, node: usize, process: Process) -> bool {
        self.running(node, process).is_some_and(|run| run.frozen.is_some())
    }

    /// Whether the process exists, is not frozen and has finished starting.
    pub fn works(&self, node: usize, process: Process) -> bool {
        self.running(node, process).is_some_and(|run| run.frozen.is_none() && self.now >= run.ready)
    }

    /// Creates a process on a node. Its start time is in Linux clock ticks of 10 ms.
    pub fn new_process(&mut self, node: usize, start_up: Duration) -> Running {
        self.nodes[node].next_pid += 7;
        let started = u64::try_from(self.now.as_millis() / 10).unwrap_or(0);
        Running {
            id: ProcessId { pid: self.nodes[node].next_pid, started },
            ready: self.now + start_up,
            stopped: false,
            frozen: None,
            ends: None,
        }
    }

    pub fn start(&mut self, node: usize, process: Process) {
        let run = self.new_process(node, start_up(process));
        let ready = run.ready;
        let Ok(slot) = self.slot(node, process) else { return };
        slot.running = Some(run);
        self.note(Truth::ProcessStarted(self.nodes[node].name.clone(), process));
        match process {
            Process::Etcd => self.join_raft(node, ready),
            Process::KubeApiserver => self.apis[node] = Default::default(),
            Process::KubeControllerManager => self.start_elector(0, node),
            Process::KubeScheduler => self.start_elector(1, node),
            Process::Kubelet => {
                self.nodes[node].renew_at = ready;
                let now = self.now;
                let pods = self.pods.iter_mut().filter(|pod| pod.node == Some(node));
                let slots = self.nodes[node].slots.values_mut().chain(pods.map(|pod| &mut pod.container));
                slots.for_each(|slot| slot.forget_back_off(now));
            }
            Process::KubeProxy | Process::Containerd | Process::PodNetworkDaemon => {}
        }
    }

    pub fn end(&mut self, node: usize, process: Process) {
        let now = self.now;
        if self.slot(node, process).is_ok_and(|slot| slot.end(now)) {
            self.note(Truth::ProcessEnded(self.nodes[node].name.clone(), process));
        }
    }

    /// Sends a signal to a component; false if it has no process or nothing changed.
    pub fn signal(&mut self, node: usize, process: Process, signal: Signal) -> bool {
        let now = self.now;
        let paused = self.nodes[node].paused;
        let Ok(slot) = self.slot(node, process) else { return false };
        let Some(run) = &mut slot.running else { return false };
        match signal {
            Signal::Kill => self.end(node, process),
            Signal::Stop | Signal::Cont => return slot.freeze(signal == Signal::Stop, paused, now),
            Signal::Term if run.ends.is_some() => {}
            Signal::Term => {
                let api = process == Process::KubeApiserver;
                let moves = run.frozen.is_none();
                run.ends = Some(now + if api { timing::GRACE } else { timing::EXIT });
                match process {
                    Process::Etcd if moves => self.hand_over(node),
                    Process::KubeScheduler if moves => self.release(1, node),
                    _ => {}
                }
            }
        }
        true
    }

    pub fn pause(&mut self, node: usize, paused: bool) -> bool {
        let now = self.now;
        let node_state = &mut self.nodes[node];
        for slot in node_state.slots.values_mut() {
            let stopped = slot.running.as_ref().is_some_and(|run| run.stopped);
            slot.freeze(stopped, paused, now);
        }
        std::mem::replace(&mut node_state.paused, paused) != paused
    }

    /// Restarts exited processes, and stops those that have no manifest any more or fail their liveness probe.
    pub fn supervise(&mut self) {
        for node in 0..self.nodes.len() {
            let kubelet = self.works(node, Process::Kubelet) && self.works(node, Process::Containerd);
            for process in Process::ALL {
                let Some(slot) = self.nodes[node].slots.get(&process).filter(|_| !self.nodes[node].paused)
                else {
                    continue;
                };
                let Some(run) = &slot.running else {
                    let start_at = match by_systemd(process) {
                        true => self.unit_starts(node, process),
                        false => kubelet.then_some(slot.start_at),
                    };
                    if slot.held.is_none() && start_at.is_some_and(|at| self.now >= at) {
                        self.start(node, process);
                    }
                    continue;
                };
                let due = |at: Option<Duration>| at.is_some_and(|at| self.now >= at);
                let without_etcd = self.apis.get(node).and_then(|api| api.etcd_lost);
                let fails_liveness = process == Process::KubeApiserver
                    && due(without_etcd.map(|since| since + timing::LIVENESS));
                if run.frozen.is_none() && due(run.ends) {
                    self.end(node, process);
                } else if kubelet && run.ends.is_none() && (due(slot.removed_at) || fails_liveness) {
                    self.signal(node, process, Signal::Term);
                    let _ = self.slot(node, process).map(|slot| slot.removed_at = None);
                }
            }
        }
    }
}
