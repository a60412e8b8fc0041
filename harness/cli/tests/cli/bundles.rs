//! `recoup verify` exits with 0 only for an unmodified bundle, whichever version of recoup wrote it.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use super::{releases::SAMPLES, run_recoup};

/// Applies `change` to a copy of a release's bundle, and returns the exit code and output of `recoup verify`.
fn verify(change: impl FnOnce(&Path)) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    for file in fs::read_dir(format!("{SAMPLES}/0dee392d/bundle")).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), dir.path().join(file.file_name())).unwrap();
    }
    change(dir.path());
    let (code, stdout, stderr) = run_recoup(dir.path(), &["verify", "."]);
    (code, stdout + &stderr)
}

fn shell(dir: &Path, script: &str) {
    assert!(Command::new("sh").args(["-c", script]).current_dir(dir).status().unwrap().success());
}

fn write_sums(dir: &Path) {
    shell(dir, "rm SHA256SUMS; sums=$(sha256sum *); echo \"$sums\" > SHA256SUMS");
}

/// Like [`verify`], but replaces `from` with `to` in the file `name`, and recomputes the checksums.
fn edited(name: &str, from: &str, to: &str) -> (i32, String) {
    verify(|dir| {
        let text = fs::read_to_string(dir.join(name)).unwrap();
        assert!(text.contains(from), "{name} has no {from}");
        fs::write(dir.join(name), text.replace(from, to)).unwrap();
        write_sums(dir);
    })
}

fn edit_record(dir: &Path, edit: impl FnOnce(&str) -> String) {
    let record = dir.join("events.jsonl.zst");
    let text = String::from_utf8(zstd::decode_all(fs::File::open(&record).unwrap()).unwrap()).unwrap();
    fs::write(&record, zstd::encode_all(edit(&text).as_bytes(), 0).unwrap()).unwrap();
    write_sums(dir);
}

#[test]
fn an_unmodified_bundle_of_another_version_verifies_whatever_its_wording() {
    let (code, text) = verify(|_| ());
    assert!(code == 0 && text.ends_with("SIMULATED answers to the acceptance questions: 1 yes\n"), "{text}");
    let (code, text) = edited("README.md", "shows each experiment", "has every experiment");
    assert!(code == 0 && text.contains("README.md") && text.contains("the wording was not"), "{text}");
}

#[test]
fn a_changed_bundle_of_another_version_fails_despite_new_checksums() {
    for (name, from, to) in [
        ("README.md", "| yes |", "| NO |"),
        ("README.md", "SIMULATED", "real"),
        ("report.html", "<td>yes</td>", "<td>unclear</td>"),
        ("junit_01.xml", "<skipped", "<failure"),
        ("results.json", "\"attempts\":", "\"attempts\":1"),
        ("results.json", "\"simulated\":true", "\"simulated\":false"),
        ("results.json", "\"verdict\":\"pass\"", "\"verdict\":\"fail\""),
        ("results.json", "{", "["),
        ("fingerprint.json", "v1.33.0", "v1.36.0"),
        ("PRODUCT.yaml", "Example Ltd", "Other Ltd"),
    ] {
        let (code, text) = edited(name, from, to);
        assert!(
            code == 1 && text.starts_with(name) && text.lines().count() == 1,
            "{name}, {to}: {code} {text}"
        );
    }
    // These edits are inconclusive, because the other version may have formatted the text differently.
    for (name, from, to) in [
        ("README.md", "1.33 s", "0.33 s"),
        ("report.html", "1.33 s", "0.33 s"),
        ("README.md", "# Example Ltd", "# Other Ltd"),
        ("README.md", "Do writes continue", "Does everything continue"),
    ] {
        let (code, text) = edited(name, from, to);
        assert!(code == 3 && text.starts_with(name) && text.contains("use recoup 0.1.0"), "{text}");
    }
}

#[test]
fn a_recorded_verdict_that_the_samples_do_not_support_is_not_verified() {
    let (code, text) =
        verify(|dir| edit_record(dir, |text| text.replacen("\"within\":\"1m\"", "\"within\":\"1ms\"", 1)));
    assert!(code == 3 && text.contains("PASS, and the record gives etcd/leader-loss/kill: FAIL"), "{text}");
    let (code, text) =
        verify(|dir| edit_record(dir, |text| text.trim_end().rsplit_once('\n').unwrap().0.to_owned()));
    assert!(code != 0 && text.contains("the record is incomplete"), "{text}");
}

#[test]
fn checksums_do_not_make_other_files_part_of_a_bundle() {
    for name in ["certificate.pdf", "events.jsonl"] {
        let added = verify(|dir| {
            fs::write(dir.join(name), "x").unwrap();
            write_sums(dir);
        });
        assert_eq!(added, (1, format!("{name} was added\n")));
    }
    for line in ["certified", "0000  README.md"] {
        let (code, text) = verify(|dir| shell(dir, &format!("echo '{line}' >> SHA256SUMS")));
        assert!(code == 1 && text.starts_with("SHA256SUMS was changed: line 9"), "{text}");
    }
    assert_eq!(verify(|dir| shell(dir, "rm *")), (1, "SHA256SUMS is missing\n".to_owned()));
}

#[test]
fn only_regular_files_are_read_and_within_limits() {
    for name in ["README.md", "SHA256SUMS", "events.jsonl.zst"] {
        let rejected = (1, format!("{name} is not a regular file\n"));
        let linked = verify(|dir| {
            fs::remove_file(dir.join(name)).unwrap();
            symlink(format!("{SAMPLES}/0dee392d/bundle/{name}"), dir.join(name)).unwrap();
        });
        assert_eq!(linked, rejected);
        assert_eq!(verify(|dir| shell(dir, &format!("rm {name} && mkfifo {name}"))), rejected);
    }
    let (code, text) =
        verify(|dir| fs::File::create(dir.join("report.html")).unwrap().set_len(1 << 31).unwrap());
    assert!(code == 6 && text.contains("at most 1000 files and 1 GiB"), "{text}");
}
