//! Synthetic records of experiments.

use std::collections::BTreeMap;

use recoup_judge::{LiveJudge, judge};
use recoup_model::{
    action::{ActionReport, NodeAction, Process, ProcessId, ProcessState, Signal},
    cluster::{
        observation::{Failure, FailureClass, NodeState, Observation, Observed, PodState, SLOTS},
        topology::{Fingerprint, Node, NodeRole, ProviderKind},
    },
    faults::{Effect, Step},
    plan::{Plan, ResolvedPlan, from_suite::load},
    probes::Stream,
    record::event::{Event, Phase, Record, Sample, Stage},
    result::ExperimentResult,
    time::{Offset, Span},
};

/// When the fault is injected, in seconds after the start of the baseline.
pub const FAULT: f64 = 10.0;
/// How many seconds before another fault a request load starts.
pub const BEFORE: f64 = 3.0;

pub fn at(seconds: f64) -> Offset {
    Offset((seconds * 1e6) as u64)
}

pub fn record(seconds: f64, event: Event) -> Record {
    Record { at: at(seconds), event }
}

pub fn cluster() -> Fingerprint {
    let node = |name: &str, role| {
        // The zones follow the profile `ha`: cp1 and w1 share a zone.
        let zone = Some(format!("zone-{}", name.trim_start_matches(char::is_alphabetic)));
        Node { name: name.into(), role, zone, address: [10, 0, 0, 1].into() }
    };
    let mut nodes: Vec<Node> = ["cp1", "cp2", "cp3"].map(|name| node(name, NodeRole::ControlPlane)).into();
    nodes.extend(["w1", "w2"].map(|name| node(name, NodeRole::Worker)));
    Fingerprint {
        provider: ProviderKind::Kind,
        cluster: "t".into(),
        instance: String::new(),
        profile: "ha".into(),
        kubernetes: "v1.33.1".into(),
        etcd: "3.5".into(),
        runtime: "containerd".into(),
        kind: "0.27".into(),
        load_balancer: "haproxy".into(),
        image: "node".into(),
        kernel: "6".into(),
        cpus: 2,
        nodes,
        controllers: Vec::new(),
    }
}

type Responder = Box<dyn Fn(&Stream, u64, f64) -> Result<Observed, FailureClass>>;
type Latency = Box<dyn Fn(u64, f64) -> f64>;

/// An experiment with a fault at second 10, which is observed until `ends`.
pub struct Scenario {
    pub plan: ResolvedPlan,
    pub target: String,
    /// Other targets of the same fault.
    pub also: Vec<String>,
    /// Responses by stream name prefix, as a function of attempt number and time. Other streams are healthy.
    pub observed: Vec<(String, Responder)>,
    /// Latencies in seconds by stream name prefix, as a function of attempt number and time. The default is 5
    /// ms.
    pub takes: Vec<(String, Latency)>,
    /// Records to add to the generated ones.
    pub more: Vec<Record>,
    /// The message of each failed attempt.
    pub error: &'static str,
    pub effective: bool,
    pub evidence: bool,
    pub before: Vec<String>,
    pub after: Vec<String>,
    pub ends: f64,
    /// When a fault with a duration is undone, in seconds.
    pub undo: Option<f64>,
}

/// Builds a plan with one variant that runs `step`. `lines` is additional YAML for `spec`.
pub fn plan(step: &str, lines: &str) -> Plan {
    let text = format!(
        "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: a/b}}\nspec:\n  hypothesis: h\n  profile: ha\n{lines}\n  variants:\n    - name: default\n      steps:\n        - {step}\n"
    );
    let mut plan = load("t.yaml", &text).unwrap_or_else(|e| panic!("{e}")).remove(0);
    // Probe more often than by default, so that tests can use short outages.
    for rate in [&mut plan.probes.api, &mut plan.probes.etcd] {
        rate.period.get_or_insert(Span::millis(100));
    }
    plan
}

impl Scenario {
    pub fn new(step: &str, lines: &str, target: &str) -> Scenario {
        // Side effects are judged only in tests that call `expecting`.
        let plan = plan(step, lines);
        let plan = ResolvedPlan {
            streams: plan.probes.streams(&cluster().nodes, &[]),
            ..Plan { expects: None, ..plan }.into()
        };
        Scenario {
            plan,
            target: target.into(),
            also: Vec::new(),
            observed: Vec::new(),
            takes: Vec::new(),
            more: Vec::new(),
            error: "",
            effective: true,
            evidence: true,
            before: Vec::new(),
            after: Vec::new(),
            ends: 60.0,
            undo: None,
        }
    }

