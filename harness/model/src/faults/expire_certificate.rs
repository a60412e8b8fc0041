use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AT_ONCE, Effect, EvidenceCheck, Fault, Injection, Site, Target};
use crate::{
    action::{Capability, NodeAction, Process, Signal},
    time::Span,
};

/// An API server notices another certificate at once, or (old versions) reads the file every minute.
const NOTICED: Duration = Duration::from_secs(65);

/// `expireCertificate:` replaces a certificate by a copy that expired an hour ago, signed with the cluster's own CA, and puts
/// the original back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpireCertificate {
    /// `kube-apiserver`, for its serving certificate, `kubelet`, for its client certificate, or `etcd`, for those that clients
    /// and other members check. Kubelet and etcd are killed, because they would keep their connections.
    pub of: Process,
    /// The control plane. Other nodes do not have the CA's key.
    pub on: Target,
    /// Duration of the fault.
    #[serde(rename = "for")]
    pub duration: Span,
}

impl Fault for ExpireCertificate {
    target_and_duration!();

    fn effects(&self) -> Vec<Effect> {
        match self.of {
            // The kubelet exits, and systemd starts it again and again. The other members refuse etcd's connections, and
            // without a leader it serves nobody.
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

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        let known = matches!(self.of, Process::KubeApiserver | Process::Kubelet | Process::Etcd);
        refuse(!known, ".of", "must be kube-apiserver, kubelet or etcd");
        let worker = matches!(self.on, Target::Worker | Target::WorkloadNode | Target::WorkloadZone);
        refuse(worker, ".on", "must be a control plane, because other nodes do not have the CA's key");
    }

    fn component(&self) -> Option<Process> {
        Some(self.of)
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let process = self.of;
        let undo = vec![NodeAction::CertificateRestore { process }];
        let mut actions = vec![NodeAction::CertificateExpire { process }];
        let mut checks = Vec::new();
        let mut final_checks = Vec::new();
        if process != Process::KubeApiserver {
            actions.push(NodeAction::Signal { process, signal: Signal::Kill, only: None });
            checks.push(site.gone(
                process,
                format!("the {process} with the valid certificate has ended"),
                AT_ONCE,
            ));
        }
        // A kubelet's certificate is checked by API servers only.
        if process != Process::Kubelet {
            let expired = EvidenceCheck::new(
                site.node,
                format!("{process} presents an expired certificate"),
                NodeAction::CertificateCheck { process },
                NOTICED.min(self.duration.0),
                |seen| seen.expired == Some(true),
            );
            final_checks
                .push(expired.again("it still presents an expired certificate at the end of the fault"));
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
