//! Decides whether a cluster can lose some nodes without losing etcd's quorum.

use crate::humanize;

/// The voting members of etcd, as far as recoup can see them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    /// The node of each member that works. A member outside of the cluster has its own name.
    pub working: Vec<String>,
    /// What is wrong with each member that is known to be down.
    pub down: Vec<String>,
    /// The number of control plane nodes on which recoup sees no member. Each may have one that is down.
    pub possibly_down: usize,
    /// Whether `working` is only an assumption.
    pub is_assumed: bool,
}

/// The reason why some nodes must not be taken away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumLoss {
    /// Whether recoup has seen enough to know that the quorum would be lost.
    pub is_certain: bool,
    /// A sentence with the evidence.
    pub text: String,
}

impl Voters {
    /// Returns `None` if etcd keeps its quorum without the nodes `lost`.
    pub fn without(&self, lost: &[String]) -> Option<QuorumLoss> {
        let left = self.working.iter().filter(|node| !lost.contains(node)).count();
        let known = self.working.len() + self.down.len();
        if left == self.working.len() || left * 2 > known + self.possibly_down {
            return None;
        }
        let is_certain = left * 2 <= known && !self.is_assumed;
        let (verb, total) = if is_certain { ("would", known) } else { ("may", known + self.possibly_down) };
        let bound = if is_certain && self.possibly_down > 0 { "at least " } else { "" };
        let text = format!(
            "etcd {verb} lose its quorum without {}, because {left} of {bound}{} {verb} remain{}",
            humanize::list(lost),
            humanize::count(total, "member"),
            self.down.iter().map(|member| format!("; {member}")).collect::<String>(),
        );
        Some(QuorumLoss { is_certain, text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certainty(working: &str, down: usize, possibly_down: usize, lost: &str) -> Option<bool> {
        let names = |letters: &str| Vec::from_iter(letters.chars().map(String::from));
        let voters = Voters {
            working: names(working),
            down: vec![String::new(); down],
            possibly_down,
            is_assumed: false,
        };
        voters.without(&names(lost)).map(|loss| loss.is_certain)
    }

    #[test]
    fn a_majority_of_all_members_must_remain() {
        assert_eq!(certainty("abc", 0, 0, "a"), None);
        assert_eq!(certainty("abc", 0, 0, "abw"), Some(true));
        assert_eq!(certainty("ab", 0, 0, "a"), Some(true));
        assert_eq!(certainty("abc", 1, 0, "a"), Some(true));
        assert_eq!(certainty("abc", 0, 2, "a"), Some(false));
    }

    #[test]
    fn the_number_of_members_is_a_lower_bound_if_one_may_be_down() {
        let voters = Voters { working: vec!["a".into(), "b".into()], possibly_down: 1, ..Voters::default() };
        let text = voters.without(&["a".into()]).unwrap().text;
        assert!(text.ends_with("1 of at least 2 members would remain"), "{text}");
    }

    #[test]
    fn a_node_without_a_working_member_may_always_go() {
        assert_eq!(certainty("a", 0, 0, "w"), None);
        assert_eq!(certainty("", 0, 2, "a"), None);
    }
}
