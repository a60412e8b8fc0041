//! A cluster for a test with assertions of its own.

use std::{
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
};

use recoup_clusters::cluster::kube;
use recoup_engine::RemoteControl;
use recoup_proxy::Proxy;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::{
    Defaults, Error, Experiment, Fault, Proxied, Reaper, environment,
    worker::{Ready, RunRequest, UndoneSteps, work},
};
use crate::output::tell;

/// A healthy cluster that one test uses exclusively. Its experiments form one run, with one record and one
/// report.
///
/// ```no_run
/// use recoup::{Cluster, Experiment};
///
/// recoup::reaper!(REAPER);
///
/// async fn the_api_comes_back() -> Result<(), recoup::Error> {
///     let mut cluster = Cluster::get("ha", REAPER).await?;
///     let client = cluster.client()?;
///     let fault = cluster.inject(
///         Experiment::new()
///             .step("staticPod: {pod: kube-apiserver, on: controlPlanes, for: 1m}")
///             .milestone("{name: back, when: {stable: api/write/lb/reused}, since: undo}"),
///     ).await?;
///     assert!(client.apiserver_version().await.is_err());
///     let outcome = fault.undo().await?;
///     assert!(outcome.milestone("back")?.as_secs() < 60);
///     cluster.close().await
/// }
/// ```
pub struct Cluster {
    ready: Ready,
    profile: String,
    experiments: u32,
    proxy: Proxy,
    // Dropped before the runtime that it runs on.
    proxied: Option<Proxied>,
    worker: Worker,
}

impl Cluster {
    /// Connects to the cluster of `profile`, and creates the cluster if it does not exist. The profile is
    /// `ha`, `single` or the path of a kind configuration. Environment variables can select another cluster,
    /// as for [`test_suites`](crate::test_suites).
    ///
    /// # Errors
    /// If there is no usable cluster.
    ///
    /// # Caveats
    /// This function waits until no other test of the crate holds a cluster. A test that requests two
    /// clusters at once deadlocks.
    pub async fn get(profile: &str, reaper: Reaper) -> Result<Cluster, Error> {
        let options = environment::options(&Defaults::of_users(), move |run| reaper.command(run));
        let mut options = options.map_err(|error| Error::of_run(&error))?;
        options.settings.tries = 1;
        // The kind configuration comes from the test's own code, so it is trusted.
        options.consent.host_access = true;
        let cancel = options.settings.cancel.clone();
        let ((tell_ready, ready), (jobs, queue)) = (oneshot::channel(), mpsc::channel());
        let (tell_ended, ended) = oneshot::channel::<()>();
        let undone = UndoneSteps::default();
        let requested = profile.to_owned();
        let noted = Arc::clone(&undone);
        let thread = thread::Builder::new().name("recoup".into()).spawn(move || {
            let _running = tell_ended;
            work(&options, &requested, noted, tell_ready, &queue)
        });
        let thread = Some(thread.map_err(|error| Error::of_run(&error.into()))?);
        let worker = Worker { jobs: Some(jobs), abort: cancel.child_token(), undone, ended, thread };
        // If this future is dropped, stop the worker from waiting for the cluster.
        let unexpected = cancel.drop_guard();
        let ready = ready.await;
        unexpected.disarm();
        let ready = ready.map_err(|_| Error::ended())??;
        Ok(Cluster {
            ready,
            profile: profile.to_owned(),
            experiments: 0,
            proxy: Proxy::default(),
            proxied: None,
            worker,
        })
    }

    /// The name of the kind cluster, or of the kubeconfig's context.
    pub fn name(&self) -> &str {
        &self.ready.name
    }

    fn config(&self) -> Result<kube::Config, Error> {
        self.ready.config.as_ref().cloned().map_err(|error| Error::Run(error.to_string()))
    }

    /// A client of the cluster's API. Call this within the runtime that will use it.
    ///
    /// # Errors
    /// If the cluster is simulated, or its kubeconfig is unusable.
    pub fn client(&self) -> Result<kube::Client, Error> {
        let config = self.config()?;
        kube::Client::try_from(config).map_err(|error| Error::of_run(&error.into()))
    }

    /// The API proxy that `requests: {of: local}` steps act on. The first call starts the proxy.
    ///
    /// ```no_run
    /// # async fn test(cluster: &mut recoup::Cluster) -> Result<(), recoup::Error> {
    /// let client = cluster.proxied()?.client()?;
    /// let fault = cluster.inject("requests: {of: local, answer: 403}").await?;
    /// assert!(client.apiserver_version().await.is_err());
    /// fault.wait().await?.passed()?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// If the cluster is simulated, or the proxy cannot listen on this host.
    pub fn proxied(&mut self) -> Result<&Proxied, Error> {
        let proxied = match self.proxied.take() {
            Some(proxied) => proxied,
            None => {
                let config = self.config()?;
                Proxied::start(&self.proxy, &self.ready.runtime, config)
                    .map_err(|error| Error::of_run(&error))?
            }
        };
        Ok(self.proxied.insert(proxied))
    }

    /// Prepares an experiment, measures its baseline and starts its steps. Returns when the last step has
    /// started and recoup has evidence that the faults took effect.
    ///
    /// A `requests` step counts as started when its rule is installed in the proxy. The experiment is never
    /// retried.
    ///
    /// # Errors
    /// [`Error::Invalid`], [`Error::Skipped`], [`Error::NotInjected`] or [`Error::Run`].
    pub async fn inject(&mut self, experiment: impl Into<Experiment>) -> Result<Fault<'_>, Error> {
        // libtest names a thread after its test.
        let hypothesis = match thread::current().name() {
            Some(test) if test != "main" && !test.starts_with("tokio") => format!("The test {test} passes."),
            _ => "The test passes.".to_owned(),
        };
        let id = format!("test/experiment-{}", self.experiments + 1);
        let plan = experiment.into().plan(&id, &hypothesis, &self.profile)?;
        self.experiments += 1;
        let Worker { jobs, abort, undone, .. } = &self.worker;
        let remote = RemoteControl {
            abort: abort.child_token(),
            proxy: Some(self.proxy.clone()),
            ..RemoteControl::default()
        };
        Fault::inject(plan, jobs.as_ref().ok_or_else(Error::ended)?, remote, undone).await
    }

    /// Finishes the run: writes the reports, and releases the cluster for the next test. Dropping the cluster
    /// does the same, but blocks the thread, and panics instead of returning an error.
    ///
    /// # Errors
    /// If reports cannot be written, faults are left, or a cluster cannot be deleted.
    pub async fn close(mut self) -> Result<(), Error> {
        self.worker.dismiss();
        // The sender is only ever dropped.
        (&mut self.worker.ended).await.ok();
        self.worker.join()
    }
}

/// The test's handle to the thread that runs [`work`].
struct Worker {
    jobs: Option<mpsc::Sender<RunRequest>>,
    /// Aborts every experiment.
    abort: CancellationToken,
    undone: UndoneSteps,
    ended: oneshot::Receiver<()>,
    thread: Option<JoinHandle<anyhow::Result<()>>>,
}

impl Worker {
    fn dismiss(&mut self) {
        self.abort.cancel();
        self.jobs = None;
    }

    fn join(&mut self) -> Result<(), Error> {
        let Some(thread) = self.thread.take() else { return Ok(()) };
        thread.join().map_err(|_| Error::ended())?.map_err(|error| Error::of_run(&error))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.dismiss();
        match self.join() {
            Ok(()) => {}
            Err(error) if thread::panicking() => tell(&format!("error: {error}")),
            // A test that leaves faults behind must not pass.
            Err(error) => panic!("{error}"),
        }
    }
}
