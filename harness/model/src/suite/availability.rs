//! The assertions `available` and `recovers`, which test the functions of a cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Assertion, Pattern};
use crate::{
    cluster::function::{ClusterFunction, Scope},
    time::Span,
};

/// The settings of `available` and `recovers`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Availability {
    /// The functions to test, for example `[dns, service-routing]`. Each has its own result.
    pub of: Vec<ClusterFunction>,
    /// The budget, for example `1m`. A function that fails later fails the experiment.
    pub within: Span,
    /// If `true`, recoup skips the functions that it cannot measure, for example on a cluster without DNS
    /// (default false). Otherwise, such an experiment cannot pass.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
    /// If `true`, some outages during the fault are only reported, unless the run has `--strict` (default false): that
    /// of a single pod for `workloads`, `services` and `load-balancers`, and that of a minor risk for `add-ons`,
    /// `webhooks` and `volumes`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub advisory: bool,
    /// One of your own streams, which is tested instead of the echo pods. Requires `of: [applications]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// Only for `available`: the number of a step that is undone while another fault stays in effect. The budget
    /// counts from that undo, and the step's target nodes must work too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_step: Option<u32>,
}

impl Availability {
    /// How long a function must work while a fault is in effect, to show that it does not need the target.
    pub const PROOF: Span = Span::seconds(10);

    /// The function of an assertion in a plan, which has a separate assertion for each function.
    pub fn function(&self) -> ClusterFunction {
        self.of.first().copied().unwrap_or(ClusterFunction::Applications)
    }

    /// What the assertion tests, for a sentence.
    pub fn title(&self) -> String {
        self.stream.as_ref().map_or_else(|| self.function().to_string(), |stream| format!("stream {stream}"))
    }

    /// The subject of the result, for example `dns`, or `applications/shop` for the user's stream.
    pub fn subject(&self) -> String {
        let key = self.function().key();
        self.stream.as_ref().map_or_else(|| key.to_owned(), |stream| format!("{key}/{stream}"))
    }

    /// The streams that show whether the functions work. A function cannot be judged without its first pattern.
    pub fn patterns(&self) -> Vec<Pattern> {
        if let Some(stream) = &self.stream {
            return vec![Pattern(stream.clone())];
        }
        let mut all: Vec<String> = Vec::new();
        for function in &self.of {
            let own = format!("health/{}", function.key());
            match function {
                ClusterFunction::Api => all.extend([own, "api/*/lb/reused".to_owned()]),
                _ if function.properties().scope == Scope::Cluster => all.push(own),
                ClusterFunction::Applications => all.push("workload/service/*".to_owned()),
                ClusterFunction::Rejoin => all.extend([
                    format!("{own}/@target"),
                    "api/write/@target/reused".to_owned(),
                    "etcd/put/@target".to_owned(),
                ]),
                _ => all.push(format!("{own}/*")),
            }
        }
        all.into_iter().map(Pattern).collect()
    }
}

impl Assertion {
    /// The settings, if this is `available` or `recovers`.
    pub fn availability(&self) -> Option<&Availability> {
        match self {
            Assertion::Available(settings) | Assertion::Recovers(settings) => Some(settings),
            _ => None,
        }
    }

    /// Splits an assertion about several functions into one for each. Returns other assertions unchanged.
    pub(crate) fn per_function(&self) -> Vec<Assertion> {
        let (settings, wrap): (&Availability, fn(Availability) -> Assertion) = match self {
            Assertion::Available(settings) => (settings, Assertion::Available),
            Assertion::Recovers(settings) => (settings, Assertion::Recovers),
            other => return vec![other.clone()],
        };
        settings
            .of
            .iter()
            .map(|function| wrap(Availability { of: vec![*function], ..settings.clone() }))
            .collect()
    }
}
