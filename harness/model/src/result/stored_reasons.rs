//! Writes an experiment's reasons as the keys `reasons`, `grounds` and `findings` of `results.json`.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Cause, Reason, ReasonCode, Topic, Verdict};

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct StoredReasons {
    /// The reasons for the verdict. Empty if the experiment passed.
    reasons: Vec<String>,
    /// A reason code for each entry of `reasons`, in the same order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    grounds: Vec<ReasonCode>,
    /// The reasons that the cluster itself caused. recoup does not retry an inconclusive experiment that has
    /// such a reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    findings: Vec<String>,
}

pub(super) fn serialize<S: Serializer>(reasons: &[Reason], to: S) -> Result<S::Ok, S::Error> {
    let findings = reasons.iter().filter(|reason| reason.ground.cause == Some(Cause::Finding));
    let stored = StoredReasons {
        reasons: reasons.iter().map(Reason::to_string).collect(),
        grounds: reasons.iter().map(|reason| reason.ground.clone()).collect(),
        findings: findings.map(Reason::to_string).collect(),
    };
    stored.serialize(to)
}

/// A reason without a code gets the default topic, which [`crate::upgrade`] replaces.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Reason>, D::Error> {
    let StoredReasons { reasons, grounds, findings } = StoredReasons::deserialize(from)?;
    let mut grounds = grounds.into_iter();
    let read = |text: String| match grounds.next() {
        Some(ground) => Reason { ground, text },
        None => Topic::default().reason(
            Verdict::Inconclusive,
            findings.contains(&text).then_some(Cause::Finding),
            text,
        ),
    };
    Ok(reasons.into_iter().map(read).collect())
}
