//! The forecasts for the workloads of a cluster, as text.

use std::{cmp::Reverse, collections::BTreeSet};

use recoup_model::{
    cluster::{
        forecast::{Fate, Forecast},
        risk::Inspection,
    },
    humanize::count,
    trials::repetition::group,
};

use crate::text::{clean, wrap_at};

const WIDTH: usize = 120;
/// The number of workloads that are listed for each fix, unless all are requested.
const LISTED: usize = 8;

/// The forecasts, with the worst first. Workloads with the same fix are listed together.
pub fn forecast_text(Inspection { forecasts, risks, .. }: &Inspection, lists_all: bool) -> String {
    let of_nodes = || forecasts.iter().filter(|forecast| forecast.zone.is_none());
    let of_forecasts = || risks.iter().filter(|risk| risk.is_forecast());
    if forecasts.is_empty() {
        return String::new();
    }
    let accepted: BTreeSet<(&String, bool)> = of_forecasts()
        .filter(|risk| risk.accepted.is_some())
        .map(|risk| (&risk.object, risk.nodes.is_empty()))
        .collect();
    let mut sorted: Vec<&Forecast> = forecasts.iter().collect();
    sorted.sort_by_key(|forecast| {
        (forecast.fate == Fate::Survives, forecast.zone.is_some(), Reverse(forecast.fate))
    });
    let groups =
        group(sorted.into_iter().map(|forecast| ((forecast.zone.is_some(), &forecast.fix), forecast)));
    let limit: usize = if lists_all { usize::MAX } else { LISTED };
    let shown = groups.iter().flat_map(|(_, group)| group.iter().take(limit));
    let width: usize = shown.map(|forecast| forecast.object.len()).max().unwrap_or_default();

    let total = |word: &str, has: fn(Fate) -> bool| {
        let number: usize = of_nodes().filter(|forecast| has(forecast.fate)).count();
        (number > 0).then(|| format!("{word}: {number}"))
    };
    let totals: [Option<String>; 4] = [
        total("stay down", |fate| fate >= Fate::UntilReturn || fate == Fate::PartlyDown),
        total("unknown", |fate| fate == Fate::Unknown),
        total("move", |fate| matches!(fate, Fate::Moves(_))),
        total("survive", |fate| fate == Fate::Survives),
    ];
    let mut out: String = format!(
        "Forecast for {}, if any one node fails permanently ({}):\n",
        count(of_nodes().count(), "workload"),
        Vec::from_iter(totals.into_iter().flatten()).join(", ")
    );
    for ((_, fix), group) in &groups {
        out.push('\n');
        let shown: &[&Forecast] = &group[..group.len().min(limit)];
        let has_one_cause: bool = shown.iter().all(|forecast| forecast.cause == shown[0].cause);
        for forecast in shown {
            let mark: &str = if accepted.contains(&(&forecast.object, forecast.nodes.is_empty())) {
                " (accepted)"
            } else {
                ""
            };
            let cause: String = if has_one_cause { String::new() } else { format!(": {}", forecast.cause) };
            out += &(clean(&format!("  {:width$}  {}{mark}{cause}", forecast.object, forecast.outcome()))
                + "\n");
        }
        out.extend(
            (group.len() > limit)
                .then(|| format!("  and {} more; --verbose lists all\n", group.len() - limit)),
        );
        if !fix.is_empty() {
            out.extend(has_one_cause.then(|| wrap_at(&format!("Cause: {}.", shown[0].cause), "    ", WIDTH)));
            out += &wrap_at(&format!("Fix: {fix}."), "    ", WIDTH);
        }
    }
    if let Some(risk) = of_forecasts().find(|risk| risk.accepted.is_none()) {
        let entry: String = format!("{{rule: {}, object: {:?}, reason: WHY}}", risk.rule, risk.object);
        out += &format!(
            "\nTo accept a forecast, add an entry such as `{}` to a file for --accept-risks.\n",
            clean(&entry)
        );
    }
    out + "\n"
}
