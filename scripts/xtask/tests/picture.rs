//! `cargo xtask picture`, with a stand-in for the browser.

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

#[test]
fn google_chrome_takes_the_picture_if_there_is_no_chromium() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("report.html"), "<style></style>").unwrap();
    let browser = dir.path().join("google-chrome");
    fs::write(&browser, "#!/bin/sh\necho \"$@\" >\"$0.arguments\"\n").unwrap();
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o755)).unwrap();
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    let output = xtask.arg("picture").arg(dir.path()).env("PATH", dir.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let arguments = fs::read_to_string(dir.path().join("google-chrome.arguments")).unwrap();
    assert!(arguments.contains("--screenshot="), "{arguments}");
}
