//! The imports that the rules share.

pub(super) use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

pub(super) use recoup_model::{
    action::Process,
    canary::*,
    history::*,
    state::{
        Level, RuleName,
        canaries::{MAY_STAY_PENDING, NEVER_READY},
        version::Version,
    },
    time::{Offset, Span},
};

#[cfg(test)]
pub(super) use crate::state::control::*;
pub(super) use crate::state::{
    case::{Case, Deviation},
    context::{Context, ManifestChange, SKEW},
    rule::{Check, Convergence, Requires, Rule},
    track::Object,
};
