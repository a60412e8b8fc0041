use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault};
use crate::{
    action::Capability,
    similar::choices,
    state::canaries::{self, Operation},
};

/// `change:` changes canaries as a user would, for example `[deployment/roll-out, job/create]`. The changes run in
/// parallel, and are retried while the API is down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct ChangeCanaries(pub Vec<String>);

impl Fault for ChangeCanaries {
    fn effects(&self) -> Vec<Effect> {
        Vec::new()
    }

    fn needs(&self) -> Vec<Capability> {
        let mut operations = self.0.iter().filter_map(|name| canaries::change(name)).flatten();
        Vec::from_iter(operations.any(Operation::needs_node_access).then_some(Capability::Signal))
    }

    fn describe(&self, _nodes: &str) -> String {
        format!("change the canaries: {}", self.0.join(", "))
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(self.0.is_empty(), "", "needs at least one change, for example [deployment/roll-out]");
        for (index, name) in self.0.iter().enumerate().filter(|(_, name)| canaries::change(name).is_none()) {
            let all = canaries::all().iter();
            let valid: Vec<String> = all
                .flat_map(|(canary, one)| one.changes.keys().map(move |change| format!("{canary}/{change}")))
                .collect();
            let valid: Vec<&str> = valid.iter().map(String::as_str).collect();
            reject_if(
                true,
                &format!("[{index}]"),
                &format!("unknown change {name:?}; {}", choices(name, &valid)),
            );
        }
    }
}
