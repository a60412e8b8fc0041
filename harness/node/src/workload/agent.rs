//! The agent as a service in a privileged pod: it runs commands on its node for a harness that has no other access to
//! it, even while kubelet and API server are down.
//!
//! `/nonce` gives a number that is valid for one request. `/run?nonce=N&command=HEX&mac=HEX` runs a command, which is a JSON
//! list in hexadecimal digits, if its MAC (HMAC-SHA256 over nonce and command) was made with the key of this pod.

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

use super::http::{Answer, message, parameter};
use crate::node::{Result, create_folder_of, to_json, with_path};

/// The node's own file system, as a pod in the node's process namespace sees it.
const ROOT: &str = "/proc/1/root";
/// The maximum number of nonces that are issued and not yet used.
const MAX_NONCES: usize = 64;
/// The exit status of nsenter if the program does not exist.
const NOT_FOUND: i32 = 127;
/// How often a command of the agent is started again: another one that ends may have removed the program from the node
/// ([`Node::clean_up`](crate::node::Node::clean_up)).
const RESTARTS: usize = 3;
/// Where programs are, on a node and in most images.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

pub struct Agent {
    key: String,
    nonces: Mutex<VecDeque<String>>,
}

impl Agent {
    pub fn new(key: String) -> Result<Agent> {
        if key.len() < 32 {
            return Err("AGENT_KEY has less than 32 characters".to_owned());
        }
        Ok(Agent { key, nonces: Mutex::default() })
    }

    pub fn answer(&self, target: &str) -> Answer {
        let answer = match target.split_once('?') {
            None if target == "/nonce" => self.new_nonce().map(|nonce| (200, nonce)),
            Some(("/run", query)) => self.run(query),
            _ => return message(404, "there is no such path"),
        };
        answer.unwrap_or_else(|error| message(400, &error))
    }

    fn new_nonce(&self) -> Result<String> {
        let mut bytes = [0; 16];
        let mut source = fs::File::open("/dev/urandom").map_err(|error| error.to_string())?;
        source.read_exact(&mut bytes).map_err(|error| error.to_string())?;
        let nonce = to_hex(&bytes);
        let mut nonces = self.nonces.lock().unwrap_or_else(PoisonError::into_inner);
        nonces.push_back(nonce.clone());
        if nonces.len() > MAX_NONCES {
            nonces.pop_front();
        }
        Ok(nonce)
    }

    fn run(&self, query: &str) -> Result<Answer> {
        let find = |name: &str| parameter(query, name).unwrap_or_default();
        let nonce = find("nonce");
        let command = find("command");
        let mac = find("mac");
        let mut nonces = self.nonces.lock().unwrap_or_else(PoisonError::into_inner);
        let known = nonces.iter().position(|known| known == nonce).and_then(|at| nonces.remove(at));
        drop(nonces);
        if known.is_none() || to_hex(&HMAC::mac(format!("{nonce}{command}"), &self.key)) != mac {
            return Ok(message(403, "the request is not authentic"));
        }
        let command = String::from_utf8(from_hex(command)?).map_err(|error| error.to_string())?;
        let arguments: Vec<String> = crate::parse(&command)?;
        let own = arguments.first().is_some_and(|program| program.starts_with(FOLDER));
        let mut output = run_on_node(&arguments).map_err(|error| error.to_string())?;
        for _ in 0..RESTARTS {
            if !own || output.status.code() != Some(NOT_FOUND) {
                break;
            }
            output = run_on_node(&arguments).map_err(|error| error.to_string())?;
        }
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        let status = output.status.code().unwrap_or(-1);
        Ok((
            200,
            to_json(&CommandOutput { status, stdout: text(output.stdout), stderr: text(output.stderr) })?,
        ))
    }
}

/// Keeps the command's stdin open until it exits: end of input would tell it that the caller is gone.
fn run_on_node(arguments: &[String]) -> std::io::Result<Output> {
    let mut command = Command::new("/proc/self/exe");
    command.arg("enter").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    let open = child.stdin.take();
    let output = child.wait_with_output();
    drop(open);
    output
}

fn from_hex(text: &str) -> Result<Vec<u8>> {
    let digits = text.as_bytes().chunks(2);
    let bytes = digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok());
    bytes.collect::<Option<_>>().ok_or_else(|| "command is not hexadecimal".to_owned())
}

/// Copies this program to a path atomically.
pub fn install(to: &Path) -> Result<()> {
    let draft = to.with_extension(format!("draft-{}", std::process::id()));
    create_folder_of(to)?;
    let copied = fs::copy("/proc/self/exe", &draft)
        .and_then(|_| fs::set_permissions(&draft, fs::Permissions::from_mode(0o755)))
        .and_then(|()| fs::rename(&draft, to));
    copied.map_err(with_path(to))
}

/// Replaces this process by a program in the node's own namespaces. The agent itself is copied there first.
pub fn enter(program: &str, arguments: &[&str]) -> Result<()> {
    let failed = |doing: &'static str| move |error: std::io::Error| format!("{doing}: {error}");
    let there = Path::new(ROOT).join(program.trim_start_matches('/'));
    if program.starts_with(FOLDER) && !there.exists() {
        install(&there)?;
    }
    std::os::unix::fs::chroot(ROOT).map_err(failed("enter the node's file system"))?;
    env::set_current_dir("/").map_err(failed("enter the node's file system"))?;
    let namespaces = ["--target", "1", "--mount", "--uts", "--ipc", "--net", "--pid", "--", program];
    Err(failed("start nsenter")(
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
        let ask = |nonce: &str, key: &str| {
            let command = to_hex(br#"["true"]"#);
            let mac = to_hex(&HMAC::mac(format!("{nonce}{command}"), key));
            agent.answer(&format!("/run?nonce={nonce}&command={command}&mac={mac}")).0
        };
        assert_eq!(ask("0", &key), 403, "a nonce of its own");
        let (_, nonce) = agent.answer("/nonce");
        assert_eq!(ask(&nonce, "another"), 403);
        assert_eq!(ask(&nonce, &key), 403, "it was used up");
        let (_, nonce) = agent.answer("/nonce");
        assert_ne!(ask(&nonce, &key), 403);
        assert_eq!(ask(&nonce, &key), 403, "it cannot be sent again");
        assert_eq!(agent.answer("/").0, 404);
    }

    #[test]
    fn hexadecimal_digits_are_read_as_they_are_written() {
        assert_eq!(from_hex(&to_hex(b"a b\xff")).unwrap(), b"a b\xff");
        assert!(from_hex("0g").is_err() && from_hex("abc").is_ok_and(|bytes| bytes == [0xab, 0x0c]));
    }
}
