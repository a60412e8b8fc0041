//! The layout of the help: groups of commands, and groups of options.

use std::fmt::Write as _;

use clap::{Subcommand as _, builder::Styles};

use super::Command;

/// The help wraps at this column, or at the terminal's width if that is smaller.
pub(super) const MAX_WIDTH: usize = 100;

/// Each heading with its commands. `-h` describes only the first group.
const GROUPS: &[(&str, &[&str])] = &[
    ("Main commands", &["run", "check"]),
    ("Experiments", &["list", "plan", "init", "import", "explore"]),
    ("Results", &["report", "compare", "merge", "baseline", "judge"]),
    ("Clusters", &["doctor", "cluster", "heal"]),
    ("Existing clusters", &["observe", "watch", "permissions", "image"]),
    ("Teams and products", &["gameday", "accept", "verify"]),
    ("Other", &["version", "help", "completions", "man"]),
];

/// The common options of each command that has many. They come first, and `-h` shows no others.
const COMMON_OPTIONS: &[(&str, &[&str])] = &[
    ("run", &["all", "rerun-failed", "kubernetes", "app", "repeat", "fail-fast", "cluster"]),
    ("plan", &["output", "smoke", "app", "cluster"]),
    ("check", &["load-image", "use-image", "namespace", "values", "for", "only", "list", "dry-run"]),
    ("explore", &["for", "focus", "only", "kubernetes", "jobs", "scenarios"]),
    ("observe", &["for", "max-outage", "url", "context", "kubeconfig", "read-only", "workloads"]),
    ("watch", &["for", "interval", "objective", "listen", "disrupt"]),
    ("accept", &["out", "from", "kubernetes", "disrupt", "allow-driver"]),
    ("start", &["limit", "seed", "disrupt"]),
    ("heal", &["context", "kubeconfig", "driver"]),
    ("doctor", &["kubernetes", "output"]),
];

/// The headings for the remaining options of those commands, in display order.
const OPTION_GROUPS: &[(&str, &[&str])] = &[
    ("Selection", &["all", "smoke", "rerun-failed", "shard"]),
    ("Application and setup", &["app", "set", "prerequisite", "simulate-operands", "setup"]),
    ("Schedule", &["rounds", "random", "hours", "days", "time-zone"]),
    ("Guards", &["guard", "guard-outage", "stop-if", "prometheus"]),
    (
        "Cluster",
        &[
            "cluster",
            "kubernetes",
            "image",
            "profile",
            "kind-config",
            "add-nodes",
            "name",
            "upgrade-to",
            "ingress-class",
            "delete",
            "in-container",
        ],
    ),
    (
        "Existing cluster",
        &[
            "adopt",
            "disrupt",
            "kubeconfig",
            "context",
            "namespace",
            "workload-image",
            "image-pull-secret",
            "deliver-binary",
            "node-agent",
            "allow-node-loss",
            "allow-no-workers",
            "allow-api-outage",
            "allow-drain",
            "delete-emptydir-data",
            "full-failover",
            "accept-risks",
            "driver",
            "manifests",
        ],
    ),
    ("Execution", &["jobs", "repeat", "retries", "seed", "fail-fast", "keep-failed"]),
    (
        "Measurements and verdicts",
        &[
            "streams",
            "period",
            "timeout",
            "mesh",
            "budgets",
            "baseline",
            "strict",
            "known-issues",
            "no-state",
        ],
    ),
    ("Permissions", &["allow-programs", "allow-host-access", "allow-driver"]),
    ("Output", &["out", "runs", "keep-names", "keep-logs", "listen", "webhook", "state", "max-size"]),
];

/// The template of the top-level help. clap has no headings for subcommands, so `before-help` lists them.
pub(super) fn template() -> String {
    let styles = Styles::default();
    let header = styles.get_header();
    let start = "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}";
    format!("{start}{header}Options:{header:#}\n{{options}}{{after-help}}")
}

