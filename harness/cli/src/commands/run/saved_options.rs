//! `rerun.json`: the options that `recoup run` saves in the run directory for `--rerun-failed`.
//!
//! A run directory may come from somebody else, for example as a CI artifact. The file therefore cannot grant
//! any permission: it has only the names of the [`Flags::access`] flags, and no `--allow-*` flag.

use std::path::{self, Path, PathBuf};

use anyhow::{Result, ensure};
use recoup_clusters::select::ClusterOption;
use recoup_model::cluster::topology::PROFILES;
use recoup_report::replace_file;
use serde::{Deserialize, Serialize};

use crate::{
    args::{self, REPEATS},
    commands::replay::Flags,
    exit::{CliError, Exit},
    input::{select::files_named, user_file},
};

const FILE: &str = "rerun.json";

/// The options that determine what a run tests. Paths are absolute, so that a rerun works from any directory.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct SavedOptions {
    /// The flags that the user must pass again, without their values.
    pub required_flags: Vec<String>,
    pub simulated: bool,
    pub suites: Vec<String>,
    pub kubernetes: Option<String>,
    pub name: Option<String>,
    pub profile: Option<String>,
    pub add_nodes: bool,
    pub ingress_class: Option<String>,
    pub app: Option<PathBuf>,
    pub setup: Vec<PathBuf>,
    pub known_issues: Vec<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept_risks: Vec<PathBuf>,
    pub strict: bool,
    pub baseline: Option<PathBuf>,
    pub mesh: bool,
    pub repeat: Option<u32>,
}

fn absolute(file: impl AsRef<Path>) -> PathBuf {
    let file: &Path = file.as_ref();
    path::absolute(file).unwrap_or_else(|_| file.to_owned())
}

/// Sets an option to its saved value, unless the user passed the option.
fn inherit<T: Default + PartialEq>(option: &mut T, saved: T) {
    if *option == T::default() {
        *option = saved;
    }
}

impl SavedOptions {
    /// The options of a run that is about to start.
    pub fn of(args: &args::Run, simulated: bool) -> SavedOptions {
        let options = &args.options;
        let suites = args.selection.suites.iter().map(|suite| {
            let is_path = files_named(suite).is_ok_and(|files| !files.is_empty());
            if is_path { absolute(suite).display().to_string() } else { suite.clone() }
        });
        SavedOptions {
            required_flags: Flags::access(options).names(),
            simulated,
            suites: suites.collect(),
            kubernetes: options.creation.kubernetes.clone(),
            name: options.creation.name.clone(),
            profile: options.profile.clone(),
            add_nodes: options.add_nodes,
            ingress_class: options.ingress_class.clone(),
            app: options.app.as_ref().map(absolute),
            setup: options.setup.iter().map(absolute).collect(),
            known_issues: options.state.known_issues.iter().map(absolute).collect(),
            accept_risks: options.accept_risks.iter().map(absolute).collect(),
            strict: options.state.strict,
            baseline: args.baseline.as_ref().map(absolute),
            mesh: args.mesh,
            repeat: options.repeat,
        }
    }

    pub fn write(&self, run: &Path) -> Result<()> {
        replace_file(run, FILE, &serde_json::to_string_pretty(self)?)?;
        Ok(())
    }

    /// Returns `None` if the run saved no options, because another command or an older release recorded it.
    pub fn read(run: &Path) -> Result<Option<SavedOptions>, CliError> {
        let file = run.join(FILE);
        if !file.is_file() {
            return Ok(None);
        }
        SavedOptions::load(&file).map(Some).map_err(|error| {
            let help = "delete the file, and pass the earlier run's suite files and options yourself";
            CliError::new(Exit::Record, format!("{}: {error:#}", file.display()), help)
        })
    }

    fn load(file: &Path) -> Result<SavedOptions> {
        let saved: SavedOptions = serde_json::from_str(&user_file::read(file)?)?;
        let is_built_in = saved.profile.as_deref().is_none_or(|profile| PROFILES.contains(&profile));
        ensure!(is_built_in, "`profile` is not a built-in profile");
        let is_in_range = saved.repeat.is_none_or(|repeat| REPEATS.contains(&i64::from(repeat)));
        ensure!(is_in_range, "`repeat` is out of range");
        Ok(saved)
    }

