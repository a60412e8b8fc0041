//! Records the fields that the rule `final-state` compares.

use std::collections::BTreeSet;

use recoup_model::{
    actions::ApiAction,
    cluster::{digest::Collection, json::text, observation::Failure},
    history::{GroupFields, HistoryEntry, Resource, Summary, SummaryMember},
    state::{FinalState, canaries::NAMESPACES},
};

use crate::context::Context;

/// Lists the canaries' objects of the expected kinds, and records the expected fields.
pub(crate) async fn read(context: &Context, expected: &FinalState) -> Result<(), Failure> {
    let mut members: Vec<SummaryMember> = Vec::new();
    for resource in BTreeSet::from_iter(expected.keys().filter_map(|group| Resource::of_name(group))) {
        for namespace in
            BTreeSet::from(NAMESPACES.map(|name| resource.is_namespaced().then(|| name.to_owned())))
        {
            let listed = context
                .cluster
                .request(&ApiAction::List { of: Collection { namespace, kind: resource.qualified_kind() } })
                .await?;
            members.extend(
                listed
                    .objects
                    .iter()
                    .map(|object| SummaryMember::of(resource, text(&object["metadata"]["name"]), object)),
            );
        }
    }
    record(context, expected, &Summary::of(members.iter()));
    Ok(())
}

/// Records the actual values of the expected fields.
pub(crate) fn record(context: &Context, expected: &FinalState, actual: &Summary) {
    for (group, fields) in expected {
        let fields = GroupFields(
            fields.keys().map(|path| (path.clone(), actual.get(group, path).to_owned())).collect(),
        );
        context.recorder.record_history(HistoryEntry::GroupRead { group: group.clone(), fields });
    }
}
