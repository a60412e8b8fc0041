//! The imports that the rules share.

pub(super) use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

pub(super) use recoup_model::{
    action::Process,
    canary::*,
    faults::Effect,
    history::*,
    state::{
        Level, RuleName,
        canaries::{MAY_STAY_PENDING, NEVER_READY},
        version::Version,
    },
    time::{Offset, Span},
};

pub(super) use super::unaffected::{must_be_unaffected, was_new_at_restart};
#[cfg(test)]
pub(super) use crate::state::control::*;
pub(super) use crate::state::{
    rule::{Check, Context, Convergence, Finding, Requires, Rule, SKEW},
    track::Object,
};
