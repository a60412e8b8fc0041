//! A user's image, copied from this machine into a node. Its tag stays the same from build to build, so the copy has a
//! label with the id of the original.

use super::{
    docker::{Docker, Stdin},
    workload_image::import,
};
use crate::ClusterError;

const LABEL: &str = "recoup.dev/id";

/// Copies the image into the node, unless the node has it as it is here.
pub async fn load(docker: &Docker, node: &str, image: &str) -> Result<(), ClusterError> {
    let name = full_name(image);
    let id = docker.image_id(&name).await?.ok_or_else(|| ClusterError::Missing {
        missing: format!("Docker has no image {image} on this machine"),
        remedy: "build or pull it first".to_owned(),
    })?;
    let filter = format!("name=={name:?},labels.{LABEL:?}=={id:?}");
    let found = docker
        .run(node, &["ctr", "--namespace=k8s.io", "images", "ls", "-q", &filter], Stdin::Closed)
        .await?;
    if found.trim_ascii().is_empty() {
        import(docker, node, Stdin::Image(name.clone())).await?;
        let label = format!("{LABEL}={id}");
        docker
            .run(node, &["ctr", "--namespace=k8s.io", "images", "label", &name, &label], Stdin::Closed)
            .await?;
    }
    Ok(())
}

/// The name by which containerd knows an image: with its registry and its tag.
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
