//! The Unix socket in the runs directory through which other commands control a running game.

use std::{
    fs,
    io::{self, Read, Write},
    net::Shutdown,
    os::unix::net,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use recoup_model::remedy::Remedy;
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixListener,
    time::{sleep, timeout},
};

use crate::{
    exit::{CliError, Exit},
    output::print,
};

const SOCKET: &str = "gameday.sock";
const LIMIT: Duration = Duration::from_secs(5);
/// The longest request, in bytes.
const SIZE: u64 = 16 << 10;

/// A request from the team or the facilitator.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Note(String),
    Hint,
    Stop,
}

/// Why the game rejected a request.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error("the game has not started yet; press Ctrl-C in its terminal to cancel the preparation")]
    NotStarted,
    #[error("the game is over")]
    GameOver,
    /// The request was cut off after [`SIZE`] bytes, so it is not valid JSON.
    #[error("the note is too long")]
    Truncated(#[source] serde_json::Error),
}

/// The game's reply on the socket, with the line that the client prints.
#[derive(Serialize, Deserialize)]
enum Reply {
    #[serde(rename = "Ok")]
    Accepted(String),
    #[serde(rename = "Err")]
    Rejected(String),
}

/// Sends a request to the game, and prints the response.
pub fn send_request(runs: &Path, request: &Request) -> Result<()> {
    let Ok(mut game) = net::UnixStream::connect(runs.join(SOCKET)) else {
        let help =
            format!("start a game with `{}`, or pass the game's directory to --runs", Remedy::GameStart);
        bail!(CliError::new(Exit::Usage, format!("no game is running in {}", runs.display()), help));
    };
    let mut response = Vec::new();
    let mut exchange = || {
        game.set_read_timeout(Some(LIMIT * 2))?;
        game.write_all(&serde_json::to_vec(request)?)?;
        game.shutdown(Shutdown::Write)?;
        game.read_to_end(&mut response)?;
        io::Result::Ok(serde_json::from_slice::<Reply>(&response)?)
    };
    match exchange().context("the game did not respond")? {
        Reply::Accepted(line) => print(&format!("{line}\n")),
        Reply::Rejected(why) => bail!(CliError::new(Exit::Usage, why, "nothing was recorded")),
    }
}

/// The game's side of the socket. Dropping the server removes the socket file.
pub struct Server {
    listener: UnixListener,
    path: PathBuf,
}

impl Server {
    /// Binds the socket. Must be called within a Tokio runtime.
    pub fn open(runs: &Path) -> Result<Server> {
        let path = runs.join(SOCKET);
        if net::UnixStream::connect(&path).is_ok() {
            let help = format!("stop it with `{}`, or use another directory with --runs", Remedy::GameStop);
            bail!(CliError::new(Exit::Usage, format!("a game is running in {}", runs.display()), help));
        }
        // Remove the stale socket of a game that was killed.
        fs::remove_file(&path).ok();
        let listener = fs::create_dir_all(runs).and_then(|()| UnixListener::bind(&path));
        Ok(Server { listener: listener.with_context(|| path.display().to_string())?, path })
    }

    /// Responds to requests until the future is dropped.
    pub async fn serve(&self, mut handle: impl FnMut(Request) -> Result<String, RequestError>) {
        loop {
            let Ok((mut client, _)) = self.listener.accept().await else {
                sleep(LIMIT).await;
                continue;
            };
            let exchange = async {
                let mut request = Vec::new();
                (&mut client).take(SIZE).read_to_end(&mut request).await?;
                let request = serde_json::from_slice(&request).map_err(RequestError::Truncated);
                let reply = match request.and_then(&mut handle) {
                    Ok(line) => Reply::Accepted(line),
                    Err(error) => Reply::Rejected(error.to_string()),
                };
                client.write_all(&serde_json::to_vec(&reply)?).await
            };
            // The client reports a missing response itself.
            timeout(LIMIT, exchange).await.ok();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        fs::remove_file(&self.path).ok();
    }
}
