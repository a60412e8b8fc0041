//! The command to try after an inconclusive check.

use recoup_model::{
    result::{CheckResult, NextStep, TrialOutcome, Verdict},
    suite::LocalProcess,
};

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

/// Returns the command that is likeliest to give a verdict, if the check has none. `arguments` are those of this check.
pub(super) fn suggest(check: &CheckResult, mut arguments: Vec<String>) -> Option<NextStep> {
    if check.verdict() != Verdict::Inconclusive {
        return None;
    }
    let rest = arguments.split_off(arguments.iter().position(|word| word == "--").unwrap_or(arguments.len()));
    let mut line = CommandLine { options: arguments, rest };
    let unsettled = [TrialOutcome::NotRepeated, TrialOutcome::Undecided, TrialOutcome::Unmeasured]
        .into_iter()
        .flat_map(|outcome| check.with(outcome));
    let unsettled: Vec<&str> = unsettled.map(|trial| trial.id.trim_start_matches("check/")).collect();
    let has_learned = check.doubts.is_empty() && !check.trials.is_empty();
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
        line = CommandLine {
            options: ["check", &check.file, "--allow-programs"].map(str::to_owned).into(),
            rest: Vec::new(),
        };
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
        suggest(&check, arguments.split(' ').map(str::to_owned).collect()).unwrap().command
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
    fn secrets_are_hidden() {
        assert!(
            !command(&[], "", "check . --set a=hunter --set=b=hunter -- manager --password hunter")
                .contains("hunter")
        );
    }
}
