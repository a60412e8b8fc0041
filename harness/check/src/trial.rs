//! One fault for the application.

use std::time::Duration;

use recoup_model::{
    cluster::request::{AnyOf, RequestMatch},
    faults::{RequestsStep, Step},
    result::TrialSet,
    suite::Assertion,
    time::Span,
};

use crate::{Knowledge, learn::Race, pruning::Pruning};

/// The longest duration of a quick trial.
const QUICK: Duration = Duration::from_secs(20);

/// The kinds of faults, the quickest and the likeliest to do harm first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    BrokenWatch,
    FailedRequest,
    LostAnswer,
    CrashAfterWrite,
    WatchError,
    ExpiredWatch,
    LateEvents,
    LateAnswer,
    LastingErrors,
    MissedChange,
    Restart,
    OldView,
    LeaderLoss,
    SlowRequest,
    SilentWatch,
    DeadConnections,
    LastingWatchErrors,
    ApiOutage,
    RestartWithoutApi,
    Drain,
    Pair,
}

impl FaultKind {
    pub const ALL: [FaultKind; 21] = [
        FaultKind::BrokenWatch,
        FaultKind::FailedRequest,
        FaultKind::LostAnswer,
        FaultKind::CrashAfterWrite,
        FaultKind::WatchError,
        FaultKind::ExpiredWatch,
        FaultKind::LateEvents,
        FaultKind::LateAnswer,
        FaultKind::LastingErrors,
        FaultKind::MissedChange,
        FaultKind::Restart,
        FaultKind::OldView,
        FaultKind::LeaderLoss,
        FaultKind::SlowRequest,
        FaultKind::SilentWatch,
        FaultKind::DeadConnections,
        FaultKind::LastingWatchErrors,
        FaultKind::ApiOutage,
        FaultKind::RestartWithoutApi,
        FaultKind::Drain,
        FaultKind::Pair,
    ];

    /// Whether the informers of a client have a long back-off afterwards. client-go keeps it for two minutes.
    pub fn leaves_backoff(self) -> bool {
        matches!(self, FaultKind::LastingWatchErrors | FaultKind::ApiOutage)
    }

    /// Whether the client gets an error in response to a request other than a watch.
    pub fn fails_request(self) -> bool {
        matches!(self, FaultKind::FailedRequest | FaultKind::LastingErrors | FaultKind::LostAnswer)
    }

    /// Its name in reports.
    pub fn title(self) -> &'static str {
        match self {
            FaultKind::BrokenWatch => "broken watches",
            FaultKind::FailedRequest => "failed requests",
            FaultKind::LostAnswer => "lost answers",
            FaultKind::CrashAfterWrite => "crashes after writes",
            FaultKind::WatchError => "errors on watches",
            FaultKind::ExpiredWatch => "expired watches",
            FaultKind::LateEvents => "late events",
            FaultKind::LastingErrors => "lasting errors",
            FaultKind::LateAnswer => "late answers",
            FaultKind::MissedChange => "changes during a crash",
            FaultKind::Restart => "restarts",
            FaultKind::OldView => "outdated lists",
            FaultKind::LeaderLoss => "losses of the leader",
            FaultKind::SlowRequest => "slow requests",
            FaultKind::SilentWatch => "silent watches",
            FaultKind::DeadConnections => "dead connections",
            FaultKind::LastingWatchErrors => "lasting errors on watches",
            FaultKind::ApiOutage => "outages of the API",
            FaultKind::RestartWithoutApi => "restarts without the API",
            FaultKind::Drain => "drains",
            FaultKind::Pair => "pairs of faults",
        }
    }

    /// False if the kubelet's back-off or the wait for a Lease is a part of what is tried.
    pub fn allows_shortcuts(self) -> bool {
        !matches!(
            self,
            FaultKind::LeaderLoss | FaultKind::Restart | FaultKind::ApiOutage | FaultKind::RestartWithoutApi
        )
    }
}

/// Why a sound client may not send what a fault waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    /// A second try may hit.
    Sometimes(&'static str),
    /// Its library decides that, so a second try would miss too.
    Always(&'static str),
}

/// For how long the application's users may go without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Downtime {
    /// The fault leaves its pods alone.
    None,
    /// The fault kills its containers.
    Restart,
    /// The fault takes its leader or its pods away, and nothing on so small a cluster stands in for them.
    UntilReady,
}

