//! Drains a cordoned node as `kubectl drain` does, and follows the workloads meanwhile.
//!
//! Dry runs of the evictions come first, so that a hopeless drain evicts nothing. `subject` follows one workload, and
//! `blocks` says why an eviction is rejected.
//!
//! If the nodes share one host, the workloads begin one after the other, because dozens of starting pods would starve
//! the running ones. The pods of one workload are always evicted together.

mod blocks;
mod subject;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use futures::{StreamExt as _, stream};
use recoup_model::{
    cluster::{
        drain::{Block, DrainLog},
        observation::Failure,
        workloads::Workloads,
    },
    humanize,
    time::Offset,
};
use tokio::time::sleep;

use self::{
    blocks::{Blocked, View},
    subject::{Subject, Target},
};
use super::{
    client::api::Server,
    discovery::{listing::Listing, pod::Pod, pod_watch::PodWatch},
    objects::api::ObjectApi,
};
use crate::cluster::DrainRequest;

/// The number of concurrent evictions.
const PARALLEL: usize = 8;
/// On a shared host, the number of workloads whose replacements start at the same time.
const MOVING: usize = 2;
/// The time between two evictions of a pod, and between two diagnoses of a workload.
const RETRY: Duration = Duration::from_secs(2);
/// For how long recoup may be unable to follow the pods.
const BLIND_LIMIT: Duration = Duration::from_secs(30);
/// The time between two progress messages.
const REPORT: Duration = Duration::from_secs(15);

/// A drain in progress.
struct Drain<'a> {
    server: &'a Server,
    request: &'a DrainRequest<'a>,
    /// The cluster before the drain.
    first: &'a Listing,
    watch: PodWatch,
    workloads: Workloads,
    subjects: Vec<Subject<'a>>,
    /// The number of `subjects` whose evictions have begun.
    begun: usize,
    /// When a pod was last evicted, gone or replaced.
    progressed: Offset,
    reported: Offset,
}

/// See [`crate::Cluster::drain`].
pub async fn run(
    server: &Server,
    request: &DrainRequest<'_>,
    shares_host: bool,
) -> Result<DrainLog, Failure> {
    let watch: PodWatch = PodWatch::list(server).await?;
    let first: Arc<Listing> = Arc::clone(&watch.listing);
    let began: Offset = (request.now)();
    let subjects: Vec<Subject<'_>> = Subject::all(&first, request);
    let mut drain = Drain {
        server,
        request,
        first: &first,
        watch,
        workloads: first.workloads.clone(),
        begun: subjects.len(),
        subjects,
        progressed: began,
        reported: began,
    };
    if drain.is_feasible().await? {
        drain.evict_all(shares_host).await?;
    }
    let workloads = drain.subjects.into_iter().map(Subject::into_log).collect();
    Ok(DrainLog { began, ended: (request.now)(), workloads })
}

impl<'a> Drain<'a> {
    fn now(&self) -> Offset {
        (self.request.now)()
    }

    /// Tries the evictions as dry runs. Waits while they are blocked by something that may still end.
    async fn is_feasible(&mut self) -> Result<bool, Failure> {
        loop {
            self.evict(true).await?;
            let now: Offset = self.now();
            if self.give_up(true, |blocked| blocked.is_final(now)) {
                return Ok(false);
            }
            let pods = self.subjects.iter_mut().flat_map(|subject| subject.targets(true));
            if pods.filter_map(|pod| pod.blocked.as_ref()).all(Blocked::may_need_evictions) {
                return Ok(true);
            }
            self.follow_for(RETRY).await?;
        }
    }

