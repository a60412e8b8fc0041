//! Copies a user's local image to the nodes. The tag often stays the same between builds, so each copy is
//! labelled with the ID of the original image.

use futures::future::try_join_all;

use super::{
    docker::{Docker, Stdin},
    workload_image::IMPORT,
};
use crate::ClusterError;

const LABEL: &str = "recoup.dev/id";

/// Copies the image to the nodes that lack this build of it.
pub async fn load(docker: &Docker, nodes: &[&str], image: &str) -> Result<(), ClusterError> {
    let name = full_name(image);
    let id = docker.image_id(&name).await?.ok_or_else(|| ClusterError::Missing {
        missing: format!("the image {image} does not exist in the local Docker engine"),
        remedy: "build or pull it first".to_owned(),
    })?;
    let filter = format!("name=={name:?},labels.{LABEL:?}=={id:?}");
    let find = ["ctr", "--namespace=k8s.io", "images", "ls", "-q", &filter];
    let found = try_join_all(nodes.iter().map(|node| docker.run(node, &find, Stdin::Closed))).await?;
    let lacking: Vec<&str> = nodes
        .iter()
        .zip(found)
        .filter(|(_, found)| found.trim_ascii().is_empty())
        .map(|(node, _)| *node)
        .collect();
    if lacking.is_empty() {
        return Ok(());
    }
    docker.pipe_image(&name, &lacking, &IMPORT).await?;
    let label = ["ctr", "--namespace=k8s.io", "images", "label", &name, &format!("{LABEL}={id}")];
    try_join_all(lacking.iter().map(|node| docker.run(node, &label, Stdin::Closed))).await.map(drop)
}

/// Returns the fully qualified name that containerd uses for an image, with registry and tag.
fn full_name(image: &str) -> String {
    let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
    let image = image.trim_start_matches("docker.io/");
    let registry = match image.split_once('/') {
        Some((first, _)) if first.contains(['.', ':']) || first == "localhost" => "",
        Some(_) => "docker.io/",
        None => "docker.io/library/",
    };
    format!("{registry}{image}{}", if has_tag { "" } else { ":latest" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_completed_as_docker_does_it() {
        for (short, full) in [
            ("shop:dev", "docker.io/library/shop:dev"),
            ("docker.io/shop", "docker.io/library/shop:latest"),
            ("team/shop", "docker.io/team/shop:latest"),
            ("localhost:5000/shop", "localhost:5000/shop:latest"),
            ("example.com/team/shop:1", "example.com/team/shop:1"),
        ] {
            assert_eq!(full_name(short), full);
        }
    }
}
