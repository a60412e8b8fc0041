//! Runs load tools packaged by Debian and parses their output.

use std::{process::Command, time::Duration};

use anyhow::{Context as _, Result, bail};
use recoup_engine::overhead::used;

/// A load tool. All are closed-loop: a connection waits for its answer before it sends the next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// hey, in Go, with HTTP/2.
    Hey,
    /// h2load of nghttp2, in C, with HTTP/2.
    H2load,
    /// wrk, in C, with HTTP/1.1.
    Wrk,
}

/// The result of running a tool.
pub struct ToolResult {
    /// The number of answered requests that the tool reports.
    pub requests: u64,
    /// Processor time that it used.
    pub cpu: Duration,
    /// The latency of each request, in seconds; empty if the tool does not report it.
    pub times: Vec<f64>,
}

impl Tool {
    /// All of them.
    pub const ALL: [Tool; 3] = [Tool::Hey, Tool::H2load, Tool::Wrk];

    /// Its command and protocol.
    pub fn name(self) -> &'static str {
        match self {
            Tool::Hey => "hey -h2",
            Tool::H2load => "h2load -m 1",
            Tool::Wrk => "wrk (HTTP/1.1)",
        }
    }

    fn program(self) -> &'static str {
        match self {
            Tool::Hey => "hey",
            Tool::H2load => "h2load",
            Tool::Wrk => "wrk",
        }
    }

    /// True if the tool is installed.
    pub fn is_there(self) -> bool {
        let paths = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&paths).any(|dir| dir.join(self.program()).is_file())
    }

    /// Runs the tool at its maximum rate. With `times`, also collects the latency of each request.
    ///
    /// # Errors
    /// If the tool fails, or its output cannot be parsed.
    pub fn run(self, url: &str, connections: u32, length: Duration, times: bool) -> Result<ToolResult> {
        let count = connections.to_string();
        let seconds = length.as_secs().max(1).to_string();
        let lasts = format!("{seconds}s");
        let mut command = Command::new(self.program());
        match self {
            Tool::Hey => {
                // Otherwise hey sends the IP address as the server name, which TLS forbids.
                command.args(["-h2", "-host", "localhost", "-c", &count, "-z", &lasts]);
                if times {
                    command.args(["-o", "csv"]);
                }
            }
            Tool::H2load => {
                command.args(["-c", &count, "-m", "1", "-t", "2", "-D", &seconds]);
            }
            Tool::Wrk => {
                command.args(["-t", "2", "-c", &count, "-d", &lasts]);
            }
        }
        command.arg(url);
        let before = children()?;
        let out = command.output().with_context(|| format!("{command:?}"))?;
        let cpu = children()?.saturating_sub(before);
        let text = String::from_utf8_lossy(&out.stdout).into_owned();
        if !out.status.success() {
            bail!("{command:?}: {}: {text}{}", out.status, String::from_utf8_lossy(&out.stderr));
        }
        if times && self == Tool::Hey {
            // After a header line, the first column is the response time.
            let first = |line: &str| line.split(',').next()?.parse::<f64>().ok();
            let times: Vec<f64> = text.lines().skip(1).filter_map(first).collect();
            return Ok(ToolResult { requests: times.len() as u64, cpu, times });
        }
        let requests = self.requests(&text).with_context(|| format!("{command:?} printed {text}"))?;
        Ok(ToolResult { requests, cpu, times: Vec::new() })
    }

    /// Parses the number of successful responses from the tool's output.
    fn requests(self, text: &str) -> Option<u64> {
        let before = |line: &str, word: &str| {
            let words: Vec<&str> = line.split([' ', '\t', ',']).filter(|part| !part.is_empty()).collect();
            let at = words.iter().position(|part| part.starts_with(word))?;
            words.get(at.checked_sub(1)?)?.parse().ok()
        };
        match self {
            // `[200]	12345 responses`
            Tool::Hey => text.lines().find_map(|line| before(line, "responses")),
            // `requests: 10 total, 10 started, 10 done, 10 succeeded, 0 failed, ...`
            Tool::H2load => text.lines().find_map(|line| before(line, "succeeded")),
            // `12345 requests in 8.00s, 1.23MB read`
            Tool::Wrk => text.lines().find_map(|line| before(line, "requests")),
        }
    }
}

/// Processor time of all children that have ended.
fn children() -> Result<Duration> {
    let used = used().context("the CPU use of a process can be read on Linux only")?;
    Ok(Duration::from_millis(used.children_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_counts_are_parsed_from_tool_output() {
        assert_eq!(Tool::Hey.requests("Status code distribution:\n  [200]\t4711 responses\n"), Some(4711));
        let h2load = "requests: 12 total, 12 started, 12 done, 11 succeeded, 1 failed, 0 errored, 0 timeout";
        assert_eq!(Tool::H2load.requests(h2load), Some(11));
        assert_eq!(Tool::Wrk.requests("  815 requests in 1.00s, 99.00KB read\n"), Some(815));
        assert_eq!(Tool::Wrk.requests("unable to connect"), None);
    }
}
