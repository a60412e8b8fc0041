//! Applies the rule of a trial to the requests about its copy.

use std::time::Duration;

use recoup_model::{
    cluster::request::{AnyOf, RequestMatch},
    faults::{Answer, RequestsStep},
    time::Span,
};
use recoup_proxy::{Rule, RuleGuard};

use super::{copy::CanaryCopy, router::RULE_IDS};

/// A delayed request blocks a worker that other trials need, so the delay only covers the second change.
pub(super) const DELAY: Duration = Duration::from_millis(1500);
/// How long the response to the last write before a crash is withheld, so that the fence is in place.
const BEFORE_FENCE: Duration = Duration::from_millis(200);

impl CanaryCopy<'_> {
    fn add_rule(&self, step: u32, settings: RequestsStep) -> RuleGuard {
        let step = (u32::from(self.slot) + 1) * RULE_IDS + step;
        self.context.proxy.arm(Rule { step, settings, nodes: Vec::new(), pod: None, seed: 0, revision: 0 })
    }

    /// Adds the rule of the step with this number. It kills no client: see [`CanaryCopy::fence`].
    pub(super) fn arm(&self, step: u32, rule: &RequestsStep) -> RuleGuard {
        let mut rule = rule.clone();
        for names in [&mut rule.matching.namespace, &mut rule.matching.name].into_iter().flatten() {
            *names = AnyOf::List(names.words().iter().map(|name| self.placement.substitute(name)).collect());
        }
        rule.delay = rule.delay.and(Some(Span(DELAY)));
        if rule.kill.take().is_some() {
            (rule.answer, rule.delay) = (Some(Answer::Status(200)), Some(Span(BEFORE_FENCE)));
        }
        self.context.begin_step(step, "requests", &[], String::new());
        self.add_rule(step, rule)
    }

    /// Rejects all of the component's requests about this copy. To these objects, the component has crashed now, even if
    /// it is killed only later. One restart can therefore serve many trials.
    pub(super) fn fence(&self, rule: &RequestsStep) -> [RuleGuard; 2] {
        let cluster_scoped = self.objects().into_iter().filter(|object| object.namespace.is_empty());
        let names = Some(AnyOf::List(cluster_scoped.map(|object| object.name).collect()));
        [
            RequestMatch { namespace: names.clone(), ..RequestMatch::default() },
            RequestMatch { name: names, ..RequestMatch::default() },
        ]
        .map(|matching| {
            let answer = Some(Answer::Status(500));
            self.add_rule(
                0,
                RequestsStep {
                    matching,
                    answer,
                    times: Some(u32::MAX),
                    nth: None,
                    kill: None,
                    ..rule.clone()
                },
            )
        })
    }
}
