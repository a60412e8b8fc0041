//! The commands that recoup's messages recommend.
//!
//! Messages build commands only from [`Remedy`]. A CLI test parses every variant, so no message can recommend
//! a command that does not exist.

use std::{
    fmt,
    path::{Path, PathBuf},
};

/// A recommended command. Its `Display` can be pasted into a shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Checks whether this host can run real clusters.
    Doctor,
    /// Undoes the faults that killed runs left behind. Holds the runs directory if it is not the default.
    Heal(Option<PathBuf>),
    /// Also undoes the faults that killed runs left on the cluster of this kubeconfig context.
    HealContext(String),
    /// Lists the experiments.
    List,
    /// Lists the clusters with their owners.
    ClusterList,
    /// Creates a cluster.
    ClusterUp {
        /// The cluster's profile.
        profile: String,
        /// The cluster's name, if it is not the profile's default.
        name: Option<String>,
    },
    /// Deletes the cluster with that name, which recoup created.
    ClusterDown(String),
    /// Shows predictions from the settings of an existing kind cluster.
    PlanOfKind,
    /// Saves the image of recoup's own pods to an archive, to be pushed to a registry.
    ImageSave,
    /// Prints the RBAC permissions needed to observe a cluster.
    Permissions,
    /// Runs experiments.
    Run(RunOn),
    /// Runs the experiments of a suite file.
    RunFile(PathBuf),
    /// Runs the experiments that did not pass in the run with this directory.
    RerunFailed(PathBuf),
    /// Runs that experiment on the hardened profile.
    RunHardened(String),
    /// Runs the experiments of an acceptance file.
    Accept(PathBuf),
    /// Runs experiments continuously, with these arguments.
    Watch(Vec<String>),
    /// Starts a game day.
    GameStart,
    /// Records a note from the team during a game day.
    GameNote(String),
    /// Gives the team a hint during a game day.
    GameHint,
    /// Stops a game day.
    GameStop,
    /// Checks the acceptance bundle in the current directory.
    Verify,
}

/// The cluster for [`Remedy::Run`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunOn {
    /// A real cluster, without a fallback to the simulation.
    Kind,
    /// The simulation.
    Simulation,
    /// The cluster with that name, which is created if it does not exist.
    Named(String),
    /// The cluster with that name, which recoup did not create.
    Adopted(String),
    /// A node image.
    Image(String),
    /// A Kubernetes version, for example `1.36`.
    Kubernetes(String),
    /// A real cluster, from a container.
    InContainer,
}

impl Remedy {
    /// Undoes the faults that the run in `dir` left behind.
    pub fn heal_run(dir: &Path) -> Remedy {
        let runs = dir.parent().filter(|runs| !runs.as_os_str().is_empty());
        Remedy::Heal(Some(runs.unwrap_or_else(|| Path::new(".")).to_owned()))
    }

    /// Deletes the cluster with that name.
    pub fn cluster_down(name: &str) -> Remedy {
        Remedy::ClusterDown(name.to_owned())
    }

    /// The command's arguments, without `recoup`.
    pub fn arguments(&self) -> Vec<String> {
        let list = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        match self {
            Remedy::Doctor => list(&["doctor"]),
            Remedy::Heal(None) => list(&["heal"]),
            Remedy::Heal(Some(runs)) => list(&["heal", "--runs", &runs.to_string_lossy()]),
            Remedy::HealContext(name) => list(&["heal", "--context", name]),
            Remedy::List => list(&["list"]),
            Remedy::ClusterList => list(&["cluster", "list"]),
            Remedy::ClusterUp { profile, name: None } => list(&["cluster", "up", profile]),
            Remedy::ClusterUp { profile, name: Some(name) } => {
                list(&["cluster", "up", profile, "--name", name])
            }
            Remedy::ClusterDown(name) => list(&["cluster", "down", name]),
            Remedy::PlanOfKind => list(&["plan", "--cluster", "kind"]),
            Remedy::ImageSave => list(&["image", "save", "recoup.tar"]),
            Remedy::Permissions => list(&["permissions"]),
            Remedy::Run(RunOn::Kind) => list(&["run", "--cluster", "kind"]),
            Remedy::Run(RunOn::Simulation) => list(&["run", "--cluster", "sim"]),
            Remedy::Run(RunOn::Named(name)) => list(&["run", "--name", name]),
            Remedy::Run(RunOn::Adopted(name)) => list(&["run", "--adopt", name]),
            Remedy::Run(RunOn::Image(image)) => list(&["run", "--image", image]),
            Remedy::Run(RunOn::Kubernetes(version)) => list(&["run", "--kubernetes", version]),
            Remedy::Run(RunOn::InContainer) => list(&["run", "--in-container"]),
            Remedy::RerunFailed(run) => list(&["run", "--rerun-failed", &run.to_string_lossy()]),
            Remedy::RunFile(file) => list(&["run", &file.to_string_lossy()]),
            Remedy::Accept(file) => list(&["accept", &file.to_string_lossy(), "--out", "bundle"]),
            Remedy::RunHardened(id) => list(&["run", id, "--profile", "ha-hardened"]),
            Remedy::Watch(arguments) => [list(&["watch"]), arguments.clone()].concat(),
            Remedy::GameStart => list(&["gameday", "start"]),
            Remedy::GameNote(text) => list(&["gameday", "note", text]),
            Remedy::GameHint => list(&["gameday", "hint"]),
            Remedy::GameStop => list(&["gameday", "stop"]),
            Remedy::Verify => list(&["verify", "."]),
        }
    }

