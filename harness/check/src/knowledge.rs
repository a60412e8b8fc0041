//! What a check knows about an application: first from its files, and then from runs without faults.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::digest::Collection,
    faults::ExerciseAction,
    figure::count,
    streams::{StreamSpec, Streams},
    suite::{ApplicationFile, Assertion},
};

use crate::{
    advice::advice,
    behaviour::Behaviour,
    manifests::{Manifest, Workload, default_exercise},
    services::{Candidates, candidates},
};

/// An application, as far as a check knows it.
#[derive(Clone, Debug)]
pub struct Knowledge {
    pub(crate) file: ApplicationFile,
    pub(crate) profile: &'static str,
    pub(crate) workloads: Vec<(Workload, Behaviour)>,
    /// The streams that are yet to be tried; none if the file has its own.
    pub(crate) candidates: Vec<Candidates>,
    pub(crate) streams: Streams,
    pub(crate) exercise: Vec<ExerciseAction>,
    /// What the application changes during the exercise.
    pub(crate) written: BTreeSet<Collection>,
    /// The cluster lets recoup see the application's requests.
    pub(crate) sees_requests: bool,
    pub(crate) advice: Vec<String>,
}

impl Knowledge {
    /// What follows from an application whose manifests have been read.
    ///
    /// # Errors
    /// A sentence, if it has no pods.
    pub fn of(file: ApplicationFile) -> Result<Knowledge, String> {
        let (spec, manifests) = (&file.spec, Manifest::all(&file.spec.setup));
        let mut workloads = Workload::all(&manifests);
        let (advice, candidates) = (advice(&manifests, &workloads), candidates(&manifests, &workloads));
        let profile = if workloads.iter().any(Workload::needs_two_workers) { "ha" } else { "single" };
        if !spec.pods.is_empty() {
            workloads =
                (1..).zip(&spec.pods).map(|(number, pods)| Workload::selected(number, pods)).collect();
        }
        if workloads.is_empty() {
            return Err(format!(
                "the manifests of {} have no Deployment, StatefulSet or DaemonSet",
                file.metadata.name
            ));
        }
        Ok(Knowledge {
            profile,
            workloads: workloads.into_iter().map(|one| (one, Behaviour::default())).collect(),
            candidates: if spec.streams.is_empty() { candidates } else { Vec::new() },
            streams: spec.streams.clone(),
            exercise: spec.exercise.clone().unwrap_or_else(|| default_exercise(&manifests)),
            written: BTreeSet::new(),
            sees_requests: true,
            advice,
            file,
        })
    }

    /// The smallest built-in profile that it fits on.
    pub fn profile(&self) -> &'static str {
        self.profile
    }

    /// The streams whose failure is an outage for its users, whatever the state of the API.
    pub(crate) fn served(&self) -> impl Iterator<Item = &String> {
        let is_request = |one: &StreamSpec| {
            one.http.is_some()
                || one.tcp.is_some()
                || one.grpc.is_some()
                || one.exec.is_some()
                || one.dns.is_some()
        };
        self.streams.iter().filter(move |(_, stream)| is_request(stream)).map(|(name, _)| name)
    }

    /// The file's own assertions on a stream.
    pub(crate) fn assertions_on(&self, stream: &str) -> impl Iterator<Item = &Assertion> {
        let names =
            move |one: &&Assertion| one.patterns().iter().any(|of| of.0.split('/').next() == Some(stream));
        self.file.spec.assertions.iter().filter(names)
    }

    /// What is measured and what was seen, in sentences.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (workload, seen) in self.workloads.iter().filter(|_| self.sees_requests) {
            let exercised: BTreeSet<_> = seen.exercised.iter().map(|(kind, _)| kind).collect();
            let others = exercised.len() + seen.periodic.len();
            let sends =
                (others > 0).then(|| format!(" and sends {} of other requests", count(others, "kind")));
            let lease = seen.lease.as_ref().map(|lease| format!(", and holds the Lease {lease}"));
            all.push(match seen.watches.len() + others {
                0 => format!("{} sends no requests to the API", workload.name),
                _ => format!(
                    "{} watches {}{}{}",
                    workload.name,
                    count(seen.watches.len(), "resource"),
                    sends.unwrap_or_default(),
                    lease.unwrap_or_default()
                ),
            });
        }
        if !self.sees_requests {
            all.push("its requests cannot be seen on this cluster, so no fault of them is tried".to_owned());
        }
        let served: Vec<&str> = self.served().map(String::as_str).collect();
        all.push(match served.is_empty() {
            true => "no stream shows outages for its users".to_owned(),
            false => format!("outages are measured by {}", served.join(", ")),
        });
        let reacts =
            |action: &ExerciseAction| action.expect.as_ref().is_some_and(|one| !one.fields.is_empty());
        all.push(match self.exercise.first().and_then(ExerciseAction::object) {
            None => "there is no exercise, so its objects are not compared".to_owned(),
            Some(object) if self.exercise.iter().any(reacts) => {
                format!("its reaction is tested with {object}")
            }
            Some(object) => format!("it changes no object in reaction to {object}"),
        });
        all
    }
}
