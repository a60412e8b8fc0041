//! Trials with outages of the API, the loss of the leader, and drains.

use serde_json::{Value, json};

use super::{Subject, seconds, wait};
use crate::{
    Knowledge,
    trial::{Allowance, Group, Trial},
};

/// Shorter than the time for which most leaders go on without the API.
const SHORT: u64 = 8;
/// Longer than the minute after which many clients give up.
const LONG: u64 = 65;
/// Well above the time that a restart may take.
const AROUND_RESTART: u64 = 40;
/// The API server's restart has a back-off, then a client's requests have one of up to a minute, and the
/// controller-manager must win its Lease again.
const PATIENCE: u64 = 150;
/// Another replica takes a Lease within this time, with the usual duration of 15 s.
const TAKEOVER: u64 = 25;

fn api_down(length: u64) -> Value {
    json!({ "staticPod": { "pod": "kube-apiserver", "on": "controlPlanes", "for": seconds(length) } })
}

pub(super) fn outages(known: &Knowledge) -> Vec<Trial> {
    let outage = |name: &str, length: u64, rank: u32| Trial {
        name: name.to_owned(),
        group: Group { cause: "api-outage".to_owned(), title: "outages of the API" },
        fault: format!("{length} s without API servers"),
        rank,
        steps: [api_down(length)]
            .into_iter()
            .chain((!known.exercise.is_empty()).then(|| wait(length)))
            .collect(),
        lasts: length + 30,
        patience: PATIENCE,
        ends_watches: true,
        ..Trial::default()
    };
    let short = outage("short-api-outage", SHORT, 35);
    let rank = if known.served().next().is_some() { 5 } else { 30 };
    vec![Trial { smaller: vec![short.clone()], ..outage("long-api-outage", LONG, rank) }, short]
}

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let Subject { known, workload, seen, .. } = subject;
    let kill = json!({ "killPods": { "of": workload.pods, "share": "100%", "signal": "KILL" } });
    let restart = Trial {
        steps: vec![kill.clone()],
        lasts: 15,
        patience: PATIENCE,
        allowance: Allowance::Restart,
        is_plain: true,
        ..subject.trial("restart", "restart", "restarts", "a restart of its containers", 0)
    };
    let uses_api = !seen.watches.is_empty() || !seen.periodic.is_empty();
    let rank = if uses_api && known.served().next().is_some() { 8 } else { 38 };
    let fault = format!("a restart of its containers during {AROUND_RESTART} s without API servers");
    let then = (!known.exercise.is_empty()).then(|| wait(AROUND_RESTART));
    let mut all = vec![Trial {
        steps: [api_down(AROUND_RESTART), wait(2), kill].into_iter().chain(then).collect(),
        lasts: AROUND_RESTART + 45,
        patience: PATIENCE,
        allowance: Allowance::Restart,
        smaller: vec![restart],
        ..subject.trial(
            "restart-without-api",
            "restart-without-api",
            "restarts without the API",
            &fault,
            rank,
        )
    }];
    let gone = |trial: Trial, step: Value| Trial {
        steps: vec![step],
        lasts: TAKEOVER,
        patience: 90,
        allowance: Allowance::UntilWhole,
        ..trial
    };
    let title = "losses of the leader";
    match &seen.lease {
        Some(lease) => {
            let trial =
                subject.trial("leader-killed", "leader-loss", title, "the loss of the leader's pod", 31);
            let trial = Trial { hits_leader: true, ..trial };
            all.push(gone(trial, json!({ "killPods": { "of": { "holderOf": lease } } })));
        }
        // It may have a leader that no Lease shows.
        None if workload.replicas > Some(1) => {
            let trial = subject.trial("replica-killed", "replica-loss", title, "a crash of one replica", 31);
            all.push(gone(
                trial,
                json!({ "killPods": { "of": workload.pods, "count": 1, "signal": "KILL" } }),
            ));
        }
        None => {}
    }
    if let Some(lease) = &seen.lease {
        let has_successor = workload.replicas != Some(1) && !seen.followers_write;
        let (of, length) = (json!({ "holderOf": lease }), TAKEOVER + 15);
        let rule =
            json!({ "of": of, "match": { "resource": "leases" }, "answer": 500, "for": seconds(length) });
        let fault = format!("{length} s in which the leader cannot renew its Lease");
        all.push(Trial {
            steps: vec![json!({ "requests": rule }), wait(if has_successor { TAKEOVER } else { length })],
            lasts: length + 10,
            patience: 90,
            allowance: Allowance::UntilWhole,
            needs_exercise: true,
            hits_leader: true,
            takes_lease: has_successor.then(|| lease.clone()),
            ..subject.trial(
                "leader-cut-off",
                "leader-cut-off",
                title,
                &fault,
                if has_successor { 12 } else { 34 },
            )
        });
    }
    if workload.replicas.is_some() && !workload.keeps_state_in_pods() {
        let on = json!({ "nodeOf": workload.pods });
        let drain =
            json!({ "on": on, "of": workload.pods, "for": "10s", "mayBlock": true, "emptyDir": "evict" });
        all.push(gone(
            subject.trial("drain", "drain", "drains", "a drain of its node", 36),
            json!({ "drain": drain }),
        ));
    }
    all
}
