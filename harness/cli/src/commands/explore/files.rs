//! Writes the suite files and the bug report of each finding.

use std::{
    cell::OnceCell,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result};
use recoup_clusters::Cluster;
use recoup_explore::{Investigation, ReportContext, SuiteSettings, bug_report};
use recoup_model::{remedy::Remedy, result::ExplorationFinding};
use recoup_report::{printable, replace_file};

use crate::{args::RunOptions, commands::replay::Flags};

const SUITE: &str = "suite.yaml";
const REPORT: &str = "bug-report.md";

pub(super) struct FindingFiles {
    run_dir: PathBuf,
    pub suite: SuiteSettings,
    /// The Kubernetes version of the cluster.
    pub kubernetes: OnceCell<String>,
    /// The options that a replay needs.
    flags: Flags,
}

impl FindingFiles {
    pub fn new(run_dir: &Path, suite: SuiteSettings, options: &RunOptions) -> FindingFiles {
        FindingFiles {
            run_dir: run_dir.to_owned(),
            suite,
            kubernetes: OnceCell::new(),
            flags: Flags::replay(options),
        }
    }

    fn folder(&self, investigation: &Investigation) -> PathBuf {
        self.run_dir.join("findings").join(&investigation.name)
    }

    /// The finding, with the paths of its files.
    pub fn finding(&self, investigation: &Investigation) -> ExplorationFinding {
        let folder = self.folder(investigation);
        ExplorationFinding {
            kubernetes: self.kubernetes.get().cloned().unwrap_or_default(),
            replay: format!("{}{}", Remedy::RunFile(folder.join(SUITE)), self.flags),
            report: folder.join(REPORT).display().to_string(),
            ..investigation.finding()
        }
    }

    /// Writes or updates the files of a finding.
    pub fn write(&self, investigation: &Investigation, cluster: &dyn Cluster) -> Result<()> {
        let folder = self.folder(investigation);
        fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
        let id = format!("explore/{}", investigation.name);
        let suite = investigation.smallest.suite(&id, &self.suite);
        let context = ReportContext {
            finding: &self.finding(investigation),
            cluster: cluster.fingerprint(),
            container: &cluster.pod_template()["spec"]["containers"][0],
            suite: &suite,
            logs: &Self::read_logs(investigation),
        };
        replace_file(&folder, SUITE, &suite)?;
        replace_file(
            &folder,
            "original.yaml",
            &investigation.original.suite(&format!("{id}-original"), &self.suite),
        )?;
        replace_file(&folder, REPORT, &printable(&bug_report(investigation, &context)))?;
        Ok(())
    }

    /// The logs of the failed run. A log that cannot be read is omitted from the report.
    fn read_logs(investigation: &Investigation) -> Vec<(String, String)> {
        let Some(diagnostics) = &investigation.failure.diagnostics else { return Vec::new() };
        let entries = fs::read_dir(&diagnostics.folder).into_iter().flatten().flatten();
        let mut logs: Vec<(String, String)> = entries
            .filter_map(|entry| {
                Some((entry.file_name().into_string().ok()?, fs::read_to_string(entry.path()).ok()?))
            })
            .filter(|(name, _)| name.ends_with(".log"))
            .collect();
        logs.sort();
        logs
    }
}
