//! The flags that a suggested command needs to repeat part of the current run.

use std::{env, ffi::OsStr, fmt, iter, path::Path};

use recoup_model::remedy::quoted;

use super::container::IMAGE_VARIABLE;
use crate::args::{DEFAULT_RUNS, RunOptions};

/// Command-line flags with their values. `Display` puts a space before each word, and quotes it for a shell.
#[derive(Default)]
pub struct Flags(Vec<(String, Option<String>)>);

impl Flags {
    /// The flags that let recoup disrupt a particular cluster, or run a particular image or executable.
    pub fn access(options: &RunOptions) -> Flags {
        Flags::default()
            .values("--adopt", &options.adopt)
            .values("--disrupt", &options.disrupt)
            .values("--kubeconfig", &options.kubeconfig)
            .values("--workload-image", &options.workload_image)
            .values("--image-pull-secret", &options.image_pull_secret)
            .switch("--deliver-binary", options.deliver_binary)
            .switch("--node-agent", options.node_agent)
            .switch("--allow-node-loss", options.allow_node_loss)
            .switch("--allow-no-workers", options.allow_no_workers)
            .switch("--allow-api-outage", options.allow_api_outage)
            .switch("--allow-drain", options.allow_drain)
            .switch("--delete-emptydir-data", options.delete_emptydir_data)
            .switch("--full-failover", options.full_failover)
            .values("--kind-config", &options.kind_config.file)
            .values("--image", &options.creation.image)
            .values("--upgrade-to", &options.upgrade_to)
            .values("--driver", &options.driver)
    }

    /// [`Flags::access`], and the other flags that only the user may pass. They are never read from a file.
    pub fn consent(options: &RunOptions) -> Flags {
        let mut flags = Flags::access(options)
            .switch("--allow-programs", options.allow_programs)
            .switch("--allow-host-access", options.allow_host_access);
        flags.0.extend(env::var(IMAGE_VARIABLE).ok().map(|image| (format!("--in-container={image}"), None)));
        flags
    }

    /// The flags that run a suite file on the same kind of cluster, and judge it in the same way.
    pub fn replay(options: &RunOptions) -> Flags {
        Flags::consent(options)
            .values("--kubernetes", &options.creation.kubernetes)
            .values("--name", &options.creation.name)
            .values("--profile", &options.profile)
            .switch("--add-nodes", options.add_nodes)
            .values("--ingress-class", &options.ingress_class)
            .values("--app", &options.app)
            .values("--setup", &options.setup)
            .values("--known-issues", &options.state.known_issues)
            .values("--accept-risks", &options.accept_risks)
            .switch("--strict", options.state.strict)
    }

    /// [`Flags::replay`] for a file that a check wrote. The file already contains the `--setup` manifests, and a
    /// check ignores `--strict`.
    pub fn replay_check(options: &RunOptions, allow_programs: bool) -> Flags {
        let mut options = RunOptions { setup: Vec::new(), allow_programs, ..options.clone() };
        options.state.strict = false;
        Flags::replay(&options)
    }

    /// Adds `--runs` and `--delete`, so that the command records and cleans up like the current one.
    pub fn with_runs_and_cleanup(self, options: &RunOptions) -> Flags {
        let runs: &Path = &options.runs.dir;
        self.values("--runs", (runs != Path::new(DEFAULT_RUNS)).then_some(runs))
            .switch("--delete", options.delete)
    }

    /// Adds `flag` once for each value. Skips empty values, which come from empty environment variables.
    pub fn values<T: AsRef<OsStr>>(mut self, flag: &str, values: impl IntoIterator<Item = T>) -> Flags {
        for value in values {
            let value: &OsStr = value.as_ref();
            if !value.is_empty() {
                self.0.push((flag.to_owned(), Some(value.to_string_lossy().into_owned())));
            }
        }
        self
    }

    /// Adds a flag without a value if `is_set`.
    pub fn switch(mut self, flag: &str, is_set: bool) -> Flags {
        if is_set {
            self.0.push((flag.to_owned(), None));
        }
        self
    }

    /// The flags without their values.
    pub fn names(&self) -> Vec<String> {
        self.0.iter().map(|(flag, _)| flag.clone()).collect()
    }

    /// The flags and their values as unquoted arguments.
    pub fn words(&self) -> Vec<String> {
        self.0.iter().flat_map(|(flag, value)| iter::once(flag).chain(value)).cloned().collect()
    }
}

impl fmt::Display for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.words().iter().try_for_each(|word| write!(f, " {}", quoted(word)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Run;

    #[test]
    fn a_replay_keeps_the_cluster_options_and_quotes_their_values() {
        for flags in [
            " --disrupt 'my cluster' --kubeconfig k --workload-image w --node-agent --app a.yaml --strict",
            " --kind-config k.yaml --allow-programs --kubernetes 1.34 --name n --setup a --setup b",
        ] {
            let options = Run::from_flags(&format!("{flags} --seed 1")).options;
            assert_eq!(Flags::replay(&options).to_string(), flags);
        }
    }

    #[test]
    fn the_replay_of_a_check_omits_what_its_files_contain() {
        let options = Run::from_flags("--adopt mine --setup cni.yaml --strict --allow-programs").options;
        assert_eq!(Flags::replay_check(&options, false).words(), ["--adopt", "mine"]);
        assert_eq!(Flags::replay_check(&options, true).names(), ["--adopt", "--allow-programs"]);
    }
}
