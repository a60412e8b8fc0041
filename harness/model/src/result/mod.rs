//! The data types of `results.json`. The judge computes them.

mod application;
pub mod availability;
mod check;
mod conditions;
pub mod coverage;
mod debrief;
mod diagnostics;
pub mod drain;
mod experiment;
mod exploration;
mod host;
mod load;
mod metric;
mod reason;
mod repetition;
mod requests;
mod retry;
mod run;
mod search;
mod services;
mod state;
mod stored_reasons;
mod stream;
mod untested;
mod verdict;

pub use application::{APPLICATION_POD, AppVerdicts, ApplicationResult, PodResult};
pub use check::{CheckResult, Finding, NextStep, Severity, WritePair};
pub use conditions::{AssertionResult, Change, MilestoneResult, SIDE_EFFECT, SideEffect};
pub use debrief::{Debrief, Remark, RemarkKind};
pub use diagnostics::{Diagnostics, Excerpt, FailingComponent};
pub use experiment::{ExperimentResult, FaultWindow, StateRow, StateSpan, SuggestedFix};
pub use exploration::{ControlRun, ExplorationFinding, ExplorationResult};
pub use host::HostCpuUsage;
pub use load::{Capacity, LoadResult, LoadSecond, LoadStage, StageState, VerbTimes};
pub use metric::{MetricMove, Statistic};
pub(crate) use reason::KEYS;
pub use reason::{Party, Reason, ReasonCode, ReasonKind, Topic};
pub use repetition::{Distribution, Drift, Length, Method, OtherInstance, Percentile, Repetition, Verdicts};
pub use requests::{RequestOutcome, RequestRow, RequestSpan};
pub use run::{Overhead, RunResult};
pub use search::{CheckTrial, TrialOutcome, TrialSet};
pub use services::{ProxyUse, ServiceGrowth, ServiceStage};
pub use state::{
    CaseCounts, ExcusedCases, HistoryGap, IssueRef, StateResult, Transition, VIOLATING_OBJECT,
    VIOLATING_STATE, Violation,
};
pub use stream::{Outage, StreamResult, WindowResult, WindowSpan};
pub use untested::{Selection, Untested, UntestedKind};
pub use verdict::{Cause, Measure, Verdict};
