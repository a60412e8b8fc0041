//! Attributes each condition to a *party*: the cluster or the application. A plan without `app` has no
//! parties.

use recoup_model::{
    plan::{App, Plan},
    result::{AppVerdicts, ExperimentResult, Party, ReasonKind, Topic, Verdict},
    suite::Milestone,
};

fn party(plan: &Plan, is_application: impl FnOnce(&App) -> bool) -> Option<Party> {
    plan.app.as_ref().map(|app| if is_application(app) { Party::Application } else { Party::Cluster })
}

pub(crate) fn cluster(plan: &Plan) -> Option<Party> {
    party(plan, |_| false)
}

pub(crate) fn application(plan: &Plan) -> Option<Party> {
    party(plan, |_| true)
}

pub(crate) fn of_assertion(plan: &Plan, index: usize) -> Option<Party> {
    party(plan, |app| app.assertions.contains(&index))
}

pub(crate) fn of_milestone(plan: &Plan, milestone: &Milestone) -> Option<Party> {
    party(plan, |app| milestone.pattern().is_some_and(|pattern| app.declares(&pattern.0)))
}

/// A missing precondition concerns both parties, unless it is about one of the application's streams.
pub(crate) fn of_precondition(plan: &Plan, topic: &Topic) -> Option<Party> {
    let is_stream = matches!(topic.kind, ReasonKind::Unsteady | ReasonKind::LostAttempts);
    (is_stream && plan.app.as_ref()?.declares(&topic.subject)).then_some(Party::Application)
}

/// The separate verdicts on the cluster and the application. A game day has none, because it rates the team.
pub(crate) fn verdicts(result: &ExperimentResult, plan: &Plan) -> Option<AppVerdicts> {
    let app = plan.app.as_ref().filter(|_| plan.gameday.is_none())?;
    let is_own = |one: &Milestone| one.decides() && of_milestone(plan, one) == Some(Party::Application);
    let could_fail = !app.assertions.is_empty()
        || plan.milestones.iter().any(is_own)
        || result.application.as_ref().is_some_and(|one| one.whole.verdict != Verdict::Skipped);
    let best = if could_fail { Verdict::Pass } else { Verdict::Skipped };
    Some(AppVerdicts {
        app: app.name.clone(),
        cluster: result.verdict_on(Party::Cluster),
        application: result.verdict_on(Party::Application).max(best),
    })
}
