//! The command to try after an inconclusive check.

use std::path::Path;

use recoup_model::{
    result::{CheckResult, NextStep, TrialOutcome, Verdict},
    suite::{ApplicationFile, LocalProcess, SetupStep},
};

use crate::{args::RunOptions, commands::replay::Flags, input::user_file};

const SIMULATE: &str = "--simulate-operands";
/// Text in kubelet and scheduler events which shows that a pod cannot start. The image errors are defined in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/images/types.go>.
const CANNOT_START: [&str; 4] = ["ErrImage", "ImagePullBackOff", "Failed to pull", "FailedScheduling"];

/// The arguments of this check.
struct CommandLine {
    options: Vec<String>,
    /// `--` and the operator's command, if there is one.
    rest: Vec<String>,
}

impl CommandLine {
    fn has(&self, option: &str) -> bool {
        self.options.iter().any(|word| word.split('=').next() == Some(option))
    }

    /// Sets `option` to `value`, and removes any earlier occurrences.
    fn replace(&mut self, option: &str, value: String) {
        while let Some(index) = self.options.iter().position(|word| word == option) {
            self.options.drain(index..self.options.len().min(index + 2));
        }
        self.options.retain(|word| !word.starts_with(&format!("{option}=")));
        self.options.extend([option.to_owned(), value]);
    }

    /// The result of a check is often published, so passwords and the values of a chart are hidden.
    fn without_secrets(mut self) -> String {
        let mut follows_set = false;
        for word in &mut self.options {
            let start = if word.starts_with("--set=") { "--set=".len() } else { 0 };
            if (follows_set || start > 0)
                && let Some(end) = word[start..].find('=')
            {
                word.replace_range(start + end.., "=VALUE");
            }
            follows_set = word == "--set";
        }
        let command = [vec!["recoup".to_owned()], self.options, self.rest].concat();
        LocalProcess { command, ..LocalProcess::default() }.line_without_secrets()
    }
}

/// Whether an application runs commands, which needs `--allow-programs`.
fn runs_commands(file: &ApplicationFile) -> bool {
    let setup: &[SetupStep] = &file.spec.setup;
    setup.iter().any(|step| step.process().is_some())
        || setup
            .iter()
            .filter_map(SetupStep::applied)
            .any(|apply| apply.helm.is_some() || apply.kustomize.is_some())
        || file.spec.streams.values().any(|stream| stream.exec.is_some())
}

/// The arguments that check the Application file at `path` on the same cluster as this check.
fn arguments_for_file(path: &str, options: &RunOptions) -> Vec<String> {
    // A file with redacted values may not load until the user has filled them in.
    let allow_programs =
        user_file::application(Path::new(path)).map_or(options.allow_programs, |file| runs_commands(&file));
    let flags = Flags::replay_check(options, allow_programs).with_runs_and_cleanup(options);
    [vec!["check".to_owned(), path.to_owned()], flags.words()].concat()
}

