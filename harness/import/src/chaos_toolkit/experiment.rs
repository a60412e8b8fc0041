//! Translates a Chaos Toolkit experiment: the method and the steady-state hypothesis.

use std::collections::BTreeMap;

use super::{activities, values::Values};
use crate::{
    draft::{Draft, Item},
    source::{Field, FieldResult},
};

pub fn recognizes(root: &Field<'_>) -> bool {
    root.value["method"].is_array() || root.value["steady-state-hypothesis"].is_object()
}

pub fn translate(root: &Field<'_>, given: &BTreeMap<String, String>) -> Draft {
    let mut draft = Draft::new(root.at("title").text().ok().flatten(), root);
    let values = Values { root: root.clone(), given };
    let hypothesis = root.at("steady-state-hypothesis");
    root.skip(&["version", "description", "tags", "contributions", "configuration", "secrets"]);
    hypothesis.skip(&["title"]);
    for activity in root.at("method").items() {
        let is_probe = activity.value["type"] == "probe";
        if is_probe {
            activity.take();
            draft.untranslated.push(
                activity.reject("recoup skips probes in `method`, which only collect data for the journal"),
            );
        }
        let translated =
            || activities::action(&activity, &values).and_then(|item| with_pauses(&activity, item));
        if is_probe || !draft.add(&activity, true, translated()) {
            // Keep the pauses of a skipped activity, because they determine when the hypothesis is checked.
            let pauses =
                ["before", "after"].map(|key| activity.at("pauses").at(key).seconds().ok().flatten());
            draft.items.extend(pauses.into_iter().flatten().map(Item::from));
        }
    }
    for probe in hypothesis.at("probes").items() {
        draft.add(
            &probe,
            false,
            activities::probe(&probe, &values).and_then(|item| with_pauses(&probe, item)),
        );
    }
    if hypothesis.is_given() {
        let before = "If the hypothesis does not hold before the faults, Chaos Toolkit reports `failed`, \
                      but recoup reports INCONCLUSIVE.";
        draft.differences.push(before.to_owned());
    }
    if root.at("rollbacks").is_given() && !draft.lost_fault {
        root.skip(&["rollbacks"]);
        let line = root.at("rollbacks").line();
        draft.differences.push(format!(
            "The rollbacks at line {line} were omitted. recoup undoes its own steps automatically, but no \
             other changes."
        ));
    }
    draft.close(root)
}

fn with_pauses(activity: &Field<'_>, item: Item) -> FieldResult<Vec<Item>> {
    activity.skip(&["type", "name", "secrets"]);
    let is_background = activity.at("background").flag()? == Some(true);
    let item = item.differs(
        is_background,
        "recoup ignores `background`: the next step starts once this step has taken effect.",
    );
    let [before, after] = ["before", "after"].map(|key| activity.at("pauses").at(key).seconds());
    Ok(before?.map(Item::from).into_iter().chain([item]).chain(after?.map(Item::from)).collect())
}