    async fn evict_all(&mut self, is_staggered: bool) -> Result<(), Failure> {
        let pods: usize = self.subjects.iter().flat_map(Subject::pods).count();
        (self.request.progress)(format!(
            "evicting {} from {}",
            humanize::count(pods, "pod"),
            self.request.node
        ));
        self.progressed = self.now();
        self.begun = if is_staggered { 0 } else { self.subjects.len() };
        loop {
            // One more workload, unless too many are waiting for their replacements.
            let now: Offset = self.now();
            let moving: usize = self.subjects.iter().filter(|subject| subject.is_moving(now)).count();
            let next: Option<usize> = self.subjects[self.begun..]
                .iter_mut()
                .position(|subject| subject.targets(false).next().is_some());
            self.begun += next.filter(|_| moving < MOVING).map_or(0, |index| index + 1);
            self.evict(false).await?;
            self.follow_for(RETRY).await?;
            let now: Offset = self.now();
            for subject in &mut self.subjects {
                subject.diagnose(self.server, &self.workloads, now).await;
            }
            // Other pods finish moving first, so that their outages are complete.
            let is_overdue: bool = now.since(self.progressed) >= self.request.limit;
            if is_overdue || self.subjects.iter().all(|subject| subject.is_settled(now)) {
                self.give_up(false, |_| true);
                return Ok(());
            }
        }
    }

    /// Logs the blocks that match. Returns whether there is any.
    fn give_up(&mut self, dry_run: bool, matches: impl Fn(&Blocked) -> bool) -> bool {
        let mut has_match: bool = false;
        for pod in self.subjects.iter_mut().flat_map(|subject| subject.targets(dry_run)) {
            pod.log.block =
                pod.blocked.as_ref().filter(|blocked| matches(blocked)).map(|blocked| blocked.block.clone());
            has_match |= pod.log.block.is_some();
        }
        has_match
    }

    /// Sends an eviction for each pod that has not had a successful one.
    async fn evict(&mut self, dry_run: bool) -> Result<(), Failure> {
        let (api, clock) = (&ObjectApi::new(self.server), self.request.now);
        let pods = self.subjects[..self.begun].iter_mut().flat_map(|subject| subject.targets(dry_run));
        let due: Vec<&mut Target<'a>> = pods.filter(|pod| pod.is_due()).collect();
        let evictions: Vec<_> =
            due.iter().map(|pod| send(api, pod.object, dry_run || pod.stays, clock)).collect();
        let responses: Vec<(Offset, Result<(), Failure>)> =
            stream::iter(evictions).buffered(PARALLEL).collect().await;
        let mut view = View::new(self.server, self.first, &self.watch, &self.workloads, !dry_run);
        for (pod, (sent, response)) in due.into_iter().zip(responses) {
            match response {
                Ok(()) if dry_run || pod.stays => pod.blocked = None,
                Ok(()) => {
                    (pod.log.evicted, self.progressed) = (Some(sent), sent);
                    pod.blocked = Some(Blocked::new(Block::Terminating, sent, None));
                }
                Err(failure) => {
                    let found: Blocked = view.explain(pod.object, failure, sent).await?;
                    pod.blocked = Some(found.continuing(pod.blocked.take()));
                }
            }
        }
        Ok(())
    }

    /// Follows the pods for at least this long.
    async fn follow_for(&mut self, time: Duration) -> Result<(), Failure> {
        let start: Offset = self.now();
        loop {
            let before: Offset = self.now();
            match self.watch.update(self.server, &self.first.workloads).await {
                Ok(workloads) => self.workloads = workloads,
                Err(failure) if before.since(start) >= BLIND_LIMIT => return Err(failure),
                Err(_) => {
                    sleep(RETRY).await;
                    continue;
                }
            }
            let now: Offset = self.now();
            for subject in &mut self.subjects {
                if subject.observe(&self.watch, now) {
                    self.progressed = now;
                }
            }
            if now.since(self.reported) >= REPORT
                && !self.subjects.iter().all(|subject| subject.is_settled(now))
            {
                self.reported = now;
                let waiting =
                    self.subjects.iter().filter(|subject| !subject.is_settled(now)).map(Subject::name);
                (self.request.progress)(format!("the drain waits for {}", humanize::some(waiting)));
            }
            // A list takes the place of a watch that has expired, and returns at once.
            sleep((time / 20).saturating_sub(now.since(before))).await;
            if now.since(start) >= time {
                return Ok(());
            }
        }
    }
}

/// Returns the time of the request with its response.
async fn send(
    api: &ObjectApi,
    pod: &Pod,
    dry_run: bool,
    clock: &(dyn Fn() -> Offset + Sync),
) -> (Offset, Result<(), Failure>) {
    (clock(), api.evict_pod(pod.namespace(), &pod.metadata.name, Some(&pod.metadata.uid), dry_run).await)
}
