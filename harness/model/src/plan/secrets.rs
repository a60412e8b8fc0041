//! Finds the secrets of a plan, and removes what may contain one before the plan is recorded.

use serde_json::{Value, json};

use super::Plan;
use crate::{credentials::HIDDEN, faults::header, secrets, streams::Payload, suite::SetupStep};

impl Plan {
    /// [Registers](secrets::register_in) the secrets of the plan, and of the manifests that were loaded for it.
    pub fn register_secrets(&mut self) {
        let mut documents: Vec<Value> = vec![json!(self), self.declared.keys().cloned().collect()];
        for apply in self.applies_mut() {
            let manifests = apply.loaded.iter().flatten().chain(&apply.previewed);
            // A CRD can have several megabytes, and has no secrets.
            documents
                .extend(manifests.filter(|manifest| manifest["kind"] != "CustomResourceDefinition").cloned());
        }
        secrets::register_in(Value::Array(documents));
    }

    /// Removes what the judge does not need, and what may be a secret without looking like one: the content of
    /// manifests, Helm values, the arguments of commands, and what streams send.
    pub fn hide_values(&mut self) {
        let hide = |text: &mut String| HIDDEN.clone_into(text);
        for apply in self.applies_mut() {
            apply.objects = apply.objects.iter().map(header).collect();
            apply.helm.iter_mut().for_each(|helm| helm.hide_values(|_, _| true));
        }
        for process in self.setup.iter_mut().filter_map(SetupStep::process_mut) {
            process.command.iter_mut().skip(1).chain(process.env.values_mut()).for_each(hide);
        }
        for stream in self.declared.values_mut() {
            stream.exec.iter_mut().flat_map(|exec| exec.command.iter_mut().skip(1)).for_each(hide);
            let payloads = stream.tcp.iter_mut().flat_map(|tcp| tcp.hello.iter_mut().chain(&mut tcp.send));
            payloads.for_each(|payload| *payload = Payload::Text(HIDDEN.to_owned()));
            if let Some(http) = &mut stream.http {
                http.body.iter_mut().for_each(hide);
                if let Some((path, _)) = http.path.as_ref().and_then(|path| path.split_once('?')) {
                    http.path = Some(format!("{path}?{HIDDEN}"));
                }
            }
        }
    }
}
