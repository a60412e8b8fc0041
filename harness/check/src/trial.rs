//! A trial tests the application under one fault.

use std::time::Duration;

use recoup_model::{
    cluster::request::{AnyOf, RequestMatch},
    faults::{RequestsStep, Step},
    result::TrialSet,
    suite::Assertion,
    time::Span,
};

use crate::{AppModel, learn::Race, pruning::Pruning};

/// The longest duration of a quick trial.
const QUICK: Duration = Duration::from_secs(20);

/// The fault types. Those that are quickest and most likely to find a bug come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultType {
    BrokenWatch,
    FailedRequest,
    LostResponse,
    CrashAfterWrite,
    WatchError,
    ExpiredWatch,
    LateEvents,
    LateResponse,
    SustainedErrors,
    MissedChange,
    Restart,
    StaleCache,
    LeaderLoss,
    SlowRequest,
    SilentWatch,
    DeadConnections,
    SustainedWatchErrors,
    ApiOutage,
    RestartWithoutApi,
    Drain,
    Pair,
}

impl FaultType {
    pub const ALL: [FaultType; 21] = [
        FaultType::BrokenWatch,
        FaultType::FailedRequest,
        FaultType::LostResponse,
        FaultType::CrashAfterWrite,
        FaultType::WatchError,
        FaultType::ExpiredWatch,
        FaultType::LateEvents,
        FaultType::LateResponse,
        FaultType::SustainedErrors,
        FaultType::MissedChange,
        FaultType::Restart,
        FaultType::StaleCache,
        FaultType::LeaderLoss,
        FaultType::SlowRequest,
        FaultType::SilentWatch,
        FaultType::DeadConnections,
        FaultType::SustainedWatchErrors,
        FaultType::ApiOutage,
        FaultType::RestartWithoutApi,
        FaultType::Drain,
        FaultType::Pair,
    ];

    /// Whether the fault leaves the client's informers with a long backoff. client-go resets it after two
    /// minutes: see `NewReflectorWithOptions` in
    /// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/cache/reflector.go>.
    pub fn leaves_backoff(self) -> bool {
        matches!(self, FaultType::SustainedWatchErrors | FaultType::ApiOutage)
    }

    /// Whether the client gets an error in response to a request other than a watch.
    pub fn fails_request(self) -> bool {
        matches!(self, FaultType::FailedRequest | FaultType::SustainedErrors | FaultType::LostResponse)
    }

    /// The `group` in `results.json`. It must not change: trial ids and shard assignments are derived from it
    /// too.
    pub fn title(self) -> &'static str {
        match self {
            FaultType::BrokenWatch => "broken watches",
            FaultType::FailedRequest => "failed requests",
            FaultType::LostResponse => "lost answers",
            FaultType::CrashAfterWrite => "crashes after writes",
            FaultType::WatchError => "errors on watches",
            FaultType::ExpiredWatch => "expired watches",
            FaultType::LateEvents => "late events",
            FaultType::SustainedErrors => "lasting errors",
            FaultType::LateResponse => "late answers",
            FaultType::MissedChange => "changes during a crash",
            FaultType::Restart => "restarts",
            FaultType::StaleCache => "outdated lists",
            FaultType::LeaderLoss => "losses of the leader",
            FaultType::SlowRequest => "slow requests",
            FaultType::SilentWatch => "silent watches",
            FaultType::DeadConnections => "dead connections",
            FaultType::SustainedWatchErrors => "lasting errors on watches",
            FaultType::ApiOutage => "outages of the API",
            FaultType::RestartWithoutApi => "restarts without the API",
            FaultType::Drain => "drains",
            FaultType::Pair => "pairs of faults",
        }
    }

    /// Whether a first pass may skip the kubelet's restart backoff and the wait for a Lease. False if the
    /// fault tests those waits.
    pub fn allows_shortcuts(self) -> bool {
        !matches!(
            self,
            FaultType::LeaderLoss | FaultType::Restart | FaultType::ApiOutage | FaultType::RestartWithoutApi
        )
    }
}

