//! Selects experiments by ID.

/// Whether `selector` is `id` or a prefix of complete segments. For example, `etcd` selects `etcd/leader-loss`,
/// but `etc` does not.
pub fn selects(selector: &str, id: &str) -> bool {
    id.strip_prefix(selector.trim_end_matches('/'))
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_experiment_is_selected_by_whole_segments_of_its_id() {
        assert!(selects("etcd", "etcd/leader-loss/kill"));
        assert!(selects("etcd/leader-loss/", "etcd/leader-loss/kill"));
        assert!(selects("etcd/leader-loss/kill", "etcd/leader-loss/kill"));
        assert!(!selects("etcd/leader", "etcd/leader-loss/kill"));
        assert!(!selects("kube", "kubelet/down"));
    }
}
