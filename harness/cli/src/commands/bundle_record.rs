//! Copies a run's record into a bundle, without what is private.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Write},
    path::Path,
};

use recoup_report::{NameCollector, Pseudonyms, Redactor};
use serde_json::Value;

/// Copies a record. With a redactor, names and addresses are replaced, except the words of the `published` text.
pub fn copy_record(
    from: &Path,
    to: &Path,
    redactor: Option<Redactor>,
    published: &str,
    keep_logs: bool,
) -> io::Result<()> {
    let is_redacted: bool = redactor.is_some();
    let lines = || {
        let is_omitted = move |line: &String| {
            (!keep_logs && line.contains(r#""event":"diagnosed""#))
                || (is_redacted && line.contains(r#""event":"clusterProgress""#))
        };
        let all = BufReader::new(zstd::Decoder::new(File::open(from)?)?).lines();
        io::Result::Ok(all.filter(move |line| !line.as_ref().is_ok_and(is_omitted)))
    };
    let mut writer = zstd::Encoder::new(File::create(to)?, 0)?;
    let mut redaction: Option<(Pseudonyms, Redactor)> = None;
    if let Some(redactor) = redactor {
        let mut names: NameCollector = NameCollector::new(published);
        for line in lines()? {
            names.read(&serde_json::from_str(&line?)?);
        }
        redaction = Some((names.finish(), redactor));
    }
    for line in lines()? {
        let mut line: String = line?;
        // Most lines are samples without any text.
        if let Some((pseudonyms, redactor)) = redaction.as_mut().filter(|_| line.contains('"')) {
            line = redactor.redact(&pseudonyms.apply(&serde_json::from_str::<Value>(&line)?).to_string());
        }
        writeln!(writer, "{line}")?;
    }
    writer.finish()?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use recoup_engine::{EVENTS, reader::read_run};
    use recoup_model::{
        record::event::{Event, Record},
        result::{Diagnostics, RunResult},
        time::Offset,
    };

    use super::*;

    #[test]
    fn records_of_real_clusters_keep_their_verdicts_but_not_their_nodes() {
        let more = std::env::var_os("RECOUP_RELEASE_SAMPLES").unwrap_or_default();
        let mut folders = Vec::from_iter(std::env::split_paths(&more).filter(|folder| folder.is_dir()));
        folders.push(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases"));
        let mut checked = 0;
        while let Some(folder) = folders.pop() {
            folders.extend(
                fs::read_dir(&folder)
                    .unwrap()
                    .map(|entry| entry.unwrap().path())
                    .filter(|path| path.is_dir()),
            );
            // Large records take minutes without optimization.
            if !fs::metadata(folder.join(EVENTS)).is_ok_and(|file| file.len() < 350_000) {
                continue;
            }
            let Ok(before) = read_run(&folder, true) else { continue };
            let copy = tempfile::tempdir().unwrap();
            let redactor = Redactor::new(None, &[], None);
            copy_record(&folder.join(EVENTS), &copy.path().join(EVENTS), Some(redactor), "", false).unwrap();
            let after = read_run(copy.path(), true).unwrap();
            let verdicts = |run: &RunResult| {
                (run.verdict, Vec::from_iter(run.experiments.iter().map(|result| result.verdict)))
            };
            assert_eq!(verdicts(&before.judged), verdicts(&after.judged), "{}", folder.display());
            let text =
                String::from_utf8(zstd::decode_all(File::open(copy.path().join(EVENTS)).unwrap()).unwrap())
                    .unwrap();
            let nodes = before.judged.clusters.iter().flat_map(|cluster| &cluster.nodes);
            for name in nodes.map(|node| &*node.name).chain(["shop/redis"]) {
                assert_eq!(
                    text.lines().find(|line| line.contains(name)),
                    None,
                    "{name} in {}",
                    folder.display()
                );
            }
            checked += 1;
        }
        assert!(checked >= 3);
    }

    #[test]
    fn logs_stay_out_of_a_bundle_unless_they_are_asked_for() {
        let at = Offset(0);
        let moment = "private".to_owned();
        let diagnostics = Box::new(Diagnostics {
            folder: String::new(),
            around: at,
            moment,
            excerpts: Vec::new(),
            missing: Vec::new(),
            components: Vec::new(),
        });
        let line = Record { at, event: Event::Diagnosed { diagnostics } }.to_json().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
        fs::write(&from, zstd::encode_all(&line[..], 0).unwrap()).unwrap();
        for keep_logs in [false, true] {
            copy_record(&from, &to, None, "", keep_logs).unwrap();
            let copied = String::from_utf8(zstd::decode_all(File::open(&to).unwrap()).unwrap()).unwrap();
            assert_eq!(copied.contains("private"), keep_logs);
        }
    }
}
