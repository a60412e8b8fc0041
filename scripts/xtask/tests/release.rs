//! Tests scripts/release, with fakes for cargo and for the binary that it builds.
#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::{env, fs, path::Path, process::Command};

/// A fake cargo that records its arguments, and writes the binary where cargo would.
const CARGO: &str = r#"echo "$@" >"$TEST_DIR/arguments"
to=$CARGO_TARGET_DIR/$(echo "$@" | sed -n 's/.*--target \([^ ]*\).*/\1/p')/release
mkdir -p "$to" && cp "$TEST_DIR/recoup" "$to""#;

/// A fake recoup that saves an image with an agent, and passes every run.
const RECOUP: &str = r#"[ "$1" = image ] || exit 0
mkdir 1a && echo agent >recoup-workload && tar -cf 1a/layer.tar recoup-workload && tar -cf "$3" 1a"#;

/// Runs the script with the arguments `arguments`, then `check` in the directory `out`. Returns the exit code and
/// all output.
fn release(arguments: &str, changed: &[(&str, &str)], check: &str) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().unwrap();
    for (name, script) in [("cargo", CARGO), ("recoup", RECOUP), ("ldd", "exit 1")].iter().chain(changed) {
        fs::write(dir.path().join(format!("{name}.txt")), format!("#!/bin/sh\n{script}\n")).unwrap();
    }
    // Let the shell create the executables. A file written here could still be open in another test's child
    // process.
    let script = format!(
        "for name in cargo recoup ldd; do install $name.txt $name; done; \"$0\" {arguments}; status=$?; \
         cd out && {check}; exit $status"
    );
    let output = Command::new("sh")
        .args(["-c", &script])
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../release"))
        .current_dir(&dir)
        .env("PATH", format!("{}:{}", dir.path().display(), env::var("PATH").unwrap()))
        .env("TEST_DIR", dir.path())
        .env("CARGO_TARGET_DIR", dir.path().join("builds"))
        .output()
        .unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn the_archive_has_both_programs_and_all_files_have_checksums() {
    let name = format!("recoup-{}-linux", env::consts::ARCH);
    let check = "sha256sum --check ./*linux.sha256 ./*.gz.sha256; tar -xvzf ./*.tar.gz -C ..; cat ../*/recoup-node ../arguments";
    for target in [String::new(), format!("--target {}-unknown-linux-musl", env::consts::ARCH)] {
        let (code, said) = release(&format!("{target} out"), &[], check);
        assert_eq!(code, Some(0), "{said}");
        let files =
            ["", "LICENSE", "README.md", "recoup", "recoup-node"].map(|file| format!("{name}/{file}\n"));
        let expected = format!("{name}: OK\n{name}.tar.gz: OK\n{}agent\n", files.concat());
        assert!(said.contains(&expected), "{said}");
        assert!(said.contains(&format!("{target} -- -C target-feature=+crt-static")), "{said}");
    }
}

#[test]
fn a_program_that_would_not_work_is_not_packed() {
    let fails_runs = RECOUP.replace("exit 0", "exit 1");
    for (broken, why) in [
        (("recoup", "[ \"$1\" != image ]"), "would only simulate clusters"),
        (("recoup", &*fails_runs), "does not pass on the simulation"),
        (("ldd", "echo 'libc.so.6 => /lib/libc.so.6'"), "recoup is not static"),
    ] {
        let (code, said) = release("out", &[broken], "echo \"files: $(ls).\"");
        assert!(code == Some(1) && said.contains(why) && said.contains("files: ."), "{said}");
    }
}

#[test]
fn wrong_arguments_are_rejected_before_the_build() {
    let no_build = [("cargo", "exit 99")];
    for (arguments, expected, why) in [
        ("--target", 2, "usage: "),
        ("--help", 2, "usage: "),
        ("a b", 2, "usage: "),
        ("--target s390x-unknown-linux-gnu out", 1, "build it on a matching host"),
    ] {
        let (code, said) = release(arguments, &no_build, "true");
        assert!(code == Some(expected) && said.contains(why), "{arguments}: {code:?} {said}");
    }
}