/// A fault for the application.
#[derive(Clone, Debug)]
pub(crate) struct Trial {
    /// One word, which no other trial has.
    pub name: String,
    pub kind: FaultKind,
    /// The end of a finding's name, as in `watch-error`. Faults that have the same and do the same harm are one finding.
    pub cause: String,
    /// The fault, as it follows the word `after`.
    pub fault: String,
    /// The steps before the exercise.
    pub steps: Vec<Step>,
    /// About how long the fault and the recovery take.
    pub lasts: Duration,
    /// The time that an application with the usual timing gets to react.
    pub patience: Duration,
    pub downtime: Downtime,
    /// What must hold beside the assertions of all trials.
    pub assertions: Vec<Assertion>,
    /// The names of the trials with a part of its fault. They come first, and a harm that they do is theirs.
    pub parts: Vec<String>,
    pub may_miss: Option<Miss>,
    /// The rule by which another trial stands for it.
    pub pruned: Option<Pruning>,
    /// A wait at the end, after which the exercise is run again.
    pub aftermath: Option<Span>,
    /// Why it must not be tried.
    pub refusal: Option<&'static str>,
    /// The name of its exercise, unless that is the main one.
    pub variation: Option<String>,
    /// Its equivalence class, of which one trial is required. None if the trial is never required.
    pub class: Option<String>,
    /// How it differs from the others of its class, such as its status code. The required set rotates through these values.
    pub choices: Vec<String>,
    pub set: TrialSet,
    /// The confirmation first runs the exercise without the fault, and then expects the same content with it.
    pub needs_reference: bool,
    /// The race that the fault should reproduce. The original, and not a run without the fault, shows what is correct.
    pub race: Option<Race>,
    /// The trials whose faults a batch combines. They are required instead if one of its faults has no effect.
    pub members: Vec<Trial>,
}

impl Trial {
    /// A trial with a short fault that leaves the pods alone.
    pub fn new(kind: FaultKind, name: String, cause: String, fault: String, steps: Vec<Step>) -> Trial {
        Trial {
            class: Some(name.clone()),
            choices: Vec::new(),
            set: TrialSet::Extended,
            needs_reference: false,
            race: None,
            members: Vec::new(),
            name,
            kind,
            cause,
            fault,
            steps,
            lasts: Duration::from_secs(2),
            // Some controllers try again only a minute after an error, and client-go's back-off grows to a minute.
            patience: Duration::from_secs(70),
            downtime: Downtime::None,
            assertions: Vec::new(),
            parts: Vec::new(),
            may_miss: None,
            pruned: None,
            aftermath: None,
            refusal: None,
            variation: None,
        }
    }

    /// The fault, without the title of its variation.
    pub fn injected(&self) -> &str {
        self.fault.split_once(", when ").map_or(&self.fault, |(fault, _)| fault)
    }

    /// About how long it takes if it does no harm.
    pub fn estimate(&self, known: &Knowledge) -> Duration {
        self.lasts + known.reaction
    }

    /// True if it mostly waits, and so leaves the machine to other jobs.
    pub fn is_long(&self) -> bool {
        self.lasts > QUICK && !matches!(self.kind, FaultKind::OldView | FaultKind::LateEvents)
    }

    /// Its steps that are rules of the proxy.
    pub fn rules(&self) -> impl Iterator<Item = &RequestsStep> {
        self.steps.iter().filter_map(|step| match step {
            Step::Requests(rule) => Some(rule),
            _ => None,
        })
    }

    /// The number of the action with which its last rule begins, if it is bound to one.
    pub fn action(&self) -> Option<u32> {
        self.rules().filter_map(|rule| rule.matching.from_action).max()
    }

    /// The requests that its last rule hits, as in `create pods`, if they have one verb and one resource.
    pub fn request(&self) -> Option<String> {
        let rule = self.rules().last().filter(|_| self.members.is_empty())?;
        let mut matching = RequestMatch { name: None, ..rule.matching.clone() };
        if rule.watches.is_some() {
            matching.verb = Some(AnyOf::One("watch".to_owned()));
        }
        let is_single =
            [&matching.verb, &matching.resource].iter().all(|field| matches!(field, Some(AnyOf::One(_))));
        is_single.then(|| matching.title())
    }
}
