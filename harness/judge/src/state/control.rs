//! Builds histories for the negative controls from Kubernetes objects. Times are in seconds.

use std::collections::BTreeMap;

use recoup_model::{
    action::NodeAction,
    canary::{ContainerEvent, ContainerRef, JournalEntry, NodeInspection},
    cluster::observation::Observed,
    faults::Step,
    history::{HistoryEntry, ObjectState, Resource},
    probes::ProbeSpecs,
    record::{
        event::{Event, Phase, Record, Sample},
        processors::Processors,
        request::{Instance, RuleMatch},
    },
    state::canaries::NAMESPACES,
    time::{Offset, Span},
};
pub use serde_json::{Value, json};

use super::verdict::{Judgement, judge};
use crate::{
    analysis::timeline::{Series, Timeline},
    host::{Attribution, Host},
    impacts::Impacts,
};

const END: u64 = 400;

/// A cluster with the ready node `n1`. Objects at time 0 come from the first list.
pub struct Control {
    pub timeline: Timeline,
    pub namespace: &'static str,
    objects: BTreeMap<String, (Resource, Value)>,
    records: Vec<Record>,
}

pub fn at(seconds: u64) -> Offset {
    Offset(seconds * 1_000_000)
}

fn merge(object: &mut Value, patch: Value) {
    match patch {
        Value::Object(fields) if object.is_object() => {
            fields.into_iter().for_each(|(key, value)| merge(&mut object[key], value))
        }
        value => *object = value,
    }
}

pub fn ready(status: &str) -> Value {
    json!({"status": {"conditions": [{"type": "Ready", "status": status}]}})
}

pub fn phase(phase: &str) -> Value {
    json!({"status": {"phase": phase}})
}

pub fn deleted(grace: u64) -> Value {
    json!({"metadata": {"deletionTimestamp": "now", "deletionGracePeriodSeconds": grace}})
}

pub fn owned_by(resource: Resource, uid: &str) -> Value {
    let (version, kind, _) = resource.names();
    json!({"metadata": {"ownerReferences": [{"apiVersion": version, "kind": kind, "uid": uid}]}})
}

/// The status of the container `app`. The state is `running`, `waiting` or `terminated`.
pub fn app(state: &str, restarts: u32, started: bool) -> Value {
    json!({"status": {"containerStatuses": [{
        "name": "app", "state": {state: {"exitCode": 1}}, "restartCount": restarts, "started": started, "ready": started,
        "containerID": format!("containerd://{restarts}"),
    }]}})
}

/// An EndpointSlice of the Service `service` with these ready addresses.
pub fn slice(addresses: &[&str]) -> Value {
    let labels = json!({
        "kubernetes.io/service-name": "service",
        "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
    });
    json!({"metadata": {"labels": labels}, "endpoints": Value::from_iter(addresses.iter().map(|ip| json!({"addresses": [ip]})))})
}

pub fn container(uid: &str, name: &str) -> ContainerRef {
    ContainerRef { pod: uid.split('#').next().unwrap().into(), uid: uid.into(), container: name.into() }
}

impl Control {
    pub fn new() -> Control {
        let mut timeline = Timeline { kubernetes: "v1.34.3-eks-1a2b3c".into(), ..Timeline::default() };
        timeline.control_planes.push("cp".into());
        timeline.plan.id = "a/b".into();
        timeline.plan.state.canaries.push("probes".into());
        timeline.plan.steps.push(serde_json::from_value(json!({"wait": "1s"})).unwrap());
        let mut control =
            Control { timeline, namespace: NAMESPACES[0], objects: BTreeMap::new(), records: Vec::new() };
        control.add(0, Resource::Node, "n1", ready("True"));
        for resource in Resource::ALL {
            control.entry(1, HistoryEntry::Synced(resource.in_cluster()));
        }
        control.event(1, Event::PhaseStarted { phase: Phase::Baseline });
        control.event(2, Event::PhaseStarted { phase: Phase::Fault });
        control.event(END, Event::PhaseStarted { phase: Phase::Cleanup });
        control
    }

    pub fn event(&mut self, time: u64, event: Event) -> &mut Control {
        self.records.push(Record { at: at(time), event });
        self
    }

    pub fn entry(&mut self, time: u64, entry: HistoryEntry) -> &mut Control {
        self.event(time, Event::History { entry: Box::new(entry) })
    }

    /// Creates an object. Its name is the part of the UID before any `#`.
    pub fn add(&mut self, time: u64, resource: Resource, uid: &str, fields: Value) -> &mut Control {
        let namespace = resource.is_namespaced().then_some(self.namespace);
        let object = json!({"metadata": {"uid": uid, "name": uid.split('#').next(), "namespace": namespace}});
        self.objects.insert(uid.into(), (resource, object));
        self.patch(time, uid, fields)
    }

