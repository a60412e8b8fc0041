//! Reads the record of a run, from this or any earlier version. A truncated record is accepted, since runs
//! may be killed; a damaged one is an error.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::{Path, PathBuf},
};

use recoup_judge::{
    conclude,
    run::{RecordError, ResultCollector},
};
use recoup_model::{
    humanize, limits,
    record::{
        event::{Event, FORMAT, Record},
        lines::{EVENTS, Lines, is_sample},
    },
    result::{RunResult, Verdict},
    trials::merge::add_worker_results,
};
use serde::{Deserialize, de::Error};
use zstd::Decoder;

use super::jobs::job_dirs;

/// The record's file name before format 8, which introduced compression.
const OLD_EVENTS: &str = "events.jsonl";

/// Why the record at a path cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// An I/O error.
    #[error("{0}: {1}")]
    File(PathBuf, #[source] io::Error),
    /// The record has a format that this version does not support.
    #[error("{0}: the record's format is {1}, but this version of recoup reads formats 1 to {FORMAT}")]
    Version(PathBuf, String),
    /// The record has no complete line.
    #[error("{0}: the record has no complete line")]
    Empty(PathBuf),
    /// A line cannot be parsed.
    #[error("{path}:{line}:{column}: invalid record line: {source}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// The column, from 1.
        column: usize,
        /// The parse error.
        source: serde_json::Error,
    },
    /// The line with this number is longer than [`limits::RECORD_LINE_BYTES`].
    #[error("{0}:{1}: the line is longer than the limit of {limit}", limit = humanize::bytes(limits::RECORD_LINE_BYTES))]
    LongLine(PathBuf, usize),
    /// The decompressed record is larger than this number of bytes.
    #[error("{0}: the record is larger than the limit of {limit}", limit = humanize::bytes(*.1))]
    Large(PathBuf, u64),
    /// The record's lines contradict each other.
    #[error("{0}: {1}")]
    Inconsistent(PathBuf, #[source] RecordError),
}

/// Reads a record line by line, because the samples of a long run may not fit into memory.
pub struct Records {
    path: PathBuf,
    file: Box<dyn BufRead>,
    lines: Lines,
    /// The number of lines read so far.
    line: usize,
    /// The number of bytes read so far, and their limit.
    bytes: u64,
    most_bytes: u64,
    skip_samples: bool,
    /// The last line is incomplete, because the run was killed.
    cut: bool,
    over: bool,
}

/// The part of the first line that all versions share.
#[derive(Deserialize)]
struct Head {
    format: Option<serde_json::Value>,
}

impl Records {
    /// Opens a record. `run` is either the record file or the run's directory.
    pub fn open(run: &Path) -> Result<Records, ReadError> {
        let path = if !run.is_dir() {
            run.to_owned()
        } else if run.join(OLD_EVENTS).exists() {
            run.join(OLD_EVENTS)
        } else {
            run.join(EVENTS)
        };
        // The content of a killed run's file may be too short to recognise, so the name decides.
        let compressed = path.extension().is_some_and(|extension| extension == "zst");
        let file = File::open(&path).and_then(|file| -> io::Result<Box<dyn BufRead>> {
            Ok(if compressed {
                Box::new(BufReader::new(Decoder::new(file)?))
            } else {
                Box::new(BufReader::new(file))
            })
        });
        let file = file.map_err(|error| ReadError::File(path.clone(), error))?;
        let lines = Lines::default();
        let most_bytes = limits::RECORD_BYTES;
        Ok(Records {
            path,
            file,
            lines,
            line: 0,
            bytes: 0,
            most_bytes,
            skip_samples: false,
            cut: false,
            over: false,
        })
    }

