//! The layout of `-h` and `--help`.

use super::{read, recoup};

const COMMANDS: [&str; 9] =
    ["", "run", "check", "plan", "explore", "observe", "watch", "accept", "gameday start"];

fn help(line: &str, columns: usize) -> String {
    let dir = tempfile::tempdir().unwrap();
    let words: Vec<&str> = line.split_whitespace().collect();
    let output = recoup(dir.path(), &words).env("COLUMNS", columns.to_string()).output().unwrap();
    let (code, stdout, stderr) = read(&output);
    assert_eq!(code, 0, "{line}: {stderr}");
    stdout
}

fn assert_in_order(text: &str, parts: &[&str]) {
    let positions: Option<Vec<usize>> = parts.iter().map(|part| text.find(*part)).collect();
    assert!(positions.is_some_and(|positions| positions.is_sorted()), "{parts:?}:\n{text}");
}

#[test]
fn the_short_help_fits_on_a_screen() {
    for command in COMMANDS {
        let text = help(&format!("{command} -h"), 100);
        assert!(text.lines().count() <= 32, "{text}");
    }
    assert_in_order(&help("-h", 100), &["Main commands:", "  run ", "  check ", "More commands:", "doctor"]);
}

#[test]
fn the_help_wraps_at_the_terminal_width_or_at_100_columns() {
    for command in COMMANDS {
        for columns in [80, 200] {
            let text = help(&format!("{command} --help"), columns);
            assert!(text.lines().all(|line| line.chars().count() <= columns.min(100)), "{text}");
        }
    }
}

#[test]
fn common_options_come_before_the_groups() {
    let parts = ["\nOptions:", "--rerun-failed", "\nCluster:", "\nExisting cluster:", "\nPermissions:"];
    assert_in_order(&help("run --help", 100), &parts);
}

#[test]
fn observe_lists_its_exit_codes_by_precedence() {
    let parts = ["the first match applies", "\n  1 ", "\n  130 ", "\n  N ", "\n  3 ", "\n  0 "];
    assert_in_order(&help("observe --help", 100), &parts);
}
