//! What most probes need.

pub(super) use async_trait::async_trait;
pub(super) use recoup_model::cluster::observation::{Failure, Observed};
pub(super) use serde_json::{Value, json};

pub(super) use super::{
    any_server::pending,
    probe::{Opening, Probe, Tester, Unopened, discover},
};
pub(super) use crate::kubernetes::{
    client::{
        api::{REQUEST_TIMEOUT, Server},
        failure::observer,
    },
    objects::json::{items, text},
    permissions::{MANAGE, OWN, Permission, SYSTEM},
    state::KubernetesCluster,
};
