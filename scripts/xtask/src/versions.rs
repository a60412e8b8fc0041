//! `cargo xtask versions`: lists the Kubernetes versions in clusters/versions.yaml, as text or as a workflow
//! matrix.

use recoup_model::yaml;
use std::{fs, path::Path};

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};

/// The list of supported versions. The kind provider reads its other fields.
const FILE: &str = "clusters/versions.yaml";

#[derive(Deserialize)]
struct Versions {
    versions: Vec<Version>,
}

#[derive(Deserialize, Serialize)]
struct Version {
    kubernetes: String,
    image: String,
    /// The kind release that the image belongs to.
    kind: String,
}

/// Prints one version per line with its image and kind release, or a JSON list of objects.
///
/// # Errors
/// If the file cannot be read, is empty or names a version twice.
pub fn run(root: &Path, json: bool) -> Result<()> {
    let text = fs::read_to_string(root.join(FILE)).with_context(|| FILE.to_owned())?;
    let versions = parse(&text)?;
    if json {
        println!("{}", serde_json::to_string(&versions)?);
    } else {
        for Version { kubernetes, image, kind } in versions {
            println!("{kubernetes}  {image}  kind {kind}");
        }
    }
    Ok(())
}

fn parse(text: &str) -> Result<Vec<Version>> {
    let Versions { versions } = yaml::parse(FILE, text)?;
    ensure!(!versions.is_empty(), "{FILE} lists no versions, so CI would test nothing");
    for (index, Version { kubernetes, .. }) in versions.iter().enumerate() {
        let twice = versions[..index].iter().any(|earlier| earlier.kubernetes == *kubernetes);
        ensure!(!twice, "{FILE} lists {kubernetes} twice");
    }
    Ok(versions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_list_or_a_duplicate_version_is_rejected() {
        let entry = "  - {kubernetes: \"1.33\", image: a, kind: v0}\n";
        assert_eq!(parse(&format!("versions:\n{entry}")).unwrap().len(), 1);
        assert!(parse("versions: []").is_err());
        assert!(parse(&format!("versions:\n{entry}{entry}")).is_err());
    }

    #[test]
    fn the_list_of_this_repository_is_read() {
        run(&crate::root().unwrap(), true).unwrap();
    }
}
