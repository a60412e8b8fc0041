//! The experiments, in the formats of Chaos Toolkit and PowerfulSeal.

use serde_json::{Value, json};

use super::shop::{NAMESPACE, REPLICAS, SELECTOR, State};

/// An experiment that deletes pods of the shop, waits, and then checks the shop.
#[derive(Clone, Copy, Debug)]
pub struct Experiment {
    /// The experiment's name in the tables.
    pub name: &'static str,
    /// How many pods are deleted.
    pub kills: u32,
    /// The time until the check, in seconds.
    pub pause: u64,
    /// The check counts pods, instead of sending a request.
    pub counts: bool,
    /// The state of the shop in which the experiment must fail.
    pub broken: State,
}

/// All experiments. Their pauses allow for the five seconds that a pod of the shop takes to start.
pub const ALL: [Experiment; 3] = [
    Experiment { name: "one-pod", kills: 1, pause: 3, counts: false, broken: State::OneReplica },
    Experiment { name: "pod-count", kills: 1, pause: 15, counts: true, broken: State::Cordoned },
    Experiment { name: "all-pods", kills: REPLICAS, pause: 15, counts: false, broken: State::Cordoned },
];

impl Experiment {
    /// Converts the experiment to Chaos Toolkit's format.
    pub fn for_chaos_toolkit(&self, url: &str) -> Value {
        let python = |module: &str, function: &str, arguments: Value| json!({ "type": "python", "module": module, "func": function, "arguments": arguments });
        let (tolerance, provider) = if self.counts {
            let running = json!({ "label_selector": SELECTOR, "ns": NAMESPACE, "phase": "Running" });
            (REPLICAS, python("chaosk8s.pod.probes", "count_pods", running))
        } else {
            (200, json!({ "type": "http", "url": url, "timeout": 1 }))
        };
        let kill = json!({ "label_selector": SELECTOR, "ns": NAMESPACE, "qty": self.kills });
        json!({
            "title": self.name,
            "description": "The shop survives the loss of pods.",
            "steady-state-hypothesis": {
                "title": "The shop is healthy",
                "probes": [{ "type": "probe", "name": "shop", "tolerance": tolerance, "provider": provider }],
            },
            "method": [{
                "type": "action", "name": "kill", "pauses": { "after": self.pause },
                "provider": python("chaosk8s.pod.actions", "terminate_pods", kill),
            }],
        })
    }

    /// Converts the experiment to a PowerfulSeal policy.
    pub fn for_powerfulseal(&self, url: &str) -> Value {
        let pods = json!([{ "labels": { "namespace": NAMESPACE, "selector": SELECTOR } }]);
        let check = if self.counts {
            let running = json!([{ "property": { "name": "state", "value": "Running" } }]);
            json!({ "podAction": { "matches": pods, "filters": running, "actions": [{ "checkPodCount": { "count": REPLICAS } }] } })
        } else {
            json!({ "probeHTTP": { "target": { "url": url } } })
        };
        let sample = json!([{ "randomSample": { "size": self.kills } }]);
        let kill = json!({ "podAction": { "matches": pods, "filters": sample, "actions": [{ "kill": { "force": false } }] } });
        json!({
            "config": { "runStrategy": { "runs": 1, "minSecondsBetweenRuns": 0, "maxSecondsBetweenRuns": 0 } },
            "scenarios": [{ "name": self.name, "steps": [kill, { "wait": { "seconds": self.pause } }, check] }],
        })
    }
}
