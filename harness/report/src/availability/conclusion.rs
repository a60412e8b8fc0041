//! Says whether a cluster is highly available.

use recoup_model::{
    cluster::{discovery::GapState, function::ClusterFunction, topology::NodeRole},
    humanize,
    result::{ReasonKind, Verdict, coverage::RiskStatus},
};

use super::{
    row::{Loss, Row},
    table::{Table, short_name},
};
use crate::text::sentence;

/// The number of functions that a clause names.
const NAMED: usize = 4;

/// Lists a few functions, beginning with those that do not depend on the others.
pub(super) fn name_functions(functions: &[ClusterFunction]) -> String {
    let mut ordered: Vec<ClusterFunction> = functions.to_vec();
    ordered.sort_by_key(|function| functions.iter().any(|cause| function.depends_on(*cause)));
    let mut names: Vec<String> = ordered.iter().map(ToString::to_string).collect();
    if names.len() > NAMED {
        let others: usize = names.drain(NAMED - 1..).count();
        names.push(format!("{others} other functions"));
    }
    humanize::list(names)
}

/// Says something about some functions, with the verb in the singular or the plural.
fn clause(mut functions: Vec<ClusterFunction>, verb: [&str; 2], rest: &str) -> Option<String> {
    // Every other function may be a consequence.
    if functions.contains(&ClusterFunction::Api) {
        functions.truncate(1);
    }
    let verb: &str = verb[usize::from(functions.len() > 1)];
    (!functions.is_empty()).then(|| format!("{} {verb} {rest}", name_functions(&functions)))
}

/// The clauses about the functions that failed in a row. Those in `known` are named elsewhere.
fn failures(row: &Row<'_>, known: &[ClusterFunction]) -> Vec<String> {
    let Row { lost, rebooted, .. } = row;
    let [mut during, mut after] = [ReasonKind::Available, ReasonKind::Recovers].map(|kind| row.failed(kind));
    during.retain(|function| !known.contains(function) && !known.contains(&ClusterFunction::Api));
    let clauses: Vec<Option<String>> = match row.loss {
        Loss::PowerCut => {
            let is_emptied: bool = after
                .pop_if(|function| *function == ClusterFunction::Rejoin && row.has_lost_data())
                .is_some();
            vec![
                is_emptied.then(|| "an etcd member loses its data in a power cut".to_owned()),
                clause(after, ["does", "do"], "not recover from a power cut"),
            ]
        }
        Loss::Overlap => {
            after.retain(|function| !during.contains(function));
            vec![
                clause(during, ["fails", "fail"], &format!("if {rebooted} reboots while {lost} is off")),
                clause(after, ["does", "do"], &format!("not recover when {rebooted} and {lost} return")),
            ]
        }
        Loss::Nodes => {
            let stays_away: bool = after.pop_if(|function| *function == ClusterFunction::Rejoin).is_some();
            let what: &str = if row.has_lost_data() {
                "loses etcd's data in a reboot"
            } else {
                "does not rejoin the cluster"
            };
            vec![
                clause(during, ["depends", "depend"], &format!("on {lost}")),
                stays_away.then(|| format!("{lost} {what}")),
                clause(after, ["does", "do"], &format!("not recover when {lost} returns")),
            ]
        }
    };
    clauses.into_iter().flatten().collect()
}

/// Describes an experiment that failed although all its functions worked, for example because of a side effect.
fn other_failure(row: &Row<'_>) -> Option<String> {
    let result = row.results.iter().find(|result| result.verdict == Verdict::Fail)?;
    let reason = result.typed_reasons().into_iter().find(|reason| reason.ground.verdict == Verdict::Fail)?;
    let what: &str = reason.text.split("; ").next()?;
    failures(row, &[]).is_empty().then(|| format!("{} failed ({what})", result.id))
}

