//! `recoup version`: prints recoup's version, its record format, and the supported Kubernetes versions.

use anyhow::Result;
use recoup_clusters::kind::Versions;
use recoup_model::record::event::FORMAT;
use serde_json::json;

use crate::{args::Format, output::print};

const VERSION: &str = env!("CARGO_PKG_VERSION");

pub fn version(output: Format) -> Result<()> {
    let kubernetes: Vec<String> =
        Versions::load()?.versions.into_iter().map(|version| version.kubernetes).collect();
    print(&match output {
        Format::Json => {
            let versions = json!({ "version": VERSION, "recordFormat": FORMAT, "kubernetes": kubernetes });
            format!("{versions:#}\n")
        }
        Format::Text => format!(
            "recoup {VERSION}\n\
             Record format: {FORMAT} (reads formats 1 to {FORMAT})\n\
             Kubernetes versions for --kubernetes: {}\n",
            kubernetes.join(", ")
        ),
    })
}
