//! Streams large outputs into commands in containers.

use std::{future::ready, pin::pin, time::Duration};

use bollard::{container::LogOutput, errors::Error, query_parameters::ExportImageOptions};
use futures::{
    Stream, TryStreamExt as _,
    future::{try_join, try_join_all},
};
use hyper::body::Bytes;
use tokio::{
    io::{AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use super::{Docker, engine::Output, failed, succeeded};
use crate::ClusterError;

/// Long enough to copy the images of a Kubernetes release, which total about 500 MB.
const LIMIT: Duration = Duration::from_secs(300);

/// A container, and a command in it.
type Command<'a> = (&'a str, &'a [&'a str]);

impl Docker {
    /// Streams the stdout of one command into the stdin of another. Both must succeed.
    pub async fn pipe(&self, from: Command<'_>, to: Command<'_>) -> Result<(), ClusterError> {
        let what = format!("`{}` in {} piped into {}", from.1.join(" "), from.0, to.0);
        let source = in_time(&what, self.attach(from.0, from.1, false)).await?;
        let mut stderr = Vec::new();
        let parts = source.output.try_filter_map(|part| {
            ready(Ok(match part {
                LogOutput::StdErr { message } => {
                    stderr.extend_from_slice(&message);
                    None
                }
                part => Some(part.into_bytes()),
            }))
        });
        self.feed(&what, parts, &[to.0], to.1).await?;
        let status = in_time(&what, self.exit_status(&source.exec_id)).await?;
        succeeded(from.0, from.1, Output { status, stdout: Vec::new(), stderr }).map(drop)
    }

    /// Streams a local image, in `docker save` format, into a command in each container. The image is
    /// exported only once, because the export is more expensive than an import.
    pub async fn pipe_image(
        &self,
        image: &str,
        containers: &[&str],
        argv: &[&str],
    ) -> Result<(), ClusterError> {
        let what = format!("the copy of the image {image} into {}", containers.join(", "));
        self.feed(&what, self.engine.export_image(image, None::<ExportImageOptions>), containers, argv).await
    }

    /// Runs a command with the same input in each container. All must succeed.
    async fn feed(
        &self,
        what: &str,
        parts: impl Stream<Item = Result<Bytes, Error>>,
        containers: &[&str],
        argv: &[&str],
    ) -> Result<(), ClusterError> {
        let mut inputs = Vec::new();
        let mut ends = Vec::new();
        for container in containers {
            let mut sink = in_time(what, self.attach(container, argv, true)).await?;
            inputs.push(sink.input);
            ends.push(async move {
                let mut stderr = Vec::new();
                while let Some(part) = sink.output.try_next().await? {
                    stderr.extend_from_slice(part.as_ref());
                }
                Ok(Output { status: self.exit_status(&sink.exec_id).await?, stdout: Vec::new(), stderr })
            });
        }
        let ((), ends) = in_time(what, try_join(copy_to_all(parts, &mut inputs), try_join_all(ends))).await?;
        containers.iter().zip(ends).try_for_each(|(container, end)| succeeded(container, argv, end).map(drop))
    }
}

/// Writes the stream to all inputs. Ignores a command that stops reading, because its exit code reports the
/// error.
async fn copy_to_all(
    parts: impl Stream<Item = Result<Bytes, Error>>,
    inputs: &mut [impl AsyncWrite + Unpin],
) -> Result<(), Error> {
    let mut parts = pin!(parts);
    while let Some(part) = parts.try_next().await? {
        for input in &mut *inputs {
            input.write_all(&part).await.ok();
        }
    }
    for input in inputs {
        input.shutdown().await.ok();
    }
    Ok(())
}

async fn in_time<T>(what: &str, work: impl Future<Output = Result<T, Error>>) -> Result<T, ClusterError> {
    let late = |_| ClusterError::TimedOut {
        waited: LIMIT,
        what: what.to_owned(),
        last: "the transfer is still running".to_owned(),
    };
    timeout(LIMIT, work).await.map_err(late)?.map_err(failed(what))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn a_command_that_has_ended_takes_nothing_from_the_others() {
        let (mut inputs, mut commands): (Vec<_>, Vec<_>) = (0..3).map(|_| duplex(8)).unzip();
        commands.remove(1);
        let parts = futures::stream::iter([Ok(Bytes::from("ab")), Ok(Bytes::from("c"))]);
        copy_to_all(parts, &mut inputs).await.unwrap();
        for mut command in commands {
            let mut read = String::new();
            command.read_to_string(&mut read).await.unwrap();
            assert_eq!(read, "abc");
        }
    }
}
