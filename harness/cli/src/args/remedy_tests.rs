//! Commands in messages and in the documentation must exist.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use clap::{CommandFactory, Parser, error::ErrorKind};
use recoup_model::remedy::Remedy;

use crate::args::Cli;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Parses a command line as a shell and then recoup would.
fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(shlex::split(line).unwrap_or_else(|| panic!("no shell can split {line:?}")))
}

#[test]
fn every_printed_remedy_is_a_valid_command() {
    for remedy in Remedy::examples() {
        let line = remedy.to_string();
        assert_eq!(shlex::split(&line).map(|words| words[1..].to_vec()), Some(remedy.arguments()), "{line}");
        if let Err(error) = parse(&line) {
            panic!("`{line}` is printed as a remedy, but does not parse: {error}");
        }
    }
    assert!(parse("the name is positional").is_err(), "as it was printed once");
    assert!(parse("the directory needs --runs").is_err(), "as it was printed once");
    assert!(parse("the option is --kubernetes").is_err(), "as it was printed once");
}

/// The files under a directory whose names have this suffix, sorted. Build output is excluded.
fn files(below: &Path, end: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(below).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("target") {
            found.extend(files(&path, end));
        } else if path.to_string_lossy().ends_with(end) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// The sources of everything that users run, without comments and unit tests.
fn sources() -> Vec<(PathBuf, String)> {
    let root = root();
    let mut all = Vec::new();
    for path in
        ["harness", "clusters", "tests", "scripts"].iter().flat_map(|top| files(&root.join(top), ".rs"))
    {
        let name = path.strip_prefix(&root).unwrap().to_owned();
        let is_test =
            name.to_string_lossy()[1..].contains("/tests/") || name.to_string_lossy().ends_with("tests.rs");
        if !is_test {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let lines = code.lines().map(str::trim_start).filter(|line| !line.starts_with("//"));
            // Join string literals that continue after a backslash.
            all.push((name, lines.collect::<Vec<_>>().join("\n").replace("\\\n", "")));
        }
    }
    all
}

/// The subcommands that a text names after `recoup`.
fn commands_in(text: &str) -> Vec<&str> {
    let words = text.split("recoup ").skip(1);
    let words = words.filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '-').next());
    // In a message, "recoup version" is a noun phrase.
    words.filter(|word| *word != "version" && Cli::command().find_subcommand(word).is_some()).collect()
}

#[test]
fn no_message_names_a_command_outside_of_the_remedies() {
    assert_eq!(
        commands_in("run: recoup heal {dir}, or `recoup cluster down`; recoup itself"),
        ["heal", "cluster"]
    );
    let mut found = Vec::new();
    for (path, code) in sources() {
        if !path.ends_with("harness/model/src/remedy.rs") {
            let named = code.lines().filter(|line| !commands_in(line).is_empty());
            found.extend(named.map(|line| format!("{}: {line}", path.display())));
        }
    }
    assert!(found.is_empty(), "write these with recoup_model::remedy::Remedy:\n{}", found.join("\n"));
}

/// All long options, of any subcommand.
fn options(command: &clap::Command) -> BTreeSet<String> {
    let mut all: BTreeSet<String> =
        command.get_arguments().filter_map(|argument| argument.get_long()).map(str::to_owned).collect();
    all.extend(command.get_subcommands().flat_map(options));
    all
}

#[test]
fn every_option_in_a_message_of_the_command_line_exists() {
    let mut cli = Cli::command();
    // Building the command adds --help and --version.
    cli.build();
    let known = options(&cli);
    let mut unknown = Vec::new();
    for (path, code) in sources() {
        // The options of Docker and of libtest.
        if path.ends_with("container.rs")
            || path.ends_with("library/reaper.rs")
            || !["harness/cli", "harness/runner", "harness/engine"].iter().any(|top| path.starts_with(top))
        {
            continue;
        }
        for line in code.lines() {
            for word in line.split(|c: char| !c.is_ascii_alphanumeric() && c != '-') {
                if let Some(option) = word.strip_prefix("--")
                    && !option.trim_matches('-').is_empty()
                    && !known.contains(option)
                {
                    unknown.push(format!("{}: --{option} in {line}", path.display()));
                }
            }
        }
    }
    assert!(unknown.is_empty(), "{}", unknown.join("\n"));
}