/// Why a correct client may never send the request that a fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    /// The fault may match in a second attempt.
    Sometimes(&'static str),
    /// The client library never sends the request, so a second attempt would not match either.
    Always(&'static str),
}

/// The downtime that a fault is allowed to cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Downtime {
    /// The fault does not touch the application's pods.
    None,
    /// The fault kills the application's containers.
    Restart,
    /// The fault removes the leader or the pods, and the small test cluster has no replacement ready.
    UntilReady,
}

/// A test of the application under one fault.
#[derive(Clone, Debug)]
pub(crate) struct Trial {
    /// A unique slug.
    pub name: String,
    pub kind: FaultType,
    /// The suffix of a finding's name, for example `watch-error`. Trials with the same cause and symptom form
    /// one finding.
    pub cause: String,
    /// A description of the fault, as a noun phrase that can follow "after".
    pub fault: String,
    /// The steps before the exercise.
    pub steps: Vec<Step>,
    /// The estimated duration of the fault and the recovery.
    pub lasts: Duration,
    /// The recovery timeout for an application with typical timing.
    pub recovery_timeout: Duration,
    pub downtime: Downtime,
    /// Assertions in addition to those that every trial has.
    pub assertions: Vec<Assertion>,
    /// The names of the trials that inject a part of this fault. They run first, and a symptom that they
    /// cause is attributed to them.
    pub parts: Vec<String>,
    pub may_miss: Option<Miss>,
    /// Why the trial is redundant, if it is.
    pub pruned: Option<Pruning>,
    /// A wait at the end, after which the exercise is run again.
    pub aftermath: Option<Span>,
    /// Why the trial must be skipped, if it must.
    pub skip_reason: Option<&'static str>,
    /// The name of the trial's variation, or `None` for the main exercise.
    pub variation: Option<String>,
    /// For a trial of a variation, the fault without the variation's title.
    pub bare_fault: Option<String>,
    /// The equivalence class, of which one trial is required. `None` if the trial is never required.
    pub class: Option<String>,
    /// What distinguishes the trial within its class, such as a status code. The required set rotates through
    /// these values.
    pub choices: Vec<String>,
    pub set: TrialSet,
    /// Whether the confirmation run first runs the exercise without the fault, to obtain the expected
    /// content.
    pub needs_reference: bool,
    /// The race that the fault should reproduce. The original, and not a run without the fault, shows what is correct.
    pub race: Option<Race>,
    /// The trials whose faults a batch combines. They are required instead if one of its faults has no effect.
    pub members: Vec<Trial>,
}

impl Trial {
    /// Creates a trial with the defaults for a short fault that does not touch the pods.
    pub fn new(kind: FaultType, name: String, cause: String, fault: String, steps: Vec<Step>) -> Trial {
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
            // Some controllers retry only a minute after an error, and an informer's backoff grows to a
            // minute.
            recovery_timeout: Duration::from_secs(70),
            downtime: Downtime::None,
            assertions: Vec::new(),
            parts: Vec::new(),
            may_miss: None,
            pruned: None,
            aftermath: None,
            skip_reason: None,
            variation: None,
            bare_fault: None,
        }
    }

    /// The fault, without the title of its variation.
    pub fn injected(&self) -> &str {
        self.bare_fault.as_ref().unwrap_or(&self.fault)
    }

    /// The estimated duration of the trial if it passes.
    pub fn estimate(&self, known: &AppModel) -> Duration {
        self.lasts + known.reaction
    }

    /// Whether the trial mostly waits, and so leaves the CPU to other jobs.
    pub fn is_long(&self) -> bool {
        self.lasts > QUICK && !matches!(self.kind, FaultType::StaleCache | FaultType::LateEvents)
    }

    /// The steps that are proxy rules.
    pub fn rules(&self) -> impl Iterator<Item = &RequestsStep> {
        self.steps.iter().filter_map(|step| match step {
            Step::Requests(rule) => Some(rule),
            _ => None,
        })
    }

    /// The number of the last action that activates one of the trial's rules, counted from 1.
    pub fn action(&self) -> Option<u32> {
        self.rules().filter_map(|rule| rule.matching.from_action).max()
    }

    /// The requests that the last rule matches, for example `create pods`, if it has one verb and one
    /// resource.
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
