//! Finds, waits for and kills processes that are not our children. Their identity is checked before they are killed.

use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};

/// The reaper's PID, from the first line of its log.
pub fn reaper_of(run: &Path) -> Option<u32> {
    let log = fs::read_to_string(run.join(recoup_engine::reaper::LOG)).ok()?;
    log.lines().next()?.split_once("watching (process ")?.1.strip_suffix(')')?.parse().ok()
}

/// True if the process is alive and its arguments name the run (PIDs can be reused).
pub fn is_reaper(pid: u32, run: &Path) -> bool {
    // A zombie process has no arguments.
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let run = run.to_string_lossy();
    line.split(|byte| *byte == 0).any(|word| word == run.as_bytes())
}

/// Kills a run's reaper with SIGKILL.
///
/// # Errors
/// If the reaper has already exited.
pub fn kill_reaper(pid: u32, run: &Path) -> Result<()> {
    ensure!(is_reaper(pid, run), "process {pid} is not the reaper of {}", run.display());
    let killed = Command::new("kill").args(["-s", "KILL", &pid.to_string()]).status()?;
    ensure!(killed.success(), "process {pid} could not be killed");
    Ok(())
}

/// Kills the run's local timers, which would unpause nodes at their deadlines.
///
/// # Errors
/// If a timer cannot be killed.
pub fn kill_host_timers(run: &Path) -> Result<()> {
    let run = run.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for entry in fs::read_dir("/proc")?.flatten() {
        let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let words: Vec<_> = line.split(|byte| *byte == 0).map(String::from_utf8_lossy).collect();
        let ours = words.get(3).is_some_and(|word| word == "recoup-wake")
            && words.get(4).is_some_and(|file| file.contains(&format!("/{run}-")));
        if ours {
            let pid = entry.file_name();
            let killed = Command::new("kill").args(["-s", "KILL"]).arg(&pid).status()?;
            ensure!(killed.success(), "process {} could not be killed", pid.display());
        }
    }
    Ok(())
}

/// Waits until the reaper of a run has exited; false on timeout.
pub fn reaper_gone(pid: u32, run: &Path, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    while is_reaper(pid, run) {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}
