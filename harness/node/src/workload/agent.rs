//! Serves the agent over HTTP from a privileged pod. This lets recoup run commands on nodes that it cannot
//! access otherwise, even while the kubelet and the API server are down.
//!
//! `/nonce` returns a single-use nonce. `/run?nonce=N&command=HEX&mac=HEX` runs a command, which is a
//! hex-encoded JSON array. `mac` must be the HMAC-SHA256 of the nonce and the command, made with the pod's
//! key.

use std::{
    collections::VecDeque,
    env, fs,
    io::Read as _,
    os::unix::{fs::PermissionsExt as _, process::CommandExt as _},
    path::Path,
    process::{Command, Output, Stdio},
    sync::{Mutex, PoisonError},
};

use hmac_sha256::HMAC;
use recoup_node::{CommandOutput, FOLDER, to_hex};

use super::http::{Response, message, parameter};
use crate::{
    error::{Error, Result, with_operation, with_path},
    node::{create_folder_of, to_json},
};

/// The node's root file system, as seen from a pod with `hostPID`.
const ROOT: &str = "/proc/1/root";
/// The maximum number of nonces that are issued and not yet used.
const MAX_NONCES: usize = 64;
/// The exit status of nsenter if the command is not found.
const NOT_FOUND: i32 = 127;
/// How often an agent command is retried if the binary is missing. A concurrent command may have removed it
/// in [`Node::clean_up`](crate::node::Node::clean_up).
const RESTARTS: usize = 3;
/// The executable search path on a node and in most images.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

pub struct Agent {
    key: String,
    nonces: Mutex<VecDeque<String>>,
}

impl Agent {
    pub fn new(key: String) -> Result<Agent> {
        if key.len() < 32 {
            return Err(Error::ShortAgentKey);
        }
        Ok(Agent { key, nonces: Mutex::default() })
    }

    pub fn respond(&self, target: &str) -> Response {
        let response = match target.split_once('?') {
            None if target == "/nonce" => self.new_nonce().map(|nonce| (200, nonce)),
            Some(("/run", query)) => self.run(query),
            _ => return message(404, "path not found"),
        };
        response.unwrap_or_else(|error| message(400, &error.full_message()))
    }

    fn new_nonce(&self) -> Result<String> {
        let mut bytes = [0; 16];
        let mut source = fs::File::open("/dev/urandom").map_err(with_operation("open /dev/urandom"))?;
        source.read_exact(&mut bytes).map_err(with_operation("read /dev/urandom"))?;
        let nonce = to_hex(&bytes);
        let mut nonces = self.nonces.lock().unwrap_or_else(PoisonError::into_inner);
        nonces.push_back(nonce.clone());
        if nonces.len() > MAX_NONCES {
            nonces.pop_front();
        }
        Ok(nonce)
    }

    fn run(&self, query: &str) -> Result<Response> {
        let find = |name: &str| parameter(query, name).unwrap_or_default();
        let nonce = find("nonce");
        let command = find("command");
        let mac = find("mac");
        let mut nonces = self.nonces.lock().unwrap_or_else(PoisonError::into_inner);
        let known = nonces.iter().position(|known| known == nonce).and_then(|at| nonces.remove(at));
        drop(nonces);
        if known.is_none() || to_hex(&HMAC::mac(format!("{nonce}{command}"), &self.key)) != mac {
            return Ok(message(403, "the request has an invalid nonce or MAC"));
        }
        let command =
            String::from_utf8(from_hex(command)?).map_err(|source| Error::CommandNotUtf8 { source })?;
        let arguments: Vec<String> = crate::parse(&command)?;
        let own = arguments.first().is_some_and(|program| program.starts_with(FOLDER));
        let mut output = run_on_node(&arguments).map_err(with_operation("run the command"))?;
        for _ in 0..RESTARTS {
            if !own || output.status.code() != Some(NOT_FOUND) {
                break;
            }
            output = run_on_node(&arguments).map_err(with_operation("run the command"))?;
        }
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        let status = output.status.code().unwrap_or(-1);
        Ok((
            200,
            to_json(&CommandOutput { status, stdout: text(output.stdout), stderr: text(output.stderr) })?,
        ))
    }
}

/// Runs a command on the node. Keeps its stdin open, because the agent treats EOF as a disconnected caller.
fn run_on_node(arguments: &[String]) -> std::io::Result<Output> {
    let mut command = Command::new("/proc/self/exe");
    command.arg("enter").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    let open = child.stdin.take();
    let output = child.wait_with_output();
    drop(open);
    output
}

pub fn from_hex(text: &str) -> Result<Vec<u8>> {
    let digits = text.as_bytes().chunks(2);
    let bytes = digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok());
    bytes.collect::<Option<_>>().ok_or(Error::CommandNotHex)
}

/// Copies the agent's binary to a path atomically.
pub fn install(to: &Path) -> Result<()> {
    let draft = to.with_extension(format!("draft-{}", std::process::id()));
    create_folder_of(to)?;
    let copied = fs::copy("/proc/self/exe", &draft)
        .and_then(|_| fs::set_permissions(&draft, fs::Permissions::from_mode(0o755)))
        .and_then(|()| fs::rename(&draft, to));
    copied.map_err(with_path(to))
}

/// Execs a command in the node's namespaces. If the command is the agent, first copies the binary to the
/// node.
pub fn enter(program: &str, arguments: &[&str]) -> Result<()> {
    let there = Path::new(ROOT).join(program.trim_start_matches('/'));
    if program.starts_with(FOLDER) && !there.exists() {
        install(&there)?;
    }
    std::os::unix::fs::chroot(ROOT).map_err(with_operation("enter the node's file system"))?;
    env::set_current_dir("/").map_err(with_operation("enter the node's file system"))?;
    let namespaces = ["--target", "1", "--mount", "--uts", "--ipc", "--net", "--pid", "--", program];
    Err(with_operation("start nsenter")(
        Command::new("nsenter").env("PATH", PATH).args(namespaces).args(arguments).exec(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_with_the_key_is_carried_out_and_only_once() {
        let key = "k".repeat(32);
        assert!(Agent::new("short".to_owned()).is_err());
        let agent = Agent::new(key.clone()).unwrap();
        let send_request = |nonce: &str, key: &str| {
            let command = to_hex(br#"["true"]"#);
            let mac = to_hex(&HMAC::mac(format!("{nonce}{command}"), key));
            agent.respond(&format!("/run?nonce={nonce}&command={command}&mac={mac}")).0
        };
        assert_eq!(send_request("0", &key), 403, "the agent did not issue this nonce");
        let (_, nonce) = agent.respond("/nonce");
        assert_eq!(send_request(&nonce, "another"), 403);
        assert_eq!(send_request(&nonce, &key), 403, "the nonce was already used");
        let (_, nonce) = agent.respond("/nonce");
        assert_ne!(send_request(&nonce, &key), 403);
        assert_eq!(send_request(&nonce, &key), 403, "the request cannot be replayed");
        assert_eq!(agent.respond("/").0, 404);
    }

    #[test]
    fn hexadecimal_digits_are_read_as_they_are_written() {
        assert_eq!(from_hex(&to_hex(b"a b\xff")).unwrap(), b"a b\xff");
        assert!(from_hex("0g").is_err() && from_hex("abc").is_ok_and(|bytes| bytes == [0xab, 0x0c]));
    }
}
