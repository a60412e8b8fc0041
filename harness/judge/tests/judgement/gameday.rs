//! Game days.

use recoup_judge::UserImpact;
use recoup_model::{
    plan::builtin::scenarios,
    record::event::Event,
    result::{RemarkKind, Verdict},
};

use super::common::{Scenario, at};

const USERS: &str = "workload/service/";

/// The kubelet of w1 is stopped from second 10 to second 50.
fn game() -> Scenario {
    let milestones = "  milestones: [{name: users, when: {stable: workload/service/*}, within: none}]";
    let mut game = Scenario::new("unit: {unit: kubelet, on: worker, for: 40s}", milestones, "w1");
    game.plan.gameday = scenarios().expect("valid built-in scenarios").remove(0).gameday;
    game.undo = Some(50.0);
    game
}

fn remark(kind: RemarkKind) -> Event {
    Event::Remarked { kind, text: String::new() }
}

#[test]
fn a_repair_counts_from_the_fault_to_the_end_of_the_last_outage() {
    let relapses = |_, t| (10.0..20.0).contains(&t) || (25.0..30.0).contains(&t);
    let game = game().fails(USERS, recoup_model::cluster::observation::FailureClass::Refused, relapses);
    let game = game.and(12.1, remark(RemarkKind::Noticed)).and(14.1, remark(RemarkKind::Diagnosed));
    let result = game.and(27.1, remark(RemarkKind::Diagnosed)).and(45.0, remark(RemarkKind::Mended)).judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    let debrief = result.debrief.expect("a debrief");
    let times = [debrief.noticed, debrief.diagnosed, debrief.repaired, Some(debrief.outage)];
    assert_eq!(
        times.map(|time| time.map(|time| time.0.as_secs_f64().round())),
        [2.0, 17.0, 20.0, 15.0].map(Some)
    );
}

#[test]
fn recovery_after_the_undo_is_not_the_teams_repair() {
    for repair in [None, Some(55.0)] {
        let game = repair.into_iter().fold(game(), |game, at| game.and(at, remark(RemarkKind::Mended)));
        let result = game.down(USERS, 10.0, 51.0).judged();
        assert_eq!((result.verdict, result.debrief.expect("a debrief").repaired), (Verdict::Fail, None));
    }
}

#[test]
fn a_fault_that_no_user_felt_or_that_had_no_effect_judges_no_team() {
    assert_eq!(game().judged().verdict, Verdict::Inconclusive);
    let ineffective = Scenario { effective: false, ..game() };
    assert_eq!(ineffective.down(USERS, 10.0, 51.0).judged().verdict, Verdict::Inconclusive);
}

#[test]
fn users_are_served_only_after_an_outage_and_a_window_without_one() {
    let users = |game: &Scenario, second| game.live(second).users(at(second));
    let repair = game().down(USERS, 15.0, 20.0);
    assert_eq!(
        [14.0, 19.0, 22.0, 24.0].map(|second| users(&repair, second) == UserImpact::Served),
        [false, false, false, true]
    );
    assert_eq!(users(&game(), 140.0), UserImpact::Unaffected);
}

#[test]
fn an_outage_that_ended_with_the_fault_in_place_is_no_repair() {
    let game = game().down(USERS, 10.0, 20.0).and(55.0, remark(RemarkKind::Mended));
    assert_eq!(game.judged().verdict, Verdict::Fail);
}