    /// An example of each variant, with names that need quotes in a shell.
    pub fn examples() -> Vec<Remedy> {
        let name = || "it's a \"$HOME\" name".to_owned();
        vec![
            Remedy::Doctor,
            Remedy::Heal(None),
            Remedy::Heal(Some(PathBuf::from("the runs/it's"))),
            Remedy::HealContext(name()),
            Remedy::List,
            Remedy::ClusterList,
            Remedy::ClusterUp { profile: "ha".to_owned(), name: None },
            Remedy::ClusterUp { profile: "ha".to_owned(), name: Some(name()) },
            Remedy::ClusterDown(name()),
            Remedy::PlanOfKind,
            Remedy::ImageSave,
            Remedy::Permissions,
            Remedy::Run(RunOn::Kind),
            Remedy::Run(RunOn::Simulation),
            Remedy::Run(RunOn::Named(name())),
            Remedy::Run(RunOn::Adopted(name())),
            Remedy::Run(RunOn::Image("kindest/node:v1.36.2@sha256:abc".to_owned())),
            Remedy::Run(RunOn::Kubernetes("1.36".to_owned())),
            Remedy::Run(RunOn::InContainer),
            Remedy::RerunFailed(PathBuf::from("the runs/1")),
            Remedy::RunFile(PathBuf::from("my suites/it's.yaml")),
            Remedy::Accept(PathBuf::from("my questions.yaml")),
            Remedy::RunHardened("etcd/member-loss".to_owned()),
            Remedy::Watch(vec![name(), "--interval".to_owned(), "5s..10s".to_owned()]),
            Remedy::GameStart,
            Remedy::GameNote(name()),
            Remedy::GameHint,
            Remedy::GameStop,
            Remedy::Verify,
        ]
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("recoup")?;
        self.arguments().iter().try_for_each(|word| write!(f, " {}", quoted(word)))
    }
}

/// Rewrites each recommended command in `message` to start with `cargo recoup`, for users who run recoup from
/// a source checkout.
pub fn through_cargo(message: &str) -> String {
    let mut text = message.to_owned();
    for (at, program) in message.rmatch_indices("recoup ") {
        let before = &message[..at];
        let after = &message[at + program.len()..];
        let word = after.split(|c: char| !c.is_alphanumeric() && c != '-').next().unwrap_or_default();
        let begins =
            before.is_empty() || before.ends_with([' ', '\n', '`', '(']) && !before.ends_with("cargo ");
        if begins && Remedy::examples().iter().any(|remedy| remedy.arguments()[0] == word) {
            text.insert_str(at, "cargo ");
        }
    }
    text
}

/// Quotes and joins `words` into a command line that can be pasted into a shell.
pub fn command_line(words: &[impl AsRef<str>]) -> String {
    let words: Vec<String> = words.iter().map(|word| quoted(word.as_ref())).collect();
    words.join(" ")
}

/// Quotes a word for a POSIX shell.
pub fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,@%+".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Adding a kind of remedy breaks either this match or the test below.
    fn kind(remedy: &Remedy) -> usize {
        match remedy {
            Remedy::Doctor => 0,
            Remedy::Heal(_) => 1,
            Remedy::List => 2,
            Remedy::ClusterList => 3,
            Remedy::ClusterUp { .. } => 4,
            Remedy::ClusterDown(_) => 5,
            Remedy::PlanOfKind => 6,
            Remedy::Run(RunOn::Kind) => 7,
            Remedy::Run(RunOn::Simulation) => 8,
            Remedy::Run(RunOn::Named(_)) => 9,
            Remedy::Run(RunOn::Adopted(_)) => 10,
            Remedy::Run(RunOn::Image(_)) => 11,
            Remedy::Run(RunOn::Kubernetes(_)) => 12,
            Remedy::Verify => 13,
            Remedy::HealContext(_) => 14,
            Remedy::Run(RunOn::InContainer) => 15,
            Remedy::Permissions => 16,
            Remedy::ImageSave => 17,
            Remedy::RunFile(_) => 18,
            Remedy::Accept(_) => 19,
            Remedy::RunHardened(_) => 20,
            Remedy::Watch(_) => 21,
            Remedy::GameStart => 22,
            Remedy::GameNote(_) => 23,
            Remedy::GameHint => 24,
            Remedy::GameStop => 25,
            Remedy::RerunFailed(_) => 26,
        }
    }

    #[test]
    fn there_is_an_example_of_every_remedy() {
        let kinds: BTreeSet<usize> = Remedy::examples().iter().map(kind).collect();
        assert_eq!(kinds, (0..=26).collect());
    }

    #[test]
    fn only_remedies_go_through_cargo_and_only_once() {
        for remedy in Remedy::examples() {
            assert_eq!(
                through_cargo(&format!("{remedy}, `{remedy}`")),
                format!("cargo {remedy}, `cargo {remedy}`")
            );
        }
        let others = "recoup runs `cargo recoup heal` and ./recoup list";
        assert_eq!(through_cargo(others), others);
    }

    #[test]
    fn a_remedy_is_written_for_a_shell() {
        assert_eq!(Remedy::cluster_down("recoup-ha").to_string(), "recoup cluster down recoup-ha");
        assert_eq!(Remedy::cluster_down("it's").to_string(), r"recoup cluster down 'it'\''s'");
        let of_run = |dir: &str| Remedy::heal_run(Path::new(dir)).to_string();
        assert_eq!(of_run("recoup-runs/20260131T120000Z-42"), "recoup heal --runs recoup-runs");
        assert_eq!(of_run("my runs/1"), "recoup heal --runs 'my runs'");
        assert_eq!(of_run("1"), "recoup heal --runs .");
    }
}