    /// Judges side effects against the `expects` field in `lines`.
    pub fn expecting(mut self, lines: &str) -> Scenario {
        let kill = "signal: {process: etcd, on: raftLeader, signal: KILL}";
        self.plan.expects = plan(kill, lines).expects;
        self
    }

    /// Sets the responses of the streams whose names start with `stream`.
    pub fn responding(
        mut self,
        stream: &str,
        response: impl Fn(&Stream, u64, f64) -> Result<Observed, FailureClass> + 'static,
    ) -> Scenario {
        self.observed.push((stream.into(), Box::new(response)));
        self
    }

    /// Sets how many seconds the attempts of streams take.
    pub fn takes(mut self, stream: &str, seconds: impl Fn(u64, f64) -> f64 + 'static) -> Scenario {
        self.takes.push((stream.into(), Box::new(seconds)));
        self
    }

    /// Makes some attempts of streams fail, by attempt number and second.
    pub fn fails(
        self,
        stream: &str,
        class: FailureClass,
        fails: impl Fn(u64, f64) -> bool + 'static,
    ) -> Scenario {
        self.responding(
            stream,
            move |stream, n, t| if fails(n, t) { Err(class) } else { Ok(healthy_response(stream, n)) },
        )
    }

    /// Makes streams fail from second `from` until second `to`.
    pub fn down(self, stream: &str, from: f64, to: f64) -> Scenario {
        self.fails(stream, FailureClass::Refused, move |_, t| (from..to).contains(&t))
    }

    /// Sets the holder of the scheduler's Lease by second.
    pub fn leads(self, holder: impl Fn(f64) -> &'static str + 'static) -> Scenario {
        self.responding("lease/kube-scheduler", move |_, n, t| {
            Ok(Observed::Lease { holder: holder(t).into(), renewed: n.to_string() })
        })
    }

    /// Adds a record.
    pub fn and(mut self, seconds: f64, event: Event) -> Scenario {
        self.more.push(record(seconds, event));
        self
    }

    pub fn records(&self) -> Vec<Record> {
        let mut all = vec![
            (0.0, Event::ExperimentStarted { plan: Box::new(self.plan.clone()) }),
            (0.0, Event::Health { stage: Stage::Before, problems: self.before.clone() }),
            (0.0, Event::PhaseStarted { phase: Phase::Baseline }),
            (FAULT, Event::PhaseStarted { phase: Phase::Fault }),
            (self.ends, Event::PhaseStarted { phase: Phase::Cleanup }),
            (self.ends + 1.0, Event::Health { stage: Stage::After, problems: self.after.clone() }),
        ];
        let action = NodeAction::Signal { process: Process::Etcd, signal: Signal::Kill, only: None };
        for (n, step) in (1..).zip(&self.plan.steps).filter(|(_, step)| step.is_fault()) {
            if step.has(|effect| *effect == Effect::RequestLoad) {
                all.extend(self.load(n, step));
                continue;
            }
            let targets = self.targets();
            let key = step.key().to_owned();
            let description = "a fault".to_owned();
            all.push((FAULT, Event::StepStarted { step: n, key, targets, description }));
            let report = ActionReport { processes: vec![process(7)], ..ActionReport::default() };
            for node in self.targets() {
                let began = at(FAULT);
                let ended = at(FAULT + 0.1);
                let report = report.clone();
                let action = action.clone();
                let injected = Event::Injected {
                    step: n,
                    node: node.clone(),
                    action: action.clone().into(),
                    began,
                    ended,
                    report: Box::new(report),
                };
                all.push((FAULT + 0.1, injected));
                if self.evidence {
                    let check = "process 7 is gone".to_owned();
                    let seen = String::new();
                    let evidence = Event::Evidence {
                        step: n,
                        node: node.clone(),
                        check,
                        effective: self.effective,
                        seen,
                    };
                    all.push((FAULT + 0.2, evidence));
                }
                if let (Some(undo), true) = (self.undo, step.duration().is_some()) {
                    let began = at(undo - 0.1);
                    let ended = at(undo);
                    all.push((undo, Event::Undone { step: n, node, action: action.into(), began, ended }));
                }
            }
        }
        let mut records: Vec<Record> = all.into_iter().map(|(t, event)| record(t, event)).collect();
        for (index, stream) in (0_u32..).zip(&self.plan.streams) {
            let period = stream.rate.period.0.as_secs_f64();
            let response = self.observed.iter().find(|(name, _)| stream.name.starts_with(name.as_str()));
            let takes = self.takes.iter().find(|(name, _)| stream.name.starts_with(name.as_str()));
            let mut n = 0_u64;
            let mut t = 0.001;
            while t < self.ends {
                let observed =
                    response.map_or_else(|| self.usual(stream, n, t), |(_, response)| response(stream, n, t));
                let done = t + takes.map_or(0.005, |(_, takes)| takes(n, t));
                let sample = Sample {
                    stream: index,
                    due: at(t),
                    sent: at(t),
                    done: at(done),
                    observed: observed.as_ref().ok().cloned(),
                    failure: observed.err().map(|class| Failure::new(class, self.error)),
                };
                records.push(Record { at: at(done), event: Event::Sample(sample) });
                n += 1;
                t += period;
            }
        }
        records.extend(self.more.iter().cloned());
        records.sort_by_key(|record| record.at.0);
        records
    }