#[test]
fn every_variable_in_a_message_is_read_by_something() {
    let mut read = BTreeSet::new();
    let mut named = BTreeSet::new();
    for (_, text) in sources().into_iter().chain(documents()) {
        // cargo sets those that begin with `DEP_`.
        for (at, _) in text.match_indices("RECOUP_").filter(|(at, _)| !text[..*at].ends_with("DEP_")) {
            let name =
                text[at..].split(|c: char| !c.is_ascii_uppercase() && c != '_').next().unwrap_or_default();
            // A string literal that contains only the name means that the code reads the variable.
            let is_read = text[..at].ends_with('"') && text[at + name.len()..].starts_with('"');
            let names = if is_read { &mut read } else { &mut named };
            names.insert(name.to_owned());
        }
    }
    // These variables are read by crate tests and by scripts, which `sources` omits.
    read.extend(
        ["RECOUP_TEST_CLUSTER", "RECOUP_SWEEPS", "RECOUP_RELEASE_SAMPLES", "RECOUP_KERNEL_PACKAGE"]
            .map(str::to_owned),
    );
    let unread: Vec<_> = named.difference(&read).collect();
    assert!(unread.is_empty(), "nothing reads {unread:?}");
}

#[test]
fn every_message_that_the_documentation_explains_exists() {
    let page = fs::read_to_string(root().join("docs/guide/troubleshooting.md")).unwrap();
    // The rest of the page explains cargo's messages.
    let (page, _) = page.split_once("## Building").unwrap();
    let mut sources = sources();
    sources.retain(|(path, _)| !path.starts_with("tests"));
    let messages = page.lines().filter_map(|line| line.strip_prefix("| `")?.split(" | ").next());
    let messages: Vec<&str> = messages.map(|cell| cell.trim_matches(['`', ' '])).collect();
    for message in &messages {
        for part in message.split('…').map(str::trim) {
            assert!(sources.iter().any(|(_, code)| code.contains(part)), "no message contains {part:?}");
        }
    }
    assert!(messages.len() > 10, "{messages:?}");
}

/// The documentation, and the examples of `recoup --help`.
fn documents() -> Vec<(PathBuf, String)> {
    let root = root();
    let mut paths: Vec<PathBuf> = [
        "README.md",
        "CONTRIBUTING.md",
        "suites/README.md",
        "harness/cli/src/args/observe-help.txt",
        "harness/cli/src/args/baseline-help.txt",
    ]
    .map(|name| root.join(name))
    .into();
    paths.extend(files(&root.join("docs"), ".md"));
    let pages = paths.into_iter().map(|path| (path.clone(), fs::read_to_string(path).unwrap()));
    pages.chain([("--help".into(), Cli::command().render_long_help().to_string())]).collect()
}

/// Command lines in a Markdown text: lines of code blocks, fenced or indented, and code within sentences.
fn code(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut fenced = false;
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            fenced = !fenced;
        } else if fenced || line.starts_with("    ") {
            found.push(line.trim().to_owned());
        } else {
            found.extend(line.split('`').skip(1).step_by(2).map(str::to_owned));
        }
    }
    found.iter().flat_map(|line| line.split("&&")).map(|part| part.trim().to_owned()).collect()
}

#[test]
fn every_command_in_the_documentation_parses() {
    let mut parsed = 0;
    for (path, text) in documents() {
        for line in code(&text) {
            // Strip the `cargo` of the alias `cargo recoup`, and any trailing comment.
            let line = line.strip_prefix("cargo ").unwrap_or(&line).split(" # ").next().unwrap_or_default();
            if !line.starts_with("recoup ") || line.starts_with("recoup = ") {
                continue;
            }
            match parse(line).map_err(|error| (error.kind(), error)) {
                Ok(_) => parsed += 1,
                // The text mentions only the command's name, for example "`recoup compare` says whether".
                Err((
                    ErrorKind::MissingRequiredArgument | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
                    _,
                )) => {}
                Err((_, error)) => panic!("{}: `{line}`: {error}", path.display()),
            }
        }
    }
    assert!(parsed > 10, "only {parsed} commands were found");
}
