//! Reads the writes of kube-controller-manager and kube-scheduler from an API server's audit logs.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader},
    path::Path,
    time::Duration,
};

use recoup_node::{AuditLines, AuditQuery};

use crate::{
    error::{Result, with_path},
    node::{Node, file_name, list, now},
};

/// The `date` format of audit timestamps, without fractional seconds.
const TIME: &str = "+%Y-%m-%dT%H:%M:%S";

/// Reads the recent lines. The node's clock is read before and after, so that the caller can calculate how old a line is.
pub fn read(node: &Node, query: &AuditQuery) -> Result<AuditLines> {
    let began = now();
    let since = node.format_time(began.saturating_sub(query.last.0), TIME)?;
    let folder = node.path(&query.folder);
    fs::read_dir(&folder).map_err(with_path(&folder))?;
    // The log file may be missing if the node runs only standby components, which write nothing. Rotated
    // files have a timestamp in their name, and sort before the current file.
    let mut files = list(&folder);
    files.retain(|path| file_name(path).ends_with(".log"));
    let mut lines = Vec::new();
    for file in &files {
        for line in read_lines(file)? {
            let line = line?;
            if is_by_component(&line) && received_at(&line).is_some_and(|time| time >= since.as_str()) {
                lines.push(line);
            }
        }
    }
    let oldest = match files.first().filter(|_| files.len() > query.max_backups) {
        Some(first) => read_lines(first)?.next().transpose()?,
        None => None,
    };
    let micros = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
    Ok(AuditLines { began: micros(began), ended: micros(now()), oldest, lines })
}

fn read_lines(path: &Path) -> Result<impl Iterator<Item = Result<String>>> {
    let lines = BufReader::new(File::open(path).map_err(with_path(path))?).split(b'\n');
    Ok(lines.map(move |line| Ok(String::from_utf8_lossy(&line.map_err(with_path(path))?).into_owned())))
}

fn is_by_component(line: &str) -> bool {
    ["controller-manager", "scheduler"]
        .iter()
        .any(|name| line.contains(&format!(r#""userAgent":"kube-{name}/"#)))
}

/// The time at which the request was received, to the second.
fn received_at(line: &str) -> Option<&str> {
    line.split_once(r#""requestReceivedTimestamp":""#)?.1.get(..19)
}

#[cfg(test)]
mod tests {
    use recoup_action::time::Span;

    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn recent_lines_of_components_are_found_in_all_files() {
        let fake = FakeNode::new();
        let now = now();
        let entry = |agent: &str, seconds| {
            let time = fake.node.format_time(now - Duration::from_secs(seconds), TIME).unwrap();
            format!(r#"{{"userAgent":"{agent}/v1","requestReceivedTimestamp":"{time}.250000Z"}}"#) + "\n"
        };
        let read = |max_backups| {
            let query = AuditQuery { folder: "/audit".into(), last: Span::seconds(60), max_backups };
            read(&fake.node, &query)
        };
        assert!(read(2).is_err(), "there is no such folder");
        fs::create_dir(fake.node.path("/audit")).unwrap();
        assert_eq!(read(2).unwrap().lines, [""; 0], "an API server without lines has no file");
        let old = entry("kube-scheduler", 90) + &entry("kube-controller-manager", 50);
        fake.write("/audit/audit-2026-11-21T16-00-00.000.log", &old);
        fake.write("/audit/audit.log", &(entry("kubectl", 10) + &entry("kube-scheduler", 5)));
        let found = read(2).unwrap();
        assert_eq!(found.oldest, None, "no file has been dropped");
        assert!(u128::try_from(found.began).unwrap() >= now.as_micros() && found.ended >= found.began);
        let agents: Vec<&str> = found.lines.iter().filter_map(|line| line.split('"').nth(3)).collect();
        assert_eq!(agents, ["kube-controller-manager/v1", "kube-scheduler/v1"]);
        let oldest = read(1).unwrap().oldest;
        assert_eq!(oldest.as_deref(), old.lines().next(), "older files may have been dropped");
    }
}
