//! Translates canaries and faults into `kubectl` and `docker` commands for a kind cluster.

use std::time::Duration;

use recoup_model::{
    cluster::{json::text, request::AnyOf},
    faults::{Answer, RequestsStep, Step, Target, WatchFault},
    state::{
        canaries::{Canary, NAMESPACES, Operation},
        placement::Placement,
    },
    yaml,
};
use serde_json::{Value, json};

use crate::scenario::InjectedFault;

/// The name of the cluster that the commands create and use.
pub(crate) const CLUSTER: &str = "repro";
const MANIFESTS: &str = "/etc/kubernetes/manifests";
/// Sixty percent of the node's ephemeral storage.
const MOST_STORAGE: &str = "$(kubectl get node ${NODE} -o jsonpath={.status.capacity.ephemeral-storage} | awk '{print int($1 * 0.6)}')Ki";

/// Writes shell commands.
pub(crate) struct Shell {
    placement: Placement,
}

impl Shell {
    /// Creates a writer whose canaries use the image and command of `container`.
    pub fn new(container: &Value) -> Shell {
        let placement = Placement {
            node: format!("{CLUSTER}-worker"),
            other_node: format!("{CLUSTER}-worker2"),
            template: json!({"spec": {"containers": [container]}}),
            has_journal: false,
            has_simulated_pods: false,
            namespace: NAMESPACES[0].to_owned(),
            most_storage: 0,
        };
        Shell { placement }
    }

    /// Replaces the variables of canaries.yaml with names and command substitutions.
    fn expand(&self, template: &str) -> String {
        let template = template.replace("${MOST_STORAGE}", MOST_STORAGE).replace("${NOW}", "t$(date +%s)");
        let mut script = self.placement.substitute(&template);
        while let Some((variable, _)) = script.split_once("${").and_then(|(_, rest)| rest.split_once('}')) {
            let (object, pointer) = variable.split_once('#').unwrap_or((variable, ""));
            let command = format!("$(kubectl get {object} -o jsonpath={{{}}})", pointer.replace('/', "."));
            script = script.replace(&format!("${{{variable}}}"), &command);
        }
        script
    }

    fn with_input(&self, command: &str, input: &Value) -> String {
        let mut lines = String::new();
        write_block(input, "", &mut lines);
        self.expand(&format!("{command} <<EOF\n{lines}EOF"))
    }

    fn with_manifest(&self, command: &str, manifest: &Value) -> String {
        let mut manifest = manifest.clone();
        self.placement.complete(&mut manifest);
        self.with_input(command, &manifest)
    }

    /// The commands that install a canary.
    pub fn install(&self, canary: &Canary) -> Vec<String> {
        let node = &self.placement.node;
        let labels =
            canary.node_labels.iter().map(|(key, value)| format!("kubectl label node {node} {key}={value}"));
        let objects =
            canary.cluster_objects.iter().map(|object| self.with_input("kubectl create -f -", object));
        labels
            .chain(objects)
            .chain(canary.install.iter().map(|operation| self.operation(operation)))
            .collect()
    }

    /// The command of an operation on a canary.
    pub fn operation(&self, operation: &Operation) -> String {
        let node = &self.placement.node;
        let patch = |object: &str, patch: &Value| {
            self.with_input(&format!("kubectl patch {object} --type merge --patch-file /dev/stdin"), patch)
        };
        // Every canary process has the name of its pod and of its container in its environment.
        let crash = |app: &str, filter: &str| {
            format!(
                "docker exec {node} sh -c 'grep -lsz ^POD_NAME={app} /proc/*/environ | xargs grep {filter} \
                 ^CANARY_CONTAINER=app | cut -d/ -f3 | xargs kill -KILL'"
            )
        };
        match operation {
            Operation::Create(manifest) | Operation::TryCreate(manifest) => {
                self.with_manifest("kubectl create -f -", manifest)
            }
            Operation::Recreate(manifest) => {
                let (kind, name) = (text(&manifest["kind"]), text(&manifest["metadata"]["name"]));
                self.with_manifest(&format!("kubectl delete {kind}/{name}\nkubectl create -f -"), manifest)
            }
            Operation::Patch(object, body) => patch(object, body),
            Operation::PatchPod(app, body) => {
                patch(&format!("$(kubectl get pods -l app={app} -o name | head -n 1)"), body)
            }
            Operation::Delete(object) => format!("kubectl delete {object} --wait=false"),
            Operation::DeleteWith(object, propagation) => format!(
                "kubectl delete {object} --wait=false --cascade={}",
                format!("{propagation:?}").to_lowercase()
            ),
            Operation::PatchStatus(object, body) => patch(&format!("{object} --subresource status"), body),
            Operation::Evict(app) => format!(
                "for pod in $(kubectl get pods -l app={app} -o jsonpath='{{.items[*].metadata.name}}'); do\n  \
                 printf '{{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {{\"name\": \"%s\"}}}}' $pod |\n    \
                 kubectl create --raw /api/v1/namespaces/recoup-canaries/pods/$pod/eviction -f -\ndone"
            ),
            Operation::Crash(app) => crash(app, "-lz"),
            Operation::CrashSidecars(app) => crash(app, "-Lz"),
            Operation::StaticPod(Some(manifest)) => self.with_manifest(
                &format!("docker exec -i {node} cp /dev/stdin {MANIFESTS}/canary.yaml"),
                manifest,
            ),
            Operation::StaticPod(None) => format!("docker exec {node} rm {MANIFESTS}/canary.yaml"),
            Operation::AwaitPod(app) => {
                format!("until kubectl get pods -l app={app} | grep -E '1/1|Completed'; do sleep 1; done")
            }
            Operation::Wait(span) => sleep(span.0),
        }
    }