    /// Reads the next line. Returns no bytes at the end of the file.
    fn read_line(&mut self) -> Result<Vec<u8>, ReadError> {
        let mut bytes = Vec::new();
        match self.file.by_ref().take(limits::RECORD_LINE_BYTES + 1).read_until(b'\n', &mut bytes) {
            Ok(_) => {}
            // A killed run has not completed its last zstd frame. Everything before its end was read.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            Err(error) if error.raw_os_error().is_some() => {
                return Err(ReadError::File(self.path.clone(), error));
            }
            Err(error) => {
                self.line += 1;
                return Err(self.damaged(serde_json::Error::custom(error)));
            }
        }
        self.line += usize::from(!bytes.is_empty());
        self.bytes += bytes.len() as u64;
        if bytes.len() as u64 > limits::RECORD_LINE_BYTES {
            return Err(ReadError::LongLine(self.path.clone(), self.line));
        }
        if self.bytes > self.most_bytes {
            return Err(ReadError::Large(self.path.clone(), self.most_bytes));
        }
        Ok(bytes)
    }

    /// An error in the line that was read last.
    fn damaged(&self, source: serde_json::Error) -> ReadError {
        let column = source.column().max(1);
        ReadError::Damaged { path: self.path.clone(), line: self.line, column, source }
    }

    fn read_record(&mut self) -> Result<Option<Record>, ReadError> {
        let mut bytes = self.read_line()?;
        while self.skip_samples && is_sample(&bytes) {
            bytes = self.read_line()?;
        }
        if bytes.is_empty() {
            return if self.line == 0 { Err(ReadError::Empty(self.path.clone())) } else { Ok(None) };
        }
        let complete = bytes.ends_with(b"\n");
        if self.line == 1 {
            self.check_format(&bytes, complete)?;
        }
        match self.lines.read(&bytes) {
            Ok(Record { event: Event::LoadSlice(slice), .. })
                if slice.largest_count() > limits::RECORD_REQUESTS =>
            {
                let message =
                    format!("more than the limit of {} requests in a second", limits::RECORD_REQUESTS);
                Err(self.damaged(serde_json::Error::custom(message)))
            }
            Ok(record) => Ok(Some(record)),
            Err(_) if !complete => {
                self.cut = true;
                Ok(None)
            }
            Err(source) => Err(self.damaged(source)),
        }
    }

    /// Checks the format before anything else: the lines of another version may have any shape.
    fn check_format(&self, first: &[u8], complete: bool) -> Result<(), ReadError> {
        let path = self.path.clone();
        match serde_json::from_slice(first) {
            Ok(Head { format: Some(found) }) if (1..=FORMAT).any(|known| found == known) => Ok(()),
            Ok(Head { format: Some(found) }) => Err(ReadError::Version(path, found.to_string())),
            Ok(Head { format: None }) => Err(ReadError::Version(path, "missing from the first line".into())),
            Err(_) if !complete => Err(ReadError::Empty(path)),
            Err(source) => Err(self.damaged(source)),
        }
    }
}

impl Iterator for Records {
    type Item = Result<Record, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.over {
            return None;
        }
        let next = self.read_record().transpose();
        self.over = !matches!(next, Some(Ok(_)));
        next
    }
}

/// The results of a recorded run.
#[derive(Debug)]
pub struct Reading {
    /// The recorded results. An experiment without one, because the run was killed, is judged now.
    pub recorded: RunResult,
    /// The results of judging every experiment again; the same as `recorded` if that was not requested.
    pub judged: RunResult,
    /// The ids of experiments without a recorded verdict.
    pub unjudged: Vec<String>,
    /// Problems of the record itself.
    pub warnings: Vec<String>,
}

impl Reading {
    /// Experiments whose new verdict differs from the recorded one: id, recorded verdict and new verdict.
    pub fn differences(&self) -> Vec<(&str, Verdict, Verdict)> {
        let mut differences = Vec::new();
        for old in &self.recorded.experiments {
            if self.unjudged.contains(&name_trial(&old.id, old.trial)) {
                continue;
            }
            // Several results may match: an earlier attempt that now has a verdict counts as a separate
            // result.
            let again =
                self.judged.experiments.iter().filter(|new| new.id == old.id && new.trial == old.trial);
            let changed = again.filter(|new| new.verdict != old.verdict);
            differences.extend(changed.map(|new| (old.id.as_str(), old.verdict, new.verdict)));
        }
        let checks = self.recorded.check.iter().zip(&self.judged.check);
        differences.extend(
            checks
                .map(|(old, new)| (old.application.as_str(), old.verdict(), new.verdict()))
                .filter(|(_, old, new)| old != new),
        );
        differences
    }
}