    /// Fills in the options that `args` neither sets nor contradicts.
    ///
    /// # Errors
    /// If `args` lacks a required flag, or a saved file is missing.
    pub fn apply(self, args: &mut args::Run) -> Result<(), CliError> {
        self.require_flags(&args.options)?;
        self.require_files(args)?;
        inherit(&mut args.selection.suites, self.suites);
        inherit(&mut args.baseline, self.baseline);
        inherit(&mut args.mesh, self.mesh);
        let options = &mut args.options;
        inherit(&mut options.add_nodes, self.add_nodes);
        inherit(&mut options.ingress_class, self.ingress_class);
        inherit(&mut options.app, self.app);
        inherit(&mut options.setup, self.setup);
        inherit(&mut options.state.known_issues, self.known_issues);
        inherit(&mut options.accept_risks, self.accept_risks);
        inherit(&mut options.state.strict, self.strict);
        inherit(&mut options.repeat, self.repeat);
        if options.adopt.is_some() || options.disrupt.is_some() {
            return Ok(());
        }
        let creation = &mut options.creation;
        let simulated = self.simulated && creation.image.is_none() && creation.kubernetes.is_none();
        // With `auto`, a failure on a real cluster could pass in the simulation.
        inherit(&mut options.cluster, if simulated { ClusterOption::Sim } else { ClusterOption::Kind });
        inherit(&mut creation.name, self.name);
        if creation.image.is_none() && options.cluster != ClusterOption::Sim {
            inherit(&mut creation.kubernetes, self.kubernetes);
        }
        if options.kind_config.file.is_none() {
            inherit(&mut options.profile, self.profile);
        }
        Ok(())
    }

    fn require_flags(&self, options: &args::RunOptions) -> Result<(), CliError> {
        // An explicit --kubernetes replaces the earlier --image.
        let given: Vec<String> = Flags::access(options)
            .values("--image", &options.creation.kubernetes)
            .values("--app", &options.app)
            .names();
        let mut missing: Vec<String> = self.required_flags.clone();
        missing.retain(|flag| !given.contains(flag));
        if missing.is_empty() {
            return Ok(());
        }
        let missing = missing.join(", ");
        let message = format!("the earlier run used {missing}, which recoup does not restore from this run");
        Err(CliError::new(Exit::Usage, message, format!("pass {missing} again; nothing was run")))
    }

    fn require_files(&self, args: &args::Run) -> Result<(), CliError> {
        let options = &args.options;
        let suites: Vec<PathBuf> =
            self.suites.iter().map(PathBuf::from).filter(|path| path.is_absolute()).collect();
        for (argument, is_inherited, files) in [
            ("SUITE", args.selection.suites.is_empty(), suites.as_slice()),
            ("--app", options.app.is_none(), self.app.as_slice()),
            ("--setup", options.setup.is_empty(), self.setup.as_slice()),
            ("--known-issues", options.state.known_issues.is_empty(), self.known_issues.as_slice()),
            ("--accept-risks", options.accept_risks.is_empty(), self.accept_risks.as_slice()),
            ("--baseline", args.baseline.is_none(), self.baseline.as_slice()),
        ] {
            if let Some(file) = files.iter().find(|file| is_inherited && !file.exists()) {
                let message = format!("the earlier run used {}, which does not exist", file.display());
                let help = format!("pass its current path as {argument}; nothing was run");
                return Err(CliError::new(Exit::Usage, message, help));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The options of a rerun with the flags `now`, after a run on a real cluster with the flags `earlier`.
    fn rerun(earlier: &str, now: &str) -> Result<args::RunOptions, CliError> {
        let dir = tempfile::tempdir().unwrap();
        SavedOptions::of(&args::Run::from_flags(earlier), false).write(dir.path()).unwrap();
        let mut args = args::Run::from_flags(now);
        SavedOptions::read(dir.path())?.unwrap().apply(&mut args)?;
        Ok(args.options)
    }

    #[test]
    fn the_version_and_the_application_are_restored_unless_they_are_overridden() {
        let app = tempfile::NamedTempFile::new().unwrap();
        let earlier = format!("--kubernetes 1.34 --strict --app '{}'", app.path().display());
        let options = rerun(&earlier, "").unwrap();
        assert_eq!(options.creation.kubernetes.as_deref(), Some("1.34"));
        assert_eq!(options.app.as_deref(), Some(app.path()));
        assert_eq!((options.cluster, options.state.strict), (ClusterOption::Kind, true));
        let version = |now: &str| rerun(&earlier, now).unwrap().creation.kubernetes;
        assert_eq!(version("--kubernetes 1.36").as_deref(), Some("1.36"));
        assert_eq!(version("--image mine"), None);
        drop(app);
        assert!(rerun(&earlier, "").unwrap_err().to_string().contains("does not exist"));
    }

    #[test]
    fn consent_is_never_restored() {
        let options = rerun("--allow-programs --allow-host-access --delete", "").unwrap();
        assert_eq!([options.allow_programs, options.allow_host_access, options.delete], [false; 3]);
        for flag in ["--disrupt", "--adopt", "--kind-config", "--image", "--upgrade-to", "--driver"] {
            let flags = format!("{flag} value");
            assert!(rerun(&flags, "").unwrap_err().to_string().contains(flag), "{flag}");
            rerun(&flags, &flags).unwrap();
        }
    }
}
