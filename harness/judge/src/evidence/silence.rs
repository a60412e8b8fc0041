//! Evidence that a component stopped answering: the API server or member at its own address, or the health port of the
//! kubelet or kube-proxy.
//!
//! A probe is certain to see an outage only if that is longer than its period, or longer than period and timeout together if
//! requests hang. So this evidence is required of faults that last longer, and of a killed API server, which needs seconds to
//! answer again. Other killed components may be back before the next attempt: their failures are reported if they were seen,
//! and the evidence on the node is sufficient.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::{
        observation::{Endpoint, Observation},
        ports::{API_PORT, ETCD_CLIENT_PORT},
    },
    faults::Effect,
    time::{Offset, Span},
};

use super::hit::{Evidence, Hit, hits};
use crate::analysis::timeline::{Series, Timeline};

/// Allows for attempts that a busy machine sends late.
const SLACK: Duration = Duration::from_millis(500);

/// An API server needs more than this from its start to its first answer: it first connects to etcd and fills its caches.
/// Measured from SIGKILL to ready: 5.7 s.
const API_SERVER_START: Duration = Duration::from_secs(2);

struct Silenced {
    process: Process,
    /// Requests hang instead of being refused.
    hangs: bool,
    /// The minimum time for which it is silent; none if it may be back before the next attempt.
    lasts: Option<Duration>,
}

fn silenced(hit: &Hit<'_>) -> Vec<Silenced> {
    let hold = hit.hold();
    let of = |process, hangs, lasts| Silenced { process, hangs, lasts };
    let each = |effect: &Effect| match effect {
        Effect::Hangs { process } => vec![of(*process, true, hold)],
        Effect::Ends { process, .. } => {
            let api = *process == Process::KubeApiserver;
            vec![of(*process, false, api.then_some(API_SERVER_START))]
        }
        // A graceful termination may take the whole time.
        Effect::StaysDown { process, graceful, .. } => vec![of(*process, false, hold.filter(|_| !graceful))],
        // Health ports are probed from the node itself, which is down as well.
        Effect::NodeHangs | Effect::NodeStops => {
            vec![of(Process::KubeApiserver, true, hold), of(Process::Etcd, true, hold)]
        }
        // The probes run outside of the cluster: only a filter for all peers stops them.
        Effect::Unreachable { peers: None, ports } => {
            let both = [(Process::KubeApiserver, API_PORT), (Process::Etcd, ETCD_CLIENT_PORT)];
            let cut = both.into_iter().filter(|(_, port)| ports.is_empty() || ports.contains(port));
            cut.map(|(process, _)| of(process, true, hold)).collect()
        }
        Effect::Disconnected { .. }
        | Effect::ContainerEnds
        | Effect::PodUnready
        | Effect::PodsEnd
        | Effect::Unreachable { .. }
        | Effect::Partitioned
        | Effect::Impaired { .. }
        | Effect::Short { .. }
        | Effect::Untrusted
        | Effect::EtcdFull
        | Effect::RequestLoad
        | Effect::Operation
        | Effect::Objects
        | Effect::Cordoned
        | Effect::Drained
        | Effect::PodsHang
        | Effect::MemoryCapped
        | Effect::Requests { .. }
        | Effect::Maintained { .. }
        | Effect::Declared(_) => Vec::new(),
    };
    hit.step.fault().effects().iter().flat_map(each).collect()
}

/// True if the observation asks that component on that node directly.
fn asks(observation: &Observation, process: Process, node: &str) -> bool {
    match observation {
        Observation::ApiRead { via: Endpoint::Node(via), .. }
        | Observation::ApiWrite { via: Endpoint::Node(via), .. } => {
            process == Process::KubeApiserver && via == node
        }
        Observation::EtcdStatus { member } => process == Process::Etcd && member == node,
        Observation::Health { node: on, component } => process == component.process() && on == node,
        _ => false,
    }
}

pub(crate) fn silence(timeline: &Timeline) -> Vec<Evidence> {
    let first = timeline.faults().next().map(|(n, ..)| n);
    let mut all = Vec::new();
    for hit in hits(timeline) {
        for silenced in silenced(&hit) {
            let streams = timeline.series.iter();
            let streams = streams.filter(|s| asks(&s.stream.observation, silenced.process, hit.node));
            let found = check(&streams.collect::<Vec<_>>(), &silenced, &hit, first == Some(hit.number));
            all.extend(found.map(|(held, seen)| {
                let check = format!("{} of {} stopped answering", silenced.process, hit.node);
                Evidence { step: hit.number, check, held, seen }
            }));
        }
    }
    all
}

/// Whether the component was silent, with details; none if no failure was seen and the probes could have missed it.
fn check(streams: &[&Series], silenced: &Silenced, hit: &Hit<'_>, first: bool) -> Option<(bool, String)> {
    let certain = |series: &&&Series| {
        let rate = &series.stream.rate;
        let least = rate.period.0 + if silenced.hangs { rate.patience() } else { Duration::ZERO } + SLACK;
        silenced.lasts.is_some_and(|lasts| lasts > least)
    };
    let answered_before = |series: &&&Series| {
        let before = series.attempts.iter().rev().filter(|a| a.done <= hit.began);
        before.filter(|a| a.good() || a.bad()).take(1).any(|attempt| attempt.good())
    };
    let until = hit.until.unwrap_or(Offset(u64::MAX));
    // A frozen process cannot answer: an answer shows that another process was frozen, or that the address is wrong.
    let frozen = silenced.hangs && hit.until.is_some();
    let answers = streams.iter().flat_map(|series| &series.attempts).filter(|attempt| {
        frozen && attempt.answer().is_some() && attempt.sent >= hit.since.plus(SLACK) && attempt.done <= until
    });
    let answers = answers.count();
    if answers > 0 {
        return Some((false, format!("{answers} requests were answered while it lasted")));
    }
    let failed = streams.iter().filter(answered_before).filter_map(|series| {
        let bad = series.attempts.iter().filter(|a| a.bad() && a.done >= hit.began && a.sent <= until);
        Some((bad.map(|attempt| attempt.done).min()?, series.stream.name.as_str()))
    });
    if let Some((at, name)) = failed.min() {
        return Some((true, format!("{name} failed {} after the injection", Span(at.since(hit.began)))));
    }
    if !streams.iter().any(|series| certain(&series)) {
        return None;
    }
    if streams.iter().filter(certain).any(|series| answered_before(&series)) {
        return Some((false, "no request failed after the injection".into()));
    }
    // An earlier step may have silenced it already, so this is an error only for the first step.
    first.then(|| (false, "it was already unresponsive before the fault".into()))
}