    /// The records of a request load. The load starts at [`FAULT`], or [`BEFORE`] seconds earlier if there is
    /// another fault. Tests add its slices to `more`.
    fn load(&self, step: u32, load: &Step) -> Vec<(f64, Event)> {
        let alone = self.plan.steps.iter().filter(|step| step.is_fault()).count() == 1;
        let from = if alone { FAULT } else { FAULT - BEFORE };
        let to = from + load.duration().unwrap_or_default().0.as_secs_f64();
        let key = load.key().to_owned();
        let description = "a load".to_owned();
        let targets = Vec::new();
        let mut all = vec![
            (from, Event::StepStarted { step, key, targets, description }),
            (from, Event::LoadStarted { step, began: at(from), ended: at(from) }),
            (to + 0.2, Event::LoadEnded { step, began: at(to), ended: at(to + 0.2), seconds: None }),
        ];
        if self.evidence {
            let check = "the API servers responded".into();
            let seen = String::new();
            let node = "the API servers".into();
            all.push((to, Event::Evidence { step, node, check, effective: self.effective, seen }));
        }
        all
    }

    fn targets(&self) -> Vec<String> {
        std::iter::once(&self.target).chain(&self.also).cloned().collect()
    }

    /// The default response of a stream. Components that the fault stops or freezes do not respond until the
    /// undo.
    fn usual(&self, stream: &Stream, n: u64, t: f64) -> Result<Observed, FailureClass> {
        let held = self.undo.is_some_and(|undo| (FAULT..undo - 0.1).contains(&t));
        let processes = |effect: Effect| match effect {
            Effect::Hangs { process } | Effect::StaysDown { process, .. } => vec![process],
            Effect::NodeHangs | Effect::NodeStops => {
                vec![Process::Etcd, Process::KubeApiserver, Process::Kubelet]
            }
            _ => Vec::new(),
        };
        let silenced = |step: &Step| {
            let targeted: Vec<Process> = step.fault().effects().into_iter().flat_map(processes).collect();
            let mut targeted = targeted
                .into_iter()
                .flat_map(|process| self.targets().into_iter().map(move |t| (process, t)));
            targeted.clone().any(|(process, node)| silent(process, &node, stream))
                || (self.also.len() == 1
                    && matches!(
                        stream.observation,
                        Observation::EtcdPut { .. } | Observation::ApiWrite { .. }
                    )
                    && targeted.any(|(process, _)| process == Process::Etcd))
        };
        if held && self.plan.steps.iter().any(silenced) {
            return match stream.observation {
                Observation::NodeLease { .. } => Ok(Observed::Renewed { revision: renewed(FAULT) }),
                _ => Err(FailureClass::Timeout),
            };
        }
        Ok(healthy_response(stream, n))
    }

    pub fn judged(&self) -> ExperimentResult {
        judge(&self.plan, &cluster(), &self.records())
    }

    /// Judges `records` instead of the generated records.
    pub fn judge(&self, mut records: Vec<Record>) -> ExperimentResult {
        records.sort_by_key(|record| record.at.0);
        judge(&self.plan, &cluster(), &records)
    }

    /// The index of a stream in the plan.
    pub fn stream(&self, name: &str) -> usize {
        self.plan.streams.iter().position(|stream| stream.name == name).expect("a stream")
    }

    /// The scenario's records, without the samples of `stream` that `missing` selects.
    pub fn records_without(&self, stream: &str, missing: impl Fn(&Sample) -> bool) -> Vec<Record> {
        let index = self.stream(stream);
        let mut records = self.records();
        records.retain(|r| !matches!(&r.event, Event::Sample(s) if s.stream as usize == index && missing(s)));
        records
    }

