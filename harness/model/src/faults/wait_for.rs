use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault};
use crate::{defaults::seconds, time::Span};

/// `waitFor:` delays the next step until a milestone is reached. If the wait times out, the remaining steps
/// are skipped and the experiment does not pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WaitFor {
    /// The name of the milestone, for example `new leader`. It must be measured from an earlier step.
    pub milestone: String,
    /// Time limit of the wait (default 2m).
    #[serde(default = "seconds::<120>")]
    pub within: Span,
}

impl Fault for WaitFor {
    fn set_up(&self) -> Span {
        self.within
    }

    fn effects(&self) -> Vec<Effect> {
        Vec::new()
    }

    fn describe(&self, _nodes: &str) -> String {
        format!("wait up to {} for the milestone {:?}", self.within, self.milestone)
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(self.within.0.is_zero(), ".within", "must be longer than 0 s");
    }
}