impl Table<'_> {
    fn row_without(&self, node: &String) -> Option<&Row<'_>> {
        self.rows.iter().find(|row| row.loss == Loss::Nodes && row.nodes.contains(node))
    }

    /// The functions that fail whichever control plane node is lost.
    pub fn fragile(&self) -> Vec<ClusterFunction> {
        let planes = self.cluster.hosts_with_role(NodeRole::ControlPlane);
        let failed: Vec<Vec<ClusterFunction>> = planes
            .map(|node| {
                self.row_without(&node.name).map(|row| row.failed(ReasonKind::Available)).unwrap_or_default()
            })
            .collect();
        ClusterFunction::all()
            .filter(|function| failed.len() > 1 && failed.iter().all(|row| row.contains(function)))
            .collect()
    }

    /// Whether the row is that of a control plane node.
    pub fn is_plane(&self, row: &Row<'_>) -> bool {
        row.loss == Loss::Nodes
            && self.cluster.hosts_with_role(NodeRole::ControlPlane).any(|node| row.nodes.contains(&node.name))
    }

    fn failures(&self) -> Vec<String> {
        let fragile: Vec<ClusterFunction> = self.fragile();
        let mut all: Vec<String> = self.quorum_losses.iter().map(ToString::to_string).collect();
        all.extend(clause(fragile.clone(), ["fails", "fail"], "whichever control plane node is lost"));
        for row in &self.rows {
            let known: Vec<ClusterFunction> = match row.loss {
                Loss::Nodes if self.is_plane(row) => fragile.clone(),
                Loss::Overlap => {
                    let alone = row.nodes.iter().filter_map(|node| self.row_without(node));
                    alone.flat_map(|row| row.failed(ReasonKind::Available)).collect()
                }
                _ => Vec::new(),
            };
            all.extend(failures(row, &known));
        }
        all
    }

    /// What has no passed row. That must exist for every control plane node, and for one worker.
    fn open(&self) -> Vec<String> {
        let planes = self.cluster.hosts_with_role(NodeRole::ControlPlane);
        let untested = planes.filter(|node| self.row_without(&node.name).is_none());
        let mut open: Vec<String> =
            untested.map(|node| short_name(self.cluster, &node.name).to_owned()).collect();
        let incomplete = self.rows.iter().filter(|row| !row.has_passed());
        open.extend(
            incomplete
                .map(|row| if row.loss == Loss::PowerCut { "the power cut".to_owned() } else { row.label() }),
        );
        if self.cluster.hosts_with_role(NodeRole::ControlPlane).next().is_none() {
            open.push("the control plane".to_owned());
        }
        // The overlap and the power cut are optional, because other people's clusters need consent for them.
        let workers: Vec<&String> = self.cluster.with_role(NodeRole::Worker).map(|node| &node.name).collect();
        if !workers.is_empty() && workers.iter().all(|worker| self.row_without(worker).is_none()) {
            open.push("a worker".to_owned());
        }
        open
    }

    /// Says whether the cluster is highly available.
    pub fn conclusion(&self) -> String {
        let others: String = Vec::from_iter(self.rows.iter().filter_map(other_failure)).join("; ");
        match (self.failures().join("; ").as_str(), others.as_str()) {
            ("", "") => {}
            ("", _) => {
                return format!("High availability is not confirmed: no function failed, but {others}.");
            }
            (failures, "") => return format!("Not highly available: {failures}."),
            (failures, _) => return format!("Not highly available: {failures}. In addition, {others}."),
        }
        let broken: String = match &self.gaps(GapState::Broken)[..] {
            [] => String::new(),
            [gap] => format!(
                " {}",
                sentence(&format!("{} was already broken before the first fault", gap.title()))
            ),
            gaps => format!(
                " {} were already broken before the first fault.",
                humanize::count(gaps.len(), "function")
            ),
        };
        let open: Vec<String> = self.open();
        if !open.is_empty() {
            let blames_host =
                self.rows.iter().flat_map(|row| &row.results).any(|result| result.blames_host());
            let host: &str = if blames_host { "the host was busy or too small, and " } else { "" };
            return format!(
                "High availability is not confirmed: {host}there is no complete result for {}.{broken}",
                humanize::list(open)
            );
        }
        let result = "no function depends on a single tested node, and every node came back";
        let count = |status: RiskStatus, is_open: bool| {
            self.risks.iter().filter(|risk| risk.status == status && risk.is_open() == is_open).count()
        };
        let accepted: String = match count(RiskStatus::Confirmed, false) {
            0 => String::new(),
            number => format!("apart from {}, ", humanize::count(number, "accepted outage")),
        };
        let reboots: &str = if self.has_isolated() { " Reboots were not tested." } else { "" };
        let risks: String = match self.unjudged_risks {
            0 => String::new(),
            number => format!(" However, the inspection found {}.", humanize::count(number, "risk")),
        };
        let rest = format!("{accepted}{result}.{reboots}{risks}{broken}");
        match (self.failed, count(RiskStatus::NotTested, true)) {
            (0, 0) => format!("Highly available: {rest}"),
            (0, 1) => format!(
                "High availability is not confirmed: 1 risk of an outage was not tested. Otherwise, {rest}"
            ),
            (0, risks) => format!(
                "High availability is not confirmed: {risks} risks of an outage were not tested. Otherwise, {rest}"
            ),
            (failed, _) => format!("{} failed, but {rest}", humanize::count(failed, "other experiment")),
        }
    }
}
