//! Consistency: all etcd members have the same data, according to their hashes at one revision after the
//! experiment.
//!
//! Hashes are comparable only if they cover the same revisions. See `HashKVResponse` in
//! <https://github.com/etcd-io/etcd/blob/v3.5.13/api/etcdserverpb/rpc.proto>. Members compact at slightly
//! different times, so the engine retries until they agree, and records its last attempt.

use recoup_model::{
    cluster::membership::{DataHash, Hashes},
    result::{ReasonKind, Topic},
};

use crate::{
    analysis::timeline::Timeline,
    error::MissingData,
    outcome::{Judged, fail, pass},
};

/// Checks the invariant. Returns `None` if recoup requested no hashes.
pub(crate) fn invariant(timeline: &Timeline) -> Option<(Topic, Judged)> {
    timeline.hashes.as_ref().map(|hashes| (ReasonKind::MembersAgree.of(""), check(hashes)))
}

fn check(hashes: &Hashes) -> Judged {
    let given = hashes.iter().filter_map(|(node, hash)| Some((node, hash.as_ref().ok()?)));
    let given: Vec<(&String, &DataHash)> = given.collect();
    let covers = |one: &DataHash| (one.compacted, one.revision);
    for (_, one) in &given {
        let comparable = || given.iter().filter(|(_, other)| covers(other) == covers(one));
        if comparable().any(|(_, other)| other.hash != one.hash) {
            let each: Vec<String> =
                comparable().map(|(node, of)| format!("{:08x} on {node}", of.hash)).collect();
            return fail(format!(
                "the etcd members have different data at revision {}: the hash is {}",
                one.revision,
                each.join(", ")
            ));
        }
    }
    if let Some((node, Err(failure))) = hashes.iter().find(|(_, hash)| hash.is_err()) {
        return Err(MissingData::NoHash { node: node.clone(), source: failure.clone() });
    }
    match given[..] {
        [] | [_] => Err(MissingData::SingleMember),
        [(_, first), ..] if given.iter().all(|(_, other)| *other == first) => pass(format!(
            "{} etcd members have the same hash {:08x} at revision {}",
            given.len(),
            first.hash,
            first.revision
        )),
        _ => Err(MissingData::IncomparableHashes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use recoup_model::{
        cluster::observation::{Failure, FailureClass},
        result::Verdict,
    };

    /// The verdict for members with these compacted revisions and hashes. `None` is a member that does not
    /// respond.
    fn verdict(members: [Option<(i64, u32)>; 3]) -> Option<Verdict> {
        let hashes = (0..).zip(members).map(|(n, given)| {
            let given = given.map(|(compacted, hash)| DataHash { compacted, revision: 90, hash });
            (format!("cp{n}"), given.ok_or_else(|| Failure::new(FailureClass::Refused, "down")))
        });
        check(&hashes.collect()).ok().map(|outcome| outcome.verdict)
    }

    #[test]
    fn only_hashes_of_the_same_revisions_can_differ() {
        assert_eq!(verdict([Some((5, 1)); 3]), Some(Verdict::Pass));
        assert_eq!(verdict([Some((5, 1)), Some((5, 1)), Some((5, 2))]), Some(Verdict::Fail));
        assert_eq!(verdict([None, Some((5, 1)), Some((5, 2))]), Some(Verdict::Fail));
        assert_eq!(verdict([Some((5, 1)), Some((5, 1)), Some((7, 2))]), None);
        assert_eq!(verdict([Some((5, 1)), Some((5, 1)), None]), None);
    }
}
