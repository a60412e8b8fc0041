//! The layout of `recoup --help`: the commands in the groups of the manual, docs/SUMMARY.md.

use std::fmt::Write as _;

use clap::Subcommand as _;

use super::Command;

/// Each heading with its commands.
const GROUPS: &[(&str, &[&str])] = &[
    ("Start", &["doctor", "list", "plan", "run", "check", "report", "judge", "heal", "cluster"]),
    ("Write experiments", &["init", "import"]),
    ("Catch regressions", &["explore", "baseline", "compare", "merge"]),
    ("Test an existing cluster", &["observe", "watch", "permissions", "image"]),
    ("Test a team or a product", &["gameday", "accept", "verify"]),
    ("Help", &["help", "version", "completions", "man"]),
];

/// The template of the help. clap has no headings for subcommands, so the template contains their list.
pub(super) fn template() -> String {
    // clap adds `help` only when it parses.
    let help = clap::Command::new("help").about("Print this message, or the help of a command");
    let all = Command::augment_subcommands(clap::Command::new("recoup")).subcommand(help);
    let header = all.get_styles().get_header();
    let literal = all.get_styles().get_literal();
    let width = all.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut text = String::from("{before-help}{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (heading, names) in GROUPS {
        let _ = writeln!(text, "{header}{heading}:{header:#}");
        for name in *names {
            let about = all.find_subcommand(*name).and_then(clap::Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {about}");
        }
        text.push('\n');
    }
    let _ = writeln!(text, "{header}Options:{header:#}");
    text.push_str("{options}{after-help}");
    text
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn the_help_lists_every_visible_command_once() {
        let mut cli = Cli::command();
        cli.build();
        let help = cli.render_help().to_string();
        let visible = cli.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(clap::Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible, "each visible command belongs to one of GROUPS");
        for name in visible {
            let about = help.lines().find_map(|line| line.strip_prefix(&format!("  {name} ")));
            assert!(about.is_some_and(|about| !about.trim().is_empty()), "{name} is missing:\n{help}");
        }
        assert!(help.contains("--verbose") && help.contains("Exit codes:"), "{help}");
    }

    #[test]
    fn the_groups_are_parts_of_the_manual() {
        let contents = include_str!("../../../../docs/SUMMARY.md");
        for (heading, _) in GROUPS.iter().filter(|(heading, _)| *heading != "Help") {
            assert!(contents.contains(&format!("\n# {heading}\n")), "{heading}");
        }
    }
}
