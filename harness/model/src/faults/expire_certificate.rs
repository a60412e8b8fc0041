use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection, InjectionError, Site, Target};
use crate::{
    action::{Capability, NodeAction, Process, Signal},
    time::Span,
};

/// The timeout for the API server to reload its certificate. Old versions poll the file every minute, and
/// current ones watch it. See `watchCertKeyFile` in
/// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/dynamiccertificates/dynamic_serving_content.go>.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(65);

/// `expireCertificate:` replaces a certificate with a copy that expired an hour ago, signed by the cluster
/// CA. It restores the original afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpireCertificate {
    /// The component: `kube-apiserver` (serving certificate), `kubelet` (client certificate) or `etcd`
    /// (server and peer certificates). recoup also kills the kubelet or etcd, because their open connections
    /// would keep working.
    pub of: Process,
    /// A control plane node, for example `controlPlane`. Other nodes do not have the CA key.
    pub on: Target,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for ExpireCertificate {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        match self.of {
            // The kubelet crash-loops under systemd. An etcd member is rejected by its peers, and cannot
            // serve clients without a leader.
            Process::Kubelet | Process::Etcd => {
                vec![Effect::StaysDown { process: self.of, graceful: false, manifest_removed: false }]
            }
            _ => vec![Effect::Untrusted],
        }
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::Certificates, Capability::Signal]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("certificate of {} on {nodes} expired for {}", self.of, self.duration)
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let known = matches!(self.of, Process::KubeApiserver | Process::Kubelet | Process::Etcd);
        reject_if(!known, ".of", "must be kube-apiserver, kubelet or etcd");
        let worker = matches!(self.on, Target::Worker | Target::WorkloadNode | Target::WorkloadZone);
        reject_if(worker, ".on", "must be a control plane node, because other nodes do not have the CA key");
    }

    fn component(&self) -> Option<Process> {
        Some(self.of)
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let process = self.of;
        let undo = vec![NodeAction::CertificateRestore { process }];
        let mut actions = vec![NodeAction::CertificateExpire { process }];
        let mut checks = Vec::new();
        let mut final_checks = Vec::new();
        if process != Process::KubeApiserver {
            actions.push(NodeAction::Signal { process, signal: Signal::Kill, only: None });
            checks.push(site.gone(
                process,
                format!("the {process} process with the valid certificate exited"),
                IMMEDIATE_TIMEOUT,
            ));
        }
        // A kubelet's certificate is checked by API servers only.
        if process != Process::Kubelet {
            let expired = EvidenceCheck::new(
                site.node,
                format!("{process} presents an expired certificate"),
                NodeAction::CertificateCheck { process },
                RELOAD_TIMEOUT.min(self.duration.0),
                |seen| seen.expired == Some(true),
            );
            final_checks.push(
                expired.again(format!(
                    "{process} still presents an expired certificate at the end of the fault"
                )),
            );
            checks.push(expired);
        }
        Ok(Injection {
            undo: super::all(undo),
            actions: super::all(actions),
            checks,
            final_checks,
            ..Injection::default()
        })
    }
}
