//! recoup's echo pods: their manifests, the routes to them, and the nodes that can run them.

pub mod architecture;
pub mod closed_workers;
pub mod delivery;
pub mod fixture;
pub mod image;
pub mod ingress;
pub mod ingress_class;
pub mod manifests;
pub mod names;
pub mod reused_address;
pub mod routes;
pub mod skipped_nodes;
