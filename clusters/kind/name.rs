//! Validates the name of a kind cluster.

use recoup_model::cluster::topology::NodeRole;

use super::containers::role_name;
use crate::{ClusterError, Profile};

/// The maximum length of a DNS label. Each container's name is also its hostname.
const LONGEST: usize = 63;

/// Rejects a name with which kind would fail, possibly after creating some nodes. For the characters, see
/// `validNameRE` in <https://github.com/kubernetes-sigs/kind/blob/main/pkg/internal/apis/config/validate.go>.
pub fn check(name: &str, profile: &Profile) -> Result<(), ClusterError> {
    let reject = |why: String| Err(ClusterError::Name { name: name.to_owned(), why });
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_valid =
        name.starts_with(is_alphanumeric) && name.chars().all(|c| is_alphanumeric(c) || "-.".contains(c));
    if !is_valid {
        return reject(
            "use lower-case letters, digits, `-` and `.`, and begin with a letter or digit".to_owned(),
        );
    }
    let is_balanced = profile.count(NodeRole::ControlPlane) > 1;
    let suffix = if is_balanced { "external-load-balancer" } else { role_name(NodeRole::ControlPlane) };
    let longest = LONGEST - suffix.len() - 1;
    if name.len() > longest {
        return reject(format!(
            "it has {} characters; use at most {longest}, because kind appends `-{suffix}` to form a hostname",
            name.len()
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_must_leave_room_for_the_longest_host_name() {
        let check =
            |name: &str, profile| check(name, &Profile::load(profile).unwrap()).map_err(|e| e.to_string());
        assert_eq!((check(&"a".repeat(40), "ha"), check(&"a".repeat(49), "single")), (Ok(()), Ok(())));
        assert!(check(&"a".repeat(41), "ha").unwrap_err().contains("41 characters; use at most 40"));
        assert!(check(&"a".repeat(50), "single").is_err());
        for name in ["", "Prod", "a_b", "-a"] {
            assert!(check(name, "ha").unwrap_err().contains("lower-case letters"), "{name}");
        }
        assert_eq!(check("k8s-1.34", "ha"), Ok(()));
    }
}
