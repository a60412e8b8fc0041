//! What most rules need.

pub(super) use recoup_model::{
    cluster::{function::ClusterFunction, risk::RiskTrigger},
    humanize,
};

pub(super) use super::RiskRule;
pub(super) use crate::kubernetes::{
    inspection::{
        facts::Facts,
        finding::{Finding, NODES},
    },
    objects::json::text,
};
