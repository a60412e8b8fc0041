//! End-to-end tests of the command without Docker: it either runs on the simulation or fails with an error.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod accept;
mod baseline;
mod bundles;
mod check_input;
mod command;
mod consent;
mod existing_plan;
mod exit_zero;
mod explore;
mod failed_reads;
mod fallback;
mod files;
mod forecast;
mod harm;
mod help;
mod image;
mod import;
mod incidents;
mod inputs;
mod interrupted;
mod kind_config;
mod leaks;
mod mock_cluster;
mod needs_real;
mod observe;
mod observe_outcomes;
mod records;
mod releases;
mod repeated;
mod rerun;
mod rules;
mod screen;
mod several_faults;
mod shards;
mod summaries;
mod turns;
#[cfg(target_os = "linux")]
mod unread;
mod unusable;
mod version;
mod watch;

use std::{
    fs,
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    process::{Child, Command, Output},
    sync::Arc,
    thread,
    time::{Duration, SystemTime},
};

/// A recoup command that runs in `dir`, without Docker and without inherited environment variables such as `CI`.
fn recoup(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_recoup"));
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("NO_COLOR", "1");
    command.env("DOCKER_HOST", "unix:///nonexistent/docker.sock").current_dir(dir).args(args);
    command
}

/// Returns the exit code, stdout and stderr.
fn read(output: &Output) -> (i32, String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code().unwrap_or(-1), text(&output.stdout), text(&output.stderr))
}

/// Runs recoup until it exits, and returns the exit code, stdout and stderr.
fn run_recoup(dir: &Path, args: &[&str]) -> (i32, String, String) {
    read(&recoup(dir, args).output().unwrap())
}

/// Without Docker, `recoup heal` can only read the undo logs, so it exits with 3.
fn assert_no_undo_is_pending(dir: &Path) {
    let (code, stdout, _) = run_recoup(dir, &["heal"]);
    assert!(
        code == 3 && stdout.contains("found nothing to undo, but checked only the undo logs"),
        "{code}: {stdout}"
    );
}

/// The directory of the only run.
fn only_run(dir: &Path) -> PathBuf {
    fs::read_dir(dir.join("recoup-runs")).unwrap().next().unwrap().unwrap().path()
}

/// Backdates an undo log by minutes, so that `recoup heal` does not wait for the dead run's in-flight commands.
fn make_old(undo_log: &Path) {
    let undo_log = fs::File::options().append(true).open(undo_log).unwrap();
    undo_log.set_modified(SystemTime::now() - Duration::from_secs(120)).unwrap();
}

fn send(signal: &str, child: &Child) {
    let sent = Command::new("kill").args(["-s", signal, &child.id().to_string()]).status().unwrap();
    assert!(sent.success());
}

/// Starts a fake Docker engine that calls `each` for every connection. Returns its address.
fn engine(dir: &Path, each: impl Fn(UnixStream) + Send + 'static) -> String {
    let socket = dir.join("docker.sock");
    let listener = UnixListener::bind(&socket).unwrap();
    thread::spawn(move || listener.incoming().flatten().for_each(each));
    format!("unix://{}", socket.display())
}

/// Starts a fake API server without TLS, and returns its kubeconfig. The callback maps a request line to the
/// status and body of the response.
fn api_server(handler: impl Fn(&str) -> (&'static str, &'static str) + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let kubeconfig = format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: theirs\n\
         contexts: [{{name: theirs, context: {{cluster: c, user: u}}}}]\n\
         clusters: [{{name: c, cluster: {{server: 'http://{}'}}}}]\nusers: [{{name: u, user: {{token: t}}}}]\n",
        listener.local_addr().unwrap()
    );
    let handler = Arc::new(handler);
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let handler = Arc::clone(&handler);
            thread::spawn(move || serve(&stream, &*handler));
        }
    });
    kubeconfig
}

/// Responds to requests until the connection is closed.
fn serve(mut stream: &TcpStream, handler: impl Fn(&str) -> (&'static str, &'static str)) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let mut request = String::new();
        let mut length = 0;
        if reader.read_line(&mut request)? == 0 {
            return Ok(());
        }
        loop {
            let mut header = String::new();
            reader.read_line(&mut header)?;
            if header.trim().is_empty() {
                break;
            }
            if let Some(value) = header.to_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().unwrap_or_default();
            }
        }
        io::copy(&mut reader.by_ref().take(length), &mut io::sink())?;
        let (status, body) = handler(&request);
        let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(format!("{head}{body}").as_bytes())?;
    }
}

/// Writes a shell script from a separate process. If this process wrote it, a child forked at the same moment would
/// keep the file open for writing, and the script could not be executed.
fn write_script(dir: &Path, name: &str, script: &str) {
    let write = r#"printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1""#;
    let written = Command::new("sh").args(["-c", write, "sh", name, script]).current_dir(dir).status();
    assert!(written.unwrap().success());
}

/// Responds to one request like a Docker engine without containers or images, and returns the request line.
fn respond(mut stream: UnixStream) -> String {
    let mut request = Vec::new();
    let mut byte = [0];
    while !request.ends_with(b"\r\n\r\n") && stream.read(&mut byte).unwrap_or_default() == 1 {
        request.push(byte[0]);
    }
    let line = String::from_utf8_lossy(&request).lines().next().unwrap_or_default().to_owned();
    let (status, body) = match line.split([' ', '?']).nth(1).unwrap_or_default() {
        path if path.ends_with("/version") => ("200 OK", r#"{"ApiVersion":"1.44"}"#),
        path if path.ends_with("/info") => ("200 OK", "{}"),
        path if path.ends_with("/images/json") || path.ends_with("/containers/json") => ("200 OK", "[]"),
        path if path.contains("/images/") || path.contains("/containers/") => ("404 Not Found", "{}"),
        _ => ("200 OK", "[]"),
    };
    let head = "Content-Type: application/json\r\nConnection: close";
    write!(stream, "HTTP/1.1 {status}\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).ok();
    line
}
