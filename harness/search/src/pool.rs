//! Runs the jobs of a search concurrently, on one thread.

use futures::future::join_all;

/// What a job does next.
#[derive(Debug)]
pub enum Next<T> {
    /// It runs this task.
    Run(T),
    /// It asks again later, because the current task of another job may lead to more work.
    Wait,
    /// It finishes.
    End,
}

/// Takes tasks from the shared state of a search, and runs them on its own cluster.
pub trait Job {
    /// For example, a trial or a confirmation run.
    type Task;
    /// An error that stops the job.
    type Error;

    /// Takes the next task.
    fn next_task(&mut self) -> Next<Self::Task>;

    /// Runs a task, and records its result in the shared state.
    fn perform(&mut self, task: Self::Task) -> impl Future<Output = Result<(), Self::Error>>;

    /// Sleeps briefly, so that the other jobs can make progress.
    fn pause(&self) -> impl Future<Output = ()>;

    /// Handles the error that stops this job, while the other jobs still run.
    fn on_error(&self, error: &Self::Error);
}

/// Runs the tasks of one job until none are left.
///
/// # Errors
/// The first error of a task.
pub async fn run_job<J: Job>(job: &mut J) -> Result<(), J::Error> {
    loop {
        match job.next_task() {
            Next::Run(task) => job.perform(task).await.inspect_err(|error| job.on_error(error))?,
            Next::Wait => job.pause().await,
            Next::End => return Ok(()),
        }
    }
}

/// Runs each job as soon as its future resolves, and returns the finished jobs in order. `None` stands for a job that
/// could not start.
///
/// # Errors
/// The error of the first job that has one. An error cancels no other job, because each has to undo its faults.
pub async fn run_jobs<J: Job>(
    jobs: impl IntoIterator<Item = impl Future<Output = Option<J>>>,
) -> Result<Vec<J>, J::Error> {
    let running = jobs.into_iter().map(|starting| async move {
        let mut job = starting.await?;
        Some(run_job(&mut job).await.map(|()| job))
    });
    join_all(running).await.into_iter().flatten().collect()
}
