//! The fields that rules read from resources other than pods.
#![expect(missing_docs, reason = "fields are named after the Kubernetes API")]

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Amounts, Labels, Resource, parse_quantity};
use crate::cluster::json::{items, text};

pub(super) fn condition<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    items(&object["status"]["conditions"]).find(|one| one["type"] == name)
}

/// Whether a condition in the status of an object is `True`.
pub fn has_condition(object: &Value, name: &str) -> bool {
    condition(object, name).is_some_and(|one| one["status"] == "True")
}

pub(super) fn number(value: &Value) -> u32 {
    value.as_u64().and_then(|number| number.try_into().ok()).unwrap_or_default()
}

/// The fields of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Node {
    /// The status of the Ready condition: `True`, `False` or `Unknown`.
    pub ready: String,
    /// Sorted, in the form `KEY:EFFECT`.
    pub taints: Vec<String>,
    pub kubelet_version: String,
    pub allocatable: Amounts,
}

impl Node {
    pub(super) fn parse(node: &Value) -> Node {
        let taint = |taint: &Value| format!("{}:{}", text(&taint["key"]), text(&taint["effect"]));
        Node {
            ready: condition(node, "Ready").map_or("Unknown", |one| text(&one["status"])).to_owned(),
            taints: items(&node["spec"]["taints"])
                .map(taint)
                .collect::<BTreeSet<String>>()
                .into_iter()
                .collect(),
            kubelet_version: text(&node["status"]["nodeInfo"]["kubeletVersion"]).to_owned(),
            allocatable: Amounts::parse(&node["status"]["allocatable"]),
        }
    }

    /// Whether the Ready condition is true.
    pub fn is_ready(&self) -> bool {
        self.ready == "True"
    }
}

/// The fields of a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Service {
    /// Empty for a headless or ExternalName Service.
    pub cluster_ip: String,
    pub node_ports: BTreeSet<u32>,
    /// `None` if no controller selects pods for the Service.
    pub selector: Option<Labels>,
    pub publishes_not_ready: bool,
    /// Whether the primary IP family is IPv6.
    pub is_ipv6: bool,
}

impl Service {
    pub(super) fn parse(service: &Value) -> Service {
        let spec = &service["spec"];
        let selector = Labels::parse(&spec["selector"]);
        Service {
            cluster_ip: text(&spec["clusterIP"]).replace("None", ""),
            node_ports: items(&spec["ports"])
                .map(|port| number(&port["nodePort"]))
                .filter(|port| *port > 0)
                .collect(),
            selector: (!selector.0.is_empty() && spec["type"] != "ExternalName").then_some(selector),
            publishes_not_ready: spec["publishNotReadyAddresses"] == true,
            is_ipv6: spec["ipFamilies"][0] == "IPv6",
        }
    }
}

/// The fields of an EndpointSlice or an Endpoints object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Endpoints {
    /// The name of the Service. Empty for an EndpointSlice that the controller-manager does not manage.
    pub service: String,
    /// The addresses of the ready endpoints.
    pub ready: BTreeSet<String>,
    /// The addresses of the other endpoints.
    pub not_ready: BTreeSet<String>,
}

impl Endpoints {
    pub(super) fn parse(endpoints: &Value) -> Endpoints {
        let addresses = |list: &str| -> BTreeSet<String> {
            let all = items(&endpoints["subsets"]).flat_map(|subset| items(&subset[list]));
            all.map(|address| text(&address["ip"]).to_owned()).collect()
        };
        Endpoints {
            service: text(&endpoints["metadata"]["name"]).to_owned(),
            ready: addresses("addresses"),
            not_ready: addresses("notReadyAddresses"),
        }
    }

    pub(super) fn parse_slice(slice: &Value) -> Endpoints {
        let addresses = |ready: bool| -> BTreeSet<String> {
            let all = items(&slice["endpoints"]).filter(|one| (one["conditions"]["ready"] != false) == ready);
            all.map(|endpoint| text(&endpoint["addresses"][0]).to_owned()).collect()
        };
        let labels = &slice["metadata"]["labels"];
        let is_managed = ["endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"]
            .contains(&text(&labels["endpointslice.kubernetes.io/managed-by"]));
        Endpoints {
            service: if is_managed { text(&labels["kubernetes.io/service-name"]) } else { "" }.to_owned(),
            ready: addresses(true),
            not_ready: addresses(false),
        }
    }
}

/// The fields of a Deployment, ReplicaSet, StatefulSet or DaemonSet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Controller {
    /// The desired number of pods.
    pub replicas: u32,
    pub ready_replicas: u32,
    pub available_replicas: u32,
    pub updated_replicas: u32,
    /// Whether `observedGeneration` is behind `generation`.
    pub is_unobserved: bool,
    /// Whether the condition `ReplicaFailure` is true, for example because a quota rejects the pods.
    pub has_replica_failure: bool,
    /// `maxSurge` and `maxUnavailable` of a Deployment's rolling update, in pods. They are rounded like
    /// `ResolveFenceposts` in
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/controller/deployment/util/deployment_util.go>.
    pub rollout_limits: Option<(u32, u32)>,
    /// Whether a StatefulSet has the policy OrderedReady, and updates one pod at a time.
    pub is_ordered: bool,
    /// The first ordinal of a StatefulSet.
    pub first_ordinal: u32,
    /// Whether the PVC retention policy of a StatefulSet is `Delete` in any case.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deletes_pvcs: bool,
}