/// Reads a run's record. If `run` is a directory, also reads the records of its additional workers. With
/// `again`, judges every experiment again from its samples.
///
/// # Errors
/// If the record is unreadable. An incomplete last line is only a warning.
pub fn read_run(run: &Path, again: bool) -> Result<Reading, ReadError> {
    with_jobs(run, |dir| read(Records::open(dir)?, again))
}

/// Reads the results of a run that this process just finished. Skips the samples, because the record contains
/// the results, and applies no size limit.
pub(crate) fn read_results(run: &Path) -> Result<RunResult, ReadError> {
    let read_one =
        |dir: &Path| read(Records { skip_samples: true, most_bytes: u64::MAX, ..Records::open(dir)? }, false);
    Ok(with_jobs(run, read_one)?.recorded)
}

fn with_jobs(
    run: &Path,
    read_one: impl Fn(&Path) -> Result<Reading, ReadError>,
) -> Result<Reading, ReadError> {
    let mut combined = read_one(run)?;
    for dir in job_dirs(run) {
        let job = read_one(&dir)?;
        let folder = dir.strip_prefix(run).unwrap_or(&dir).to_string_lossy();
        add_worker_results(&mut combined.recorded, job.recorded, &folder);
        add_worker_results(&mut combined.judged, job.judged, &folder);
        combined.unjudged.extend(job.unjudged);
        combined.warnings.extend(job.warnings);
    }
    conclude(&mut combined.recorded);
    conclude(&mut combined.judged);
    Ok(combined)
}

fn read(mut records: Records, again: bool) -> Result<Reading, ReadError> {
    let path = records.path.clone();
    let inconsistent = |error| ReadError::Inconsistent(path.clone(), error);
    let mut recorded = ResultCollector::new(false);
    let mut judged = again.then(|| ResultCollector::new(true));
    let mut open = None;
    let mut unjudged = Vec::new();
    let mut finished = false;
    for record in records.by_ref() {
        let record = record?;
        match &record.event {
            Event::ExperimentStarted { plan } => {
                unjudged.extend(open.replace(name_trial(&plan.id, plan.trial)));
            }
            Event::ExperimentFinished { .. } => open = None,
            Event::RunFinished { .. } => finished = true,
            _ => {}
        }
        recorded.push(&record).map_err(inconsistent)?;
        judged.as_mut().map_or(Ok(()), |judged| judged.push(&record)).map_err(inconsistent)?;
    }
    unjudged.extend(open);
    let mut warnings = Vec::new();
    if records.cut {
        warnings.push(format!(
            "{}:{}: ignored the last line, which is incomplete",
            path.display(),
            records.line
        ));
    }
    if !finished {
        warnings.push(format!("{}: the run did not end properly; its record is incomplete", path.display()));
    }
    let recorded = recorded.finish().map_err(inconsistent)?;
    let judged =
        judged.map_or_else(|| Ok(recorded.clone()), ResultCollector::finish).map_err(inconsistent)?;
    Ok(Reading { recorded, judged, unjudged, warnings })
}

/// Returns an experiment's id, followed by the number of the repetition unless it is the first.
fn name_trial(id: &str, trial: u32) -> String {
    if trial == 1 { id.to_owned() } else { format!("{id}, repetition {trial}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_short_lines_is_read_up_to_the_limit_of_its_size() {
        let dir = tempfile::tempdir().unwrap();
        let start = r#"{"at":0,"event":"runStarted","format":8,"run":"r","recoup":"1","started":"t","seed":1,"experiments":[]}"#;
        std::fs::write(dir.path().join(OLD_EVENTS), format!("{start}\n{}", "[0,1,1,1,1]\n".repeat(100)))
            .unwrap();
        assert!(read_run(dir.path(), true).is_ok());
        let records = Records { most_bytes: 1 << 10, ..Records::open(dir.path()).unwrap() };
        let error = read(records, true).unwrap_err().to_string();
        assert!(error.ends_with("the record is larger than the limit of 1 KiB"), "{error}");
    }
}