/// The commands for `-h`: the main commands with their summaries, and the names of the others.
pub(super) fn short_commands() -> String {
    let styles = Styles::default();
    let header = styles.get_header();
    let (main, others) = GROUPS.split_at(1);
    let mut text = format!("{}\n\n{header}More commands:{header:#}", describe(main));
    for (heading, names) in others {
        let _ = write!(text, "\n  {heading:20}{}", names.join(", "));
    }
    text
}

/// The commands for `--help`, each with its summary.
pub(super) fn long_commands() -> String {
    describe(GROUPS)
}

fn describe(groups: &[(&str, &[&str])]) -> String {
    // clap adds `help` only when it parses.
    let help = clap::Command::new("help").about("Print this message, or the help of a command");
    let all = Command::augment_subcommands(clap::Command::new("recoup")).subcommand(help);
    let header = all.get_styles().get_header();
    let literal = all.get_styles().get_literal();
    let width = all.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut text = String::new();
    for (heading, names) in groups {
        let _ = writeln!(text, "{header}{heading}:{header:#}");
        for name in *names {
            let about = all.find_subcommand(*name).and_then(clap::Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {about}");
        }
        text.push('\n');
    }
    text.trim_end().to_owned()
}

/// Groups the options of a command and of its subcommands. The commands share their option structs, but not
/// their common options, so attributes on the fields cannot do this.
pub(super) fn group_options(command: clap::Command) -> clap::Command {
    let mut command = command.mut_subcommands(group_options);
    let Some(&(_, common)) = COMMON_OPTIONS.iter().find(|(name, _)| *name == command.get_name()) else {
        return command;
    };
    for (order, long) in common.iter().enumerate() {
        command = change_option(command, long, |option| option.display_order(order));
    }
    for &(heading, options) in OPTION_GROUPS {
        for (order, long) in options.iter().enumerate() {
            if !common.contains(long) {
                command = change_option(command, long, |option| {
                    option.help_heading(heading).display_order(order).hide_short_help(true)
                });
            }
        }
    }
    // Only `--help` shows examples and exit codes.
    let details = command.get_after_help().cloned().unwrap_or_default();
    command
        .after_long_help(details)
        .after_help("These are the common options. Use --help to see all options.")
}

/// Changes the option with this long name, if the command has it. `mut_arg` also moves the option to the end,
/// which orders the headings: clap prints them in the order of their first options.
fn change_option(
    command: clap::Command,
    long: &str,
    change: impl FnOnce(clap::Arg) -> clap::Arg,
) -> clap::Command {
    let id: Option<clap::Id> = command
        .get_arguments()
        .find(|option| option.get_long() == Some(long))
        .map(clap::Arg::get_id)
        .cloned();
    match id {
        Some(id) => command.mut_arg(id, change),
        None => command,
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::args::Cli;

    fn all_commands(command: &clap::Command) -> Vec<&clap::Command> {
        command.get_subcommands().flat_map(all_commands).chain([command]).collect()
    }

    #[test]
    fn the_help_lists_every_visible_command_once() {
        let mut cli = Cli::command().term_width(MAX_WIDTH);
        cli.build();
        let help = cli.render_long_help().to_string();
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
    fn every_option_of_a_large_command_is_common_or_has_a_heading() {
        let cli = Cli::command();
        for command in all_commands(&cli) {
            let name = command.get_name();
            let ungrouped: Vec<&str> = command
                .get_arguments()
                .filter(|option| !option.is_hide_set() && option.get_help_heading().is_none())
                .filter_map(clap::Arg::get_long)
                .collect();
            match COMMON_OPTIONS.iter().find(|(known, _)| *known == name) {
                Some((_, common)) => assert_eq!(ungrouped, common.to_vec(), "{name}: update OPTION_GROUPS"),
                None => assert!(ungrouped.len() <= 6, "add {name} to COMMON_OPTIONS"),
            }
        }
    }

    #[test]
    fn every_option_has_a_one_line_summary() {
        // `--help` indents the summary by this number of columns.
        const INDENT: usize = 10;
        let cli = Cli::command();
        for option in all_commands(&cli).into_iter().flat_map(|command| command.get_arguments()) {
            let summary = option.get_help().unwrap().to_string();
            assert!(summary.chars().count() + INDENT <= MAX_WIDTH, "{summary}");
        }
    }
}
