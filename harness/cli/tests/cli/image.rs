//! `recoup image save`.

use std::fs;

use crate::{read, recoup};

#[test]
fn the_image_is_for_the_architecture_of_the_named_agent() {
    let dir = tempfile::tempdir().unwrap();
    let save = |agent: &[u8]| {
        fs::write(dir.path().join("agent"), agent).unwrap();
        let mut command = recoup(dir.path(), &["image", "save", "image.tar"]);
        read(&command.env("RECOUP_NODE_BIN", "agent").output().unwrap())
    };
    let (code, _, err) = save(b"a release archive, not unpacked");
    assert!(
        code != 0 && err.contains("RECOUP_NODE_BIN points to a file that is not a Linux binary"),
        "{code} {err}"
    );
    assert!(!dir.path().join("image.tar").exists());
    // An ELF header up to its `e_machine` field.
    let (code, out, err) = save(&[&b"\x7fELF\x02\x01"[..], &[0; 12], &[183, 0]].concat());
    assert!(code == 0 && err.contains("the image runs on arm64 nodes"), "{code} {err}");
    assert!(out.starts_with("recoup.local/workload:") && out.lines().count() == 1, "{out}");
}
