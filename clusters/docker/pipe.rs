//! A pipe between commands in two containers.

use std::time::Duration;

use bollard::{container::LogOutput, errors::Error};
use futures::TryStreamExt as _;
use tokio::{io::AsyncWriteExt as _, time::timeout};

use super::{Docker, engine::Output, failed, succeeded};
use crate::ClusterError;

/// Long enough for the images of a release, which have half a gigabyte.
const LIMIT: Duration = Duration::from_secs(300);

/// A container, and a command in it.
type Command<'a> = (&'a str, &'a [&'a str]);

impl Docker {
    /// Streams the stdout of one command into the stdin of another. Both must succeed.
    pub async fn pipe(&self, from: Command<'_>, to: Command<'_>) -> Result<(), ClusterError> {
        let what = format!("`{}` in {} piped into {}", from.1.join(" "), from.0, to.0);
        let late = |_| ClusterError::TimedOut {
            waited: LIMIT,
            what: what.clone(),
            last: "it still runs".to_owned(),
        };
        let [source, sink] =
            timeout(LIMIT, self.stream(from, to)).await.map_err(late)?.map_err(failed(&what))?;
        // If the second one ends early, the first one only sees a broken pipe.
        succeeded(to.0, to.1, sink).and(succeeded(from.0, from.1, source)).map(drop)
    }

    async fn stream(&self, from: Command<'_>, to: Command<'_>) -> Result<[Output; 2], Error> {
        let (mut source, mut sink) =
            (self.attach(from.0, from.1, false).await?, self.attach(to.0, to.1, true).await?);
        let (mut said, mut answered) = (Vec::new(), Vec::new());
        let feed = async {
            while let Some(part) = source.output.try_next().await? {
                match part {
                    LogOutput::StdErr { message } => said.extend_from_slice(&message),
                    // The exit status says why it has stopped reading.
                    part => drop(sink.input.write_all(part.as_ref()).await),
                }
            }
            sink.input.shutdown().await.ok();
            Ok::<(), Error>(())
        };
        let read = async {
            while let Some(part) = sink.output.try_next().await? {
                answered.extend_from_slice(part.as_ref());
            }
            Ok(())
        };
        futures::future::try_join(feed, read).await?;
        let output = |status, stderr| Output { status, stdout: Vec::new(), stderr };
        Ok([
            output(self.exit_status(&source.exec_id).await?, said),
            output(self.exit_status(&sink.exec_id).await?, answered),
        ])
    }
}