impl Controller {
    pub(super) fn parse(object: &Value) -> Controller {
        let (spec, status) = (&object["spec"], &object["status"]);
        let either = |usual: &Value, of_daemon_set: &str| number(usual).max(number(&status[of_daemon_set]));
        let replicas = either(&spec["replicas"], "desiredNumberScheduled");
        let rolling = &spec["strategy"]["rollingUpdate"];
        let pods =
            |limit: &Value, round: fn(f64) -> f64| match text(limit).trim_end_matches('%').parse::<f64>() {
                Ok(percent) => round(percent * f64::from(replicas) / 100.0) as u32,
                Err(_) => number(limit),
            };
        let limits =
            match (pods(&rolling["maxSurge"], f64::ceil), pods(&rolling["maxUnavailable"], f64::floor)) {
                (0, 0) => (0, 1),
                limits => limits,
            };
        let unavailable = &spec["updateStrategy"]["rollingUpdate"]["maxUnavailable"];
        Controller {
            replicas,
            ready_replicas: either(&status["readyReplicas"], "numberReady"),
            available_replicas: either(&status["availableReplicas"], "numberAvailable"),
            updated_replicas: either(&status["updatedReplicas"], "updatedNumberScheduled"),
            is_unobserved: status["observedGeneration"].as_u64() < object["metadata"]["generation"].as_u64(),
            has_replica_failure: has_condition(object, "ReplicaFailure"),
            deletes_pvcs: ["whenDeleted", "whenScaled"]
                .iter()
                .any(|case| spec["persistentVolumeClaimRetentionPolicy"][case] == "Delete"),
            rollout_limits: rolling.is_object().then_some(limits),
            is_ordered: spec["podManagementPolicy"] == "OrderedReady"
                && (unavailable.is_null() || *unavailable == 1),
            first_ordinal: number(&spec["ordinals"]["start"]),
        }
    }
}

/// The fields of a Job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Job {
    pub completions: Option<u32>,
    pub is_indexed: bool,
    /// Whether `managedBy` names a controller other than the built-in one.
    pub is_external: bool,
    /// Whether `kubectl create job --from` created the Job.
    pub is_manual: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_suspended: bool,
    pub succeeded: u32,
    pub failed: u32,
    pub is_complete: bool,
    pub is_failed: bool,
}

impl Job {
    pub(super) fn parse(job: &Value) -> Job {
        let spec = &job["spec"];
        Job {
            completions: spec.get("completions").map(number),
            is_suspended: spec["suspend"] == true,
            is_indexed: spec["completionMode"] == "Indexed",
            is_external: !["", "kubernetes.io/job-controller"].contains(&text(&spec["managedBy"])),
            is_manual: job["metadata"]["annotations"]["cronjob.kubernetes.io/instantiate"] == "manual",
            succeeded: number(&job["status"]["succeeded"]),
            failed: number(&job["status"]["failed"]),
            is_complete: has_condition(job, "Complete"),
            is_failed: has_condition(job, "Failed"),
        }
    }

    /// Whether the Job has the condition Complete or Failed.
    pub fn is_finished(&self) -> bool {
        self.is_complete || self.is_failed
    }
}

/// The fields of a CronJob.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CronJob {
    pub forbids_concurrency: bool,
}

impl CronJob {
    pub(super) fn parse(cron_job: &Value) -> CronJob {
        CronJob { forbids_concurrency: cron_job["spec"]["concurrencyPolicy"] == "Forbid" }
    }
}

/// The fields of a PodDisruptionBudget.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Budget {
    /// `None` if the selector is missing or has `matchExpressions`.
    pub selector: Option<Labels>,
    pub desired_healthy: u32,
    pub disruptions_allowed: u32,
}

impl Budget {
    pub(super) fn parse(budget: &Value) -> Budget {
        let selector = &budget["spec"]["selector"];
        let is_supported = selector.is_object() && selector["matchExpressions"].is_null();
        Budget {
            selector: is_supported.then(|| Labels::parse(&selector["matchLabels"])),
            desired_healthy: number(&budget["status"]["desiredHealthy"]),
            disruptions_allowed: number(&budget["status"]["disruptionsAllowed"]),
        }
    }
}

/// The object counts of a ResourceQuota. They are empty for a quota with scopes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Quota {
    pub hard: BTreeMap<Resource, u64>,
    pub used: BTreeMap<Resource, u64>,
}

impl Quota {
    pub(super) fn parse(quota: &Value) -> Quota {
        if quota["spec"]["scopes"].is_array() || quota["spec"]["scopeSelector"].is_object() {
            return Quota::default();
        }
        let counts = |list: &Value| -> BTreeMap<Resource, u64> {
            let count = |resource: &Resource| {
                let plural = resource.names().2;
                let qualified = format!("count/{plural}.{}", resource.group());
                // Unlike `pods`, `count/pods` includes terminal pods. See
                // <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/quota/v1/evaluator/core/pods.go>.
                let qualified =
                    list.get(qualified.trim_end_matches('.')).filter(|_| *resource != Resource::Pod);
                Some((*resource, parse_quantity(list.get(plural).or(qualified)?.as_str()?)? / 1000))
            };
            Resource::ALL.iter().filter_map(count).collect()
        };
        Quota { hard: counts(&quota["status"]["hard"]), used: counts(&quota["status"]["used"]) }
    }
}
