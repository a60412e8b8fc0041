//! Records are reproducible, give the same result when judged again, and stay readable if a run is killed.

use std::{
    fs::{self, File},
    path::Path,
};

use recoup_engine::{
    EVENTS,
    reader::{ReadError, Records, read_run},
};
use recoup_model::result::Verdict;
use recoup_tests::offline::{TestEnvironment, plan};

const ID: &str = "etcd/leader-loss/kill";

#[tokio::test(start_paused = true)]
async fn judging_the_record_gives_the_recorded_result_in_every_measurement() {
    let plans = [plan(ID).unwrap(), plan("kubelet/down").unwrap()];
    let ran = TestEnvironment::new().unwrap();
    let ran_at = ran.run(&plans, 3).await.unwrap();
    let reading = read_run(&ran_at.dir, true).unwrap();
    assert_eq!(reading.warnings, Vec::<String>::new());
    assert!(reading.unjudged.is_empty() && reading.differences().is_empty());
    assert_eq!(reading.recorded, ran_at.run);
    assert_eq!(reading.judged, ran_at.run);
}

#[tokio::test(start_paused = true)]
async fn a_run_has_the_experiments_of_its_further_jobs() {
    let environment = TestEnvironment::new().unwrap();
    let first = environment.run(&[plan(ID).unwrap()], 3).await.unwrap();
    let further = environment.run(&[plan("kubelet/down").unwrap()], 4).await.unwrap();
    fs::create_dir(first.dir.join("jobs")).unwrap();
    fs::rename(&further.dir, first.dir.join("jobs/further")).unwrap();
    let reading = read_run(&first.dir, true).unwrap();
    assert_eq!(reading.judged.experiments.len(), 2);
    assert!(reading.recorded.experiments.contains(&further.run.experiments[0]));
}

/// The decompressed record of the run in `dir`.
fn text(dir: &Path) -> String {
    String::from_utf8(zstd::decode_all(File::open(dir.join(EVENTS)).unwrap()).unwrap()).unwrap()
}

/// The record without its first line, which names the run.
fn events(dir: &Path) -> Vec<String> {
    text(dir).lines().skip(1).map(str::to_owned).collect()
}

#[tokio::test(start_paused = true)]
async fn the_record_is_determined_by_the_seed() {
    let plans = [plan(ID).unwrap()];
    let mut records = Vec::new();
    for seed in [5, 5, 6] {
        let environment = TestEnvironment::new().unwrap();
        let ran = environment.run(&plans, seed).await.unwrap();
        records.push(events(&ran.dir));
    }
    let first = &records[0];
    let again = &records[1];
    let other = &records[2];
    for (number, (a, b)) in first.iter().zip(again).enumerate() {
        assert_eq!(a, b, "line {} differs", number + 2);
    }
    assert_eq!(first.len(), again.len());
    assert_ne!(first, other, "the seed changes nothing");
}

#[tokio::test(start_paused = true)]
async fn a_record_is_readable_wherever_it_is_truncated() {
    let environment = TestEnvironment::new().unwrap();
    let ran = environment.run(&[plan(ID).unwrap()], 1).await.unwrap();
    let text = text(&ran.dir);
    let lines: Vec<&str> = text.lines().collect();
    let dead = environment.runs().join("dead");
    fs::create_dir(&dead).unwrap();
    let write = |text: &str| fs::write(dead.join("events.jsonl"), text).unwrap();
    let began = lines.iter().position(|line| line.contains("\"experimentStarted\"")).unwrap();
    let ended = lines.iter().position(|line| line.contains("\"experimentFinished\"")).unwrap();

    for count in (1..=lines.len()).step_by(lines.len() / 12).chain([began, began + 1, ended, ended + 1]) {
        write(&format!("{}\n", lines[..count].join("\n")));
        let reading = read_run(&dead, true).unwrap();
        assert_eq!(reading.judged.incomplete, count < lines.len(), "{count} lines");
        assert_eq!(reading.judged.experiments.len(), 1, "{count} lines");
        for result in &reading.judged.experiments {
            let expected = if count > ended { Verdict::Pass } else { Verdict::Inconclusive };
            assert_eq!(
                result.verdict,
                expected,
                "{count} of {} lines: {:?}",
                lines.len(),
                result.reason_texts()
            );
        }
    }
    for cut in [text.len() - 1, text.len() - 5, text.len() / 2, text.len() / 3] {
        write(&text[..cut]);
        read_run(&dead, true).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
    }
    write(&text[..lines[0].len() / 2]);
    assert!(matches!(read_run(&dead, true), Err(ReadError::Empty { .. })));
    a_compressed_record_can_be_read_up_to_its_last_complete_line(&environment, &ran.dir);
}

/// The complete file contains every record that the listener received.
fn a_compressed_record_can_be_read_up_to_its_last_complete_line(environment: &TestEnvironment, dir: &Path) {
    let compressed = fs::read(dir.join(EVENTS)).unwrap();
    let records = environment.records();
    let cut = environment.runs().join("cut.jsonl.zst");
    let mut before = 0;
    for length in (0..=compressed.len()).step_by(compressed.len() / 40).chain([compressed.len()]) {
        fs::write(&cut, &compressed[..length]).unwrap();
        let read: Vec<_> = Records::open(&cut).unwrap().map_while(Result::ok).collect();
        assert!(read.len() >= before && read == records[..read.len()], "{length} bytes");
        before = read.len();
    }
    assert_eq!(before, records.len());
    let (last, others) = compressed.split_last().unwrap();
    fs::write(&cut, [others, &[!last]].concat()).unwrap();
    let error = read_run(&cut, false).unwrap_err();
    assert!(matches!(error, ReadError::Damaged { .. }), "{error}");
}
