//! How other commands reach the game: a socket in the directory of all runs.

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

/// What the team or the facilitator asks for.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Note(String),
    Hint,
    Stop,
}

/// A line for the one who asked, or why nothing was done.
pub type Answer = Result<String, String>;

/// Sends a request to the game, and prints its answer.
pub fn ask(runs: &Path, request: &Request) -> Result<()> {
    let Ok(mut game) = net::UnixStream::connect(runs.join(SOCKET)) else {
        let help = format!("start one with `{}`, or name its directory with --runs", Remedy::GameStart);
        bail!(CliError::new(Exit::Usage, format!("no game is running in {}", runs.display()), help));
    };
    let mut answer = Vec::new();
    let mut exchange = || {
        game.set_read_timeout(Some(LIMIT * 2))?;
        game.write_all(&serde_json::to_vec(request)?)?;
        game.shutdown(Shutdown::Write)?;
        game.read_to_end(&mut answer)?;
        io::Result::Ok(serde_json::from_slice::<Answer>(&answer)?)
    };
    match exchange().context("the game does not answer")? {
        Ok(line) => print(&format!("{line}\n")),
        Err(why) => bail!(CliError::new(Exit::Usage, why, "nothing was noted")),
    }
}

/// The game's end of the channel. The socket is removed when it is dropped.
pub struct Server {
    listener: UnixListener,
    path: PathBuf,
}

impl Server {
    /// Call this within a runtime.
    pub fn open(runs: &Path) -> Result<Server> {
        let path = runs.join(SOCKET);
        if net::UnixStream::connect(&path).is_ok() {
            let help = format!("end it with `{}`, or use another directory with --runs", Remedy::GameStop);
            bail!(CliError::new(Exit::Usage, format!("a game is running in {}", runs.display()), help));
        }
        // That of a game that was killed.
        fs::remove_file(&path).ok();
        let listener = fs::create_dir_all(runs).and_then(|()| UnixListener::bind(&path));
        Ok(Server { listener: listener.with_context(|| path.display().to_string())?, path })
    }

    /// Answers requests for ever.
    pub async fn serve(&self, mut answer: impl FnMut(Request) -> Answer) {
        loop {
            let Ok((mut client, _)) = self.listener.accept().await else {
                sleep(LIMIT).await;
                continue;
            };
            let exchange = async {
                let mut request = Vec::new();
                (&mut client).take(SIZE).read_to_end(&mut request).await?;
                let request = serde_json::from_slice(&request).map_err(|_| "the note is too long".to_owned());
                client.write_all(&serde_json::to_vec(&request.and_then(&mut answer))?).await
            };
            // The client reports that it got no answer.
            timeout(LIMIT, exchange).await.ok();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        fs::remove_file(&self.path).ok();
    }
}
