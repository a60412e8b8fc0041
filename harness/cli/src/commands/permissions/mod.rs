//! `recoup permissions`: prints a manifest with the RBAC permissions that `recoup observe` needs.

use anyhow::Result;

use crate::{args, output::print};

pub fn permissions(args: &args::Permissions) -> Result<()> {
    let mut manifest = NAMESPACED.replace("NAMESPACE", &args.namespace);
    if args.cluster {
        manifest += &CLUSTER_WIDE.replace("NAMESPACE", &args.namespace);
    }
    print(&manifest)
}

/// `NAMESPACE` in this file is a placeholder for the namespace's name.
const NAMESPACED: &str = include_str!("permissions.yaml");
const CLUSTER_WIDE: &str = include_str!("permissions-cluster.yaml");
