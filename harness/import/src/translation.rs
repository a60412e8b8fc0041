//! Detects which tool a file belongs to, and translates the file into a suite.

use std::{collections::BTreeMap, fmt};

use recoup_model::{
    plan::from_suite::load,
    remedy::Remedy,
    yaml::{Problem, SuiteError, parse_untyped},
};

use crate::{
    chaos_toolkit,
    error::DraftError,
    krkn, powerfulseal,
    source::Source,
    suite,
    text::{comment, slug},
    unsupported,
};

/// The inputs of a translation that come from the command line.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Values of Chaos Toolkit's `configuration`, by their names.
    pub values: BTreeMap<String, String>,
    /// The name of the output file, for the command in the suite's header comment.
    pub suite_file: String,
}

/// A part of the input file that could not be translated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Untranslated {
    /// The line number, starting at 1.
    pub line: usize,
    /// The path of the field, or an empty string if an entire experiment was skipped.
    pub field: String,
    /// The reason why the part was not translated.
    pub why: String,
}

impl fmt::Display for Untranslated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.field.rsplit('.').next().filter(|key| !key.is_empty()).map(|key| format!("{key}: "));
        write!(f, "line {}: {}{}", self.line, key.unwrap_or_default(), self.why)
    }
}

/// The result of [`translate`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Translation {
    /// The tool that the file is for.
    pub tool: &'static str,
    /// The number of experiments in the suite.
    pub experiments: usize,
    /// The text of a valid suite file, unless there is no experiment.
    pub suite: String,
    /// The skipped parts, sorted by line.
    pub untranslated: Vec<Untranslated>,
}

/// Translates the text of a file.
///
/// # Errors
/// Fails if the text is not valid YAML or JSON, or does not belong to a supported tool.
pub fn translate(file: &str, text: &str, options: &Options) -> Result<Translation, SuiteError> {
    let sources: Vec<Source> = parse_untyped(file, text)?.into_iter().map(Source::new).collect();
    let roots: Vec<_> = sources.iter().map(Source::root).collect();
    let mut repeats = None;
    let (tool, drafts) = if roots.iter().any(powerfulseal::recognizes) {
        ("PowerfulSeal", powerfulseal::translate(&roots, &mut repeats))
    } else if roots.iter().any(chaos_toolkit::recognizes) {
        let known = roots.iter().filter(|root| chaos_toolkit::recognizes(root));
        ("Chaos Toolkit", known.map(|root| chaos_toolkit::translate(root, &options.values)).collect())
    } else if roots.iter().any(krkn::recognizes) {
        ("krkn", roots.iter().flat_map(krkn::translate).collect())
    } else {
        let explained = roots.iter().filter_map(|root| unsupported::explain(root.value));
        let problems: Vec<Problem> = explained.map(|message| Problem::of_file(file, message)).collect();
        if !problems.is_empty() {
            return Err(SuiteError(problems));
        }
        let message = "the file is not a PowerfulSeal policy, a Chaos Toolkit experiment or a krkn scenario";
        return Err(Problem::of_file(file, message).into());
    };
    let elsewhere: Vec<Untranslated> = roots.iter().flat_map(|root| root.unread()).collect();
    let mut untranslated = elsewhere.clone();
    let mut suites = Vec::new();
    let mut names = Vec::new();
    for (number, draft) in (1..).zip(&drafts) {
        let mut name = format!("imported/{}", slug(&draft.title, "experiment"));
        if names.contains(&name) {
            name += &format!("-{number}");
        }
        untranslated.extend(draft.untranslated.clone());
        match suite::write(draft, &name).and_then(checked) {
            Ok(text) => suites.push(text),
            Err(why) => {
                let why = format!("the experiment {:?} was skipped: {why}", draft.title);
                untranslated.push(Untranslated { line: draft.line, field: String::new(), why });
            }
        }
        names.push(name);
    }
    untranslated.sort();
    untranslated.dedup();
    let mut head = comment(
        0,
        &format!(
            "Translated from the {tool} file {file}. Comments explain where recoup behaves \
                  differently."
        ),
    );
    if let Some(repeats) = repeats {
        let command =
            Remedy::Watch([vec![options.suite_file.clone()], repeats.arguments(suites.len())].concat());
        head += &format!(
            "# The original runs repeatedly or on a schedule. To do the same, run:\n#   {}\n",
            command.to_string().replace(char::is_control, " ")
        );
    }
    let written = suites.concat();
    let is_written = |one: &&Untranslated| written.contains(&comment(0, &format!("NOT TRANSLATED, {one}")));
    head.extend(
        untranslated
            .iter()
            .filter(|one| !is_written(one))
            .map(|one| comment(0, &format!("NOT TRANSLATED, {one}"))),
    );
    Ok(Translation { tool, experiments: suites.len(), suite: head + &suites.join("---\n"), untranslated })
}

/// Returns the suite if it passes recoup's validation.
fn checked(suite: String) -> Result<String, DraftError> {
    load("", &suite)?;
    Ok(suite)
}
