//! An operator with leader election that copies each Widget's `.spec.size` to its `.status.size`.

mod election;
mod widgets;

use anyhow::Context;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let client = kube::Client::try_default().await?;
    let election = election::Election::new(client.clone(), std::env::var("POD_NAME").context("POD_NAME")?);
    let mut terminate = signal(SignalKind::terminate())?;
    let work = async {
        loop {
            election.acquire().await;
            println!("leading");
            tokio::select! {
                () = widgets::control(client.clone()) => {}
                () = election.keep() => println!("no longer leading"),
            }
        }
    };
    tokio::select! {
        () = work => {}
        _ = terminate.recv() => {}
    }
    // The next leader need not wait for the Lease to expire.
    election.release().await
}