    /// Creates a ready pod on `n1` with the label `app: web` and the running container `app`.
    pub fn pod(&mut self, time: u64, uid: &str, fields: Value) -> &mut Control {
        let mut pod = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"nodeName": "n1", "containers": [{"name": "app"}]}});
        for patch in [phase("Running"), ready("True"), app("running", 0, true), fields] {
            merge(&mut pod, patch);
        }
        self.add(time, Resource::Pod, uid, pod)
    }

    /// Creates the Service `service`, which has the address 10.96.0.5 and selects the pods.
    pub fn service(&mut self) -> &mut Control {
        self.add(
            0,
            Resource::Service,
            "service",
            json!({"spec": {"selector": {"app": "web"}, "clusterIP": "10.96.0.5"}}),
        )
    }

    fn state(&self, uid: &str) -> ObjectState {
        ObjectState::parse(self.objects[uid].0, &self.objects[uid].1)
    }

    pub fn patch(&mut self, time: u64, uid: &str, patch: Value) -> &mut Control {
        merge(&mut self.objects.get_mut(uid).unwrap().1, patch);
        self.entry(time, HistoryEntry::Changed(self.state(uid)))
    }

    pub fn remove(&mut self, time: u64, uid: &str) -> &mut Control {
        self.entry(time, HistoryEntry::Removed(self.state(uid)))
    }

    pub fn gap(&mut self, resource: Resource, from: u64, to: u64) -> &mut Control {
        let target = resource.in_cluster();
        self.entry(
            from,
            HistoryEntry::Interrupted { target: target.clone(), ago: Span::default(), reason: "410".into() },
        );
        self.entry(to, HistoryEntry::Synced(target))
    }

    /// Injects a fault on `n1`.
    pub fn fault(&mut self, from: u64, to: u64, step: Value) -> &mut Control {
        self.fault_on("n1", from, to, step)
    }

    pub fn fault_on(&mut self, target: &str, from: u64, to: u64, step: Value) -> &mut Control {
        let step: Step = serde_json::from_value(step).unwrap();
        let key = step.key().to_owned();
        self.timeline.plan.steps.push(step);
        let step = self.timeline.plan.steps.len() as u32;
        let (node, action) = (|| target.to_owned(), || NodeAction::Pause.into());
        self.event(from, Event::StepStarted { step, description: key.clone(), key, targets: vec![node()] });
        let by = Instance { name: "client".into(), node: node(), ..Instance::default() };
        self.event(from, Event::RuleMatch(Box::new(RuleMatch { step, by, ..RuleMatch::default() })));
        let report = Box::default();
        self.event(
            from,
            Event::Injected {
                step,
                node: node(),
                action: action(),
                began: at(from),
                ended: at(from),
                report,
            },
        );
        self.event(to, Event::Undone { step, node: node(), action: action(), began: at(to), ended: at(to) })
    }

    pub fn stop_kubelet(&mut self, from: u64, to: u64) -> &mut Control {
        self.fault(from, to, json!({"unit": {"unit": "kubelet", "on": "worker", "for": "1s"}}))
    }

    /// Other processes use all CPU time.
    pub fn busy(&mut self, from: u64, to: u64) -> &mut Control {
        for time in [from, to] {
            self.event(
                time,
                Event::Processors(Processors { count: 1, busy_ms: time * 1000, ..Processors::default() }),
            );
        }
        self
    }

    /// The leader on `cp` renews its Lease every second, except between these times.
    pub fn unrenewed(&mut self, lease: &str, from: u64, to: u64) -> &mut Control {
        let stream = ProbeSpecs::default()
            .streams(&[], &[])
            .into_iter()
            .find(|stream| stream.name == format!("lease/{lease}"));
        self.timeline.series = vec![Series::new(stream.unwrap())];
        for time in 0..END {
            let renewed = if (from..to).contains(&time) { from } else { time }.to_string();
            let observed = Some(Observed::Lease { holder: "cp_a".into(), renewed });
            self.event(
                time,
                Event::Sample(Sample {
                    stream: 0,
                    due: at(time),
                    sent: at(time),
                    done: at(time),
                    observed,
                    failure: None,
                }),
            );
        }
        self
    }

    pub fn log(&mut self, time: u64, uid: &str, name: &str, event: ContainerEvent) -> &mut Control {
        let journal = vec![JournalEntry { time: 0, source: container(uid, name), event }];
        self.inspect(time..time + 1, NodeInspection { journal, ..NodeInspection::default() })
    }

    /// Inspects `n1` every five seconds.
    pub fn inspect(&mut self, times: std::ops::Range<u64>, inspection: NodeInspection) -> &mut Control {
        for time in times.step_by(5) {
            self.entry(time, HistoryEntry::Inspected { node: "n1".into(), inspection: inspection.clone() });
        }
        self
    }

    /// The timeline until a time.
    pub fn until(&mut self, time: u64) -> Timeline {
        let mut timeline = self.timeline.clone();
        self.records.sort_by_key(|record| record.at);
        self.records.iter().filter(|record| record.at <= at(time)).for_each(|record| timeline.push(record));
        timeline
    }

    pub fn judge(&mut self) -> Judgement {
        let timeline = self.until(END);
        judge(&timeline, &Impacts::of(&timeline), &mut Attribution::new(&Host::of(&timeline)))
    }

    /// The first second after `from` at which a run would stop observing.
    pub fn stops_at(&mut self, from: u64) -> u64 {
        (from..END)
            .find(|time| super::progress::awaited(&self.until(*time), at(*time)).is_none())
            .unwrap_or(END)
    }
}