    /// Rejects the writes of a rule with an admission policy. A policy cannot count requests or lose a response.
    fn admission_policy(&self, rule: &RequestsStep) -> Option<String> {
        let (Some(Answer::Status(500..)), None | Some(1), Some(_)) = (rule.answer, rule.nth, rule.duration)
        else {
            return None;
        };
        let words = |field: &Option<AnyOf>| field.as_ref().map(|any| any.words().to_vec());
        let operation = |verb: &String| match verb.as_str() {
            "create" => Some("CREATE"),
            "update" | "patch" => Some("UPDATE"),
            "delete" | "deletecollection" => Some("DELETE"),
            _ => None,
        };
        let operations: Vec<&str> =
            words(&rule.matching.verb)?.iter().map(operation).collect::<Option<_>>()?;
        let subresource = words(&rule.matching.subresource).unwrap_or_default().concat();
        let resources = Vec::from_iter(
            words(&rule.matching.resource)?
                .iter()
                .map(|resource| format!("{resource}/{subresource}").trim_end_matches('/').to_owned()),
        );
        let users = match rule.of.to_string().as_str() {
            "kubelet" => "^system:node:",
            "kube-scheduler" => "^system:kube-scheduler",
            _ => "^system:(serviceaccount:kube-system:|kube-controller-manager)",
        };
        let policy = json!({
        "matchConstraints": {"resourceRules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": operations, "resources": resources}]},
        "validations": [{"expression": format!("!request.userInfo.username.matches('{users}')")}],
        });
        let binding = json!({"policyName": "fault", "validationActions": ["Deny"]});
        let [policy, binding] = [("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)].map(|(kind, spec)| {
let manifest = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "fault"}, "spec": spec});
self.with_input("kubectl create -f -", &manifest)
});
        Some(format!(
            "# An admission policy stands in for any error of the API server.\n{policy}\n{binding}\nsleep 3\n(sleep 15; kubectl delete validatingadmissionpolicybinding,validatingadmissionpolicy fault) &"
        ))
    }

    /// Returns the name of the node that a fault targets.
    pub fn node_of(&self, fault: &InjectedFault) -> String {
        match fault.step.on() {
            Some(Target::Worker) => self.placement.node.clone(),
            _ => format!("{CLUSTER}-control-plane"),
        }
    }

    /// The commands that inject a fault and undo it in the background. `None` if only recoup can inject the fault.
    pub fn fault(&self, fault: &InjectedFault) -> Option<String> {
        let (node, component) = (self.node_of(fault), fault.component);
        let settings = &json!(fault.step)[fault.step.key()];
        let exec = |command: String| format!("docker exec {node} {command}");
        let signal = |name: &str| exec(format!("sh -c 'kill -{name} $(pidof {component})'"));
        let [inject, undo]: [String; 2] = match *fault.step {
            Step::Signal(_) => [text(&settings["signal"]), "CONT"].map(signal),
            Step::Unit(_) => ["stop", "start"].map(|verb| exec(format!("systemctl {verb} {component}"))),
            Step::StaticPod(_) => [(MANIFESTS, "/root"), ("/root", MANIFESTS)]
                .map(|(from, to)| exec(format!("mv {from}/{component}.yaml {to}/"))),
            Step::StopNode(_) => ["kill", "start"].map(|verb| format!("docker {verb} {node}")),
            Step::Pause(_) => ["pause", "unpause"].map(|verb| format!("docker {verb} {node}")),
            Step::Cordon(_) => ["cordon", "uncordon"].map(|verb| format!("kubectl {verb} {node}")),
            Step::Drop(_) => ["-I", "-D"].map(|verb| {
                exec(format!("iptables {verb} OUTPUT -p tcp --dport {} -j DROP", settings["ports"][0]))
            }),
            Step::Requests(ref rule)
                if rule.watches == Some(WatchFault::Expired) && rule.matching.is_empty() =>
            {
                let script = format!(
                    "# A restarted API server cannot resume the watches of the frozen process, and responds with 410 Gone.\n{}\n\
                     docker exec {CLUSTER}-control-plane sh -c 'sleep 2; kill -KILL $(pidof kube-apiserver)'\n\
                     until kubectl get --raw /readyz; do sleep 1; done",
                    signal("STOP")
                );
                [script, signal("CONT")]
            }
            Step::Requests(ref rule) => return self.admission_policy(rule),
            _ => return None,
        };
        Some(match fault.step.duration() {
            Some(duration) => format!("{inject}\n({}; {undo}) &", sleep(duration.0)),
            None => inject,
        })
    }
}

pub(crate) fn sleep(duration: Duration) -> String {
    format!("sleep {}", duration.as_secs_f64())
}

/// Writes a mapping as YAML. Only values that are too long for one line are split.
fn write_block(mapping: &Value, indent: &str, out: &mut String) {
    for (key, value) in mapping.as_object().into_iter().flatten() {
        let line = format!("{indent}{key}: {}\n", yaml::flow(value));
        if line.len() <= 100 || !(value.is_object() || value[0].is_object()) {
            *out += &line;
            continue;
        }
        *out += &format!("{indent}{key}:\n");
        let deeper = format!("{indent}  ");
        write_block(value, &deeper, out);
        for item in value.as_array().into_iter().flatten() {
            let mut lines = String::new();
            write_block(item, &deeper, &mut lines);
            *out += &format!("{indent}- {}", lines.trim_start());
        }
    }
}
