//! Forecasts what the permanent loss of a node or a zone does to each workload, from the objects in the API alone.
//!
//! `resources` reads the objects, `fate` follows the controllers, and `scheduler` finds a node for a replacement.

pub mod advice;
mod fate;
mod nodes;
mod resources;
mod scheduler;
#[cfg(test)]
mod tests;
mod topology;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use k8s_openapi::api::core::v1::Node as ApiNode;
use recoup_model::cluster::forecast::{Fate, Forecast};

pub use self::resources::OtherObjects;
use self::{
    fate::{Loss, Outcome},
    scheduler::World,
};
use super::discovery::{listing::Listing, pod::Pod};

/// A forecast for each workload, except for those that run on every node or that complete. A node is marked as
/// unreachable after `node_grace`.
pub fn forecast(
    listing: &Listing,
    nodes: &[ApiNode],
    others: &OtherObjects,
    node_grace: Duration,
) -> Vec<Forecast> {
    let world = World::new(&listing.pods, nodes, others, node_grace);
    let mut workloads: BTreeMap<String, Vec<&Pod>> = BTreeMap::new();
    for pod in listing.pods.iter().filter(|pod| pod.is_active() && !pod.completes()) {
        workloads.entry(pod.workload_name()).or_default().push(pod);
    }
    workloads.retain(|name, _| listing.workloads.get(name).is_some_and(|workload| !workload.is_per_node()));
    let of_nodes: BTreeMap<&str, Loss<'_>> =
        world.nodes.iter().map(|node| (node.name, Loss::of_node(node))).collect();
    let zones: BTreeSet<&str> = world.nodes.iter().filter_map(|node| node.zone).collect();
    let of_zones: BTreeMap<&str, Loss<'_>> =
        zones.iter().filter(|_| zones.len() > 1).map(|zone| (*zone, Loss::of_zone(&world, zone))).collect();

    let mut all: Vec<Forecast> = Vec::new();
    for (object, pods) in workloads {
        let ready: Vec<&Pod> = pods.iter().copied().filter(|pod| pod.is_ready()).collect();
        let hosts = || ready.iter().filter_map(|pod| world.node_of(pod));
        let outcomes = |losses: &BTreeMap<&str, Loss<'_>>, names: BTreeSet<&str>| -> Vec<(String, Outcome)> {
            let outcome =
                |name: &str| Some((name.to_owned(), losses.get(name)?.outcome(&world, pods.len(), &ready)));
            names.into_iter().filter_map(outcome).collect()
        };
        let by_node = outcomes(&of_nodes, hosts().map(|node| node.name).collect());
        let Outcome { fate, cause, fix } =
            worst(&by_node).map_or_else(Outcome::not_ready, |(_, outcome)| outcome.clone());
        let nodes = by_node.into_iter().filter(|(_, outcome)| outcome.fate == fate && fate != Fate::Survives);
        all.push(Forecast {
            object: object.clone(),
            fate,
            nodes: nodes.map(|(name, _)| name).collect(),
            zone: None,
            cause,
            fix: fix.to_owned(),
        });
        let by_zone = outcomes(&of_zones, hosts().filter_map(|node| node.zone).collect());
        // A longer time to move is not worth a second line.
        if let Some((zone, worse)) = worst(&by_zone).cloned()
            && worse.fate > fate
            && !matches!((fate, worse.fate), (Fate::Moves(_), Fate::Moves(_)))
        {
            all.push(Forecast {
                object,
                fate: worse.fate,
                nodes: Vec::new(),
                zone: Some(zone),
                cause: worse.cause,
                fix: worse.fix.to_owned(),
            });
        }
    }
    all
}

/// The first of the worst outcomes.
fn worst(outcomes: &[(String, Outcome)]) -> Option<&(String, Outcome)> {
    outcomes.iter().rev().max_by_key(|(_, outcome)| outcome.fate)
}