/// Suggests the command that is most likely to give a verdict, if the check was inconclusive. `options` are
/// the check's effective options, and `arguments` its command line.
pub(super) fn suggest(
    check: &CheckResult,
    options: &RunOptions,
    mut arguments: Vec<String>,
) -> Option<NextStep> {
    if check.verdict() != Verdict::Inconclusive {
        return None;
    }
    let rest = arguments.split_off(arguments.iter().position(|word| word == "--").unwrap_or(arguments.len()));
    let mut line = CommandLine { options: arguments, rest };
    let unsettled = [TrialOutcome::NotRepeated, TrialOutcome::Undecided, TrialOutcome::Unmeasured]
        .into_iter()
        .flat_map(|outcome| check.with(outcome));
    let unsettled: Vec<&str> = unsettled.map(|trial| trial.id.trim_start_matches("check/")).collect();
    let has_learned = check.inconclusive_reasons.is_empty() && !check.trials.is_empty();
    let is_own_cluster = !line.has("--adopt") && !line.has("--disrupt");
    let cannot_start =
        check.last_errors.iter().any(|text| CANNOT_START.iter().any(|words| text.contains(words)));
    let purpose = if has_learned && !line.has("--for") && check.missing().any(|trial| trial.detail.is_empty())
    {
        let (measured, required) = check.coverage();
        if line.has("--shard") {
            line.replace("--for", "2h".to_owned());
            "Use more shards, or allow more time:"
        } else {
            line.replace("--shard", format!("1/{}", required.div_ceil(measured.max(1)) + 1));
            "Split the trials into shards, and merge their results. The first shard is:"
        }
    } else if has_learned && !unsettled.is_empty() {
        line.replace("--only", unsettled.join(","));
        "Run the flaky and undecided trials again:"
    } else if has_learned {
        return None;
    } else if line.has(SIMULATE) && !check.last_errors.is_empty() {
        line.options.retain(|word| word != SIMULATE);
        "If the operator connects to its pods, run the check with real pods:"
    } else if cannot_start && is_own_cluster {
        line.options.push(SIMULATE.to_owned());
        "Some pods cannot start. Load their images with --load-image, or simulate the pods:"
    } else if !check.file.is_empty() {
        line = CommandLine { options: arguments_for_file(&check.file, options), rest: Vec::new() };
        "Fix the cause, or edit the samples and the exercise in the Application file and run:"
    } else {
        if !line.has("--verbose") && !line.has("-v") {
            line.options.push("--verbose".to_owned());
        }
        "Fix the cause above. To see each step of the installation, run:"
    };
    Some(NextStep { purpose: purpose.to_owned(), command: line.without_secrets() })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::args::Run;

    fn command(outcomes: &[&str], log: &str, arguments: &str) -> String {
        let trial = |outcome: &&str| {
            serde_json::from_value(json!({"id": "check/a", "group": "", "fault": "", "outcome": outcome}))
                .unwrap()
        };
        let check = CheckResult {
            trials: outcomes.iter().map(trial).collect(),
            last_errors: vec![log.to_owned()],
            problem: Some(String::new()),
            ..CheckResult::default()
        };
        let options = Run::from_flags("").options;
        suggest(&check, &options, arguments.split(' ').map(str::to_owned).collect()).unwrap().command
    }

    #[test]
    fn the_new_option_comes_before_the_operators_command() {
        assert_eq!(
            command(&["harmless", "notTried"], "", "check . -- manager"),
            "recoup check . --shard 1/3 -- manager"
        );
        assert_eq!(command(&["notRepeated"], "", "check . --only drains"), "recoup check . --only a");
        assert_eq!(command(&[], "Warning ErrImagePull", "check ."), "recoup check . --simulate-operands");
    }

    #[test]
    fn an_application_file_keeps_the_cluster_options_and_allows_commands_only_if_it_runs_some() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("shop.yaml").display().to_string();
        let cluster = "--disrupt staging --kubeconfig k";
        let options = Run::from_flags(&format!("{cluster} --allow-programs")).options;
        for (step, consent) in [
            ("apply: {files: [deploy]}", ""),
            ("apply: {kustomize: deploy}", " --allow-programs"),
            ("apply: {files: [crds]}\n    - process: {command: [manager]}", " --allow-programs"),
        ] {
            let head = "apiVersion: recoup/v1\nkind: Application\nmetadata: {name: shop}";
            std::fs::write(&file, format!("{head}\nspec:\n  setup:\n    - {step}\n")).unwrap();
            user_file::application(Path::new(&file)).unwrap();
            let check =
                CheckResult { file: file.clone(), problem: Some(String::new()), ..CheckResult::default() };
            let command = suggest(&check, &options, Vec::new()).unwrap().command;
            assert!(command.ends_with(&format!("shop.yaml {cluster}{consent}")), "{command}");
        }
    }

    #[test]
    fn secrets_are_hidden() {
        assert!(
            !command(&[], "", "check . --set a=hunter --set=b=hunter -- manager --password hunter")
                .contains("hunter")
        );
    }
}
