//! Makes the failures that the host explains inconclusive, and reports the host as their cause.

use std::collections::BTreeSet;

use recoup_model::result::{
    AssertionResult, Cause, ExperimentResult, MilestoneResult, Party, Reason, ReasonKind, SideEffect, Topic,
    Verdict,
};

use super::{Failure, Host};

/// Ends the text of each failure that the host explains.
const MAY_BE_HOST: &str = "; CPU contention on the host may have caused this";

/// The result of anything that can fail an experiment.
pub(crate) trait Condition {
    fn topic(&self) -> Topic;

    /// The verdict, its cause and its explanation.
    fn fields(&mut self) -> (&mut Verdict, &mut Option<Cause>, &mut String);
}

macro_rules! condition {
    ($($result:ty),*) => {$(
        impl Condition for $result {
            fn topic(&self) -> Topic {
                self.reason().ground.topic
            }

            fn fields(&mut self) -> (&mut Verdict, &mut Option<Cause>, &mut String) {
                (&mut self.verdict, &mut self.cause, &mut self.detail)
            }
        }
    )*};
}
condition!(AssertionResult, MilestoneResult, SideEffect);

impl Condition for Reason {
    fn topic(&self) -> Topic {
        self.ground.topic.clone()
    }

    fn fields(&mut self) -> (&mut Verdict, &mut Option<Cause>, &mut String) {
        (&mut self.ground.verdict, &mut self.ground.cause, &mut self.text)
    }
}

/// Applies [`Host::explains`] to the conditions of one experiment.
pub(crate) struct Attribution<'h> {
    pub(crate) host: &'h Host,
    explained: BTreeSet<Topic>,
}

impl<'h> Attribution<'h> {
    pub(crate) fn new(host: &'h Host) -> Attribution<'h> {
        Attribution { host, explained: BTreeSet::new() }
    }

    /// Returns the condition, which becomes inconclusive if it did not hold and the host explains its failure. A
    /// result that is too close to its limit to decide is retried like a failure.
    pub(crate) fn apply<C: Condition>(&mut self, (mut condition, failure): (C, Failure)) -> C {
        let topic: Topic = condition.topic();
        let (verdict, cause, text) = condition.fields();
        if *verdict >= Verdict::Inconclusive && self.host.explains(&failure) {
            (*verdict, *cause) = (Verdict::Inconclusive, Some(Cause::Spoiled));
            text.push_str(MAY_BE_HOST);
            self.explained.insert(topic);
        }
        condition
    }

    /// Adds the host to the reasons if it explains one of them. The host comes first unless the experiment has failed.
    pub(crate) fn report(self, result: &mut ExperimentResult) {
        let mut reasons: Vec<Reason> = result.reasons.clone();
        let explained = reasons
            .iter()
            .map(|reason| &reason.ground)
            .filter(|ground| ground.cause == Some(Cause::Spoiled) && self.explained.contains(&ground.topic));
        let parties: Vec<Option<Party>> = explained.map(|ground| ground.party).collect();
        let Some(first) = parties.first() else { return };
        let party: Option<Party> = first.filter(|_| parties.iter().all(|party| party == first));
        let host: String = self.host.describe();
        let (position, text) = match result.verdict {
            Verdict::Fail => {
                (reasons.len(), format!("some other conditions are inconclusive because {host}"))
            }
            _ => (0, host),
        };
        reasons.insert(position, ReasonKind::BusyMachine.of("").spoiled(text).against(party));
        result.conclude(reasons);
    }
}