    /// A judge that has received the records up to second `until`.
    pub fn live(&self, until: f64) -> LiveJudge {
        let mut live = LiveJudge::new(&self.plan, &cluster());
        self.records().iter().filter(|record| record.at <= at(until)).for_each(|record| live.push(record));
        live
    }

    /// Adds the read-back of all acknowledged writes, except those that are lost.
    pub fn read_back(mut self, lose: impl Fn(&str, u64) -> bool) -> Scenario {
        let mut found: BTreeMap<String, BTreeMap<u64, u64>> = BTreeMap::new();
        for record in self.records() {
            let Event::Sample(Sample {
                stream, observed: Some(Observed::Acknowledged { number, .. }), ..
            }) = record.event
            else {
                continue;
            };
            let stream = &self.plan.streams[stream as usize].name;
            let slot = if stream.starts_with("api/") { number % SLOTS } else { number };
            if !lose(stream, number) {
                found.entry(stream.clone()).or_default().insert(slot, number);
            }
        }
        for through in ["api/lb", "api/cp1", "api/cp2", "api/cp3", "etcd/cp1", "etcd/cp2", "etcd/cp3"] {
            let mut found = found.clone();
            found.retain(|stream, _| stream[..3] == through[..3]);
            let event = Event::WritesReadBack { through: through.into(), found, failure: None };
            self.more.push(record(self.ends + 0.5, event));
        }
        self
    }
}

/// True if `stream` fails while `process` is down on `node`.
fn silent(process: Process, node: &str, stream: &Stream) -> bool {
    let parts: Vec<&str> = stream.name.split('/').collect();
    match process {
        Process::Etcd => matches!(parts[..], ["etcd", _, of] | ["api", _, of, _] if of == node),
        Process::KubeApiserver => matches!(parts[..], ["api", _, of, _] if of == node),
        Process::Kubelet => matches!(parts[..], ["health", "kubelet", of] | ["nodelease", of] if of == node),
        Process::KubeProxy => matches!(parts[..], ["health", "kube-proxy", of] if of == node),
        _ => false,
    }
}

/// The revision of every node's Lease, which is renewed every 10 s.
pub fn renewed(t: f64) -> u64 {
    1000 + ((t + 5.0) / 10.0) as u64
}

pub fn process(pid: u32) -> ProcessState {
    ProcessState { id: ProcessId { pid, started: 1 }, state: 'S' }
}

/// The response of a stream on a healthy cluster.
pub fn healthy_response(stream: &Stream, n: u64) -> Observed {
    match &stream.observation {
        Observation::ApiWrite { .. } | Observation::EtcdPut { .. } => {
            Observed::Acknowledged { number: n, revision: None }
        }
        Observation::EtcdStatus { .. } => status(stream, Some("cp1"), 2, n),
        Observation::NodeLease { .. } => Observed::Renewed { revision: renewed(n as f64) },
        Observation::Lease { .. } => Observed::Lease { holder: "cp1_a".into(), renewed: n.to_string() },
        Observation::Nodes => nodes(&[]),
        Observation::Pods => Observed::Pods(vec![pod("p1", "w1"), pod("p2", "w2")]),
        Observation::Workload { .. } => Observed::Served { pod: "p1".into() },
        _ => Observed::Answered,
    }
}

/// The status response of the etcd member that `stream` probes.
pub fn status(stream: &Stream, leader: Option<&str>, term: u64, applied: u64) -> Observed {
    let member = stream.name.rsplit('/').next().unwrap_or_default();
    Observed::Member { id: format!("id-{member}"), leader: leader.map(|l| format!("id-{l}")), term, applied }
}

pub fn nodes(not_ready: &[&str]) -> Observed {
    let node = |name: &str| match not_ready.contains(&name) {
        true => ("Unknown", vec!["node.kubernetes.io/unreachable:NoExecute".into()]),
        false => ("True", Vec::new()),
    };
    let nodes = ["cp1", "cp2", "cp3", "w1", "w2"].map(|name| {
        let (ready, taints) = node(name);
        NodeState { name: name.into(), ready: ready.into(), taints, version: String::new(), address: None }
    });
    Observed::Nodes(nodes.into())
}

pub fn pod(name: &str, node: &str) -> PodState {
    PodState {
        name: name.into(),
        node: Some(node.into()),
        ip: Some("10.1.0.1".into()),
        ready: true,
        deleting: false,
        restarts: 0,
    }
}
