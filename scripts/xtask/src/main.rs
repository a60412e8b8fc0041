//! `cargo xtask`: checks this repository and generates parts of its documentation.

mod dependencies;
mod docs;
mod files;
mod providers;
mod reference;
mod rules;
mod rust_text;
mod tables;
mod unit_tests;
mod versions;
mod vocabulary;
mod workflows;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use anyhow::{Context as _, Result, bail, ensure};
use clap::{Parser, Subcommand};

/// Maintenance tasks for this repository.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Args {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Check the dependencies between the crates and providers, the rules for files, and the vocabulary.
    Check,
    /// Regenerate the generated parts of the documentation.
    Docs {
        /// Fail if a file is stale, instead of writing it.
        #[arg(long)]
        check: bool,
    },
    /// List the Kubernetes versions of clusters/versions.yaml.
    Versions {
        /// Print a JSON list, for a workflow's matrix.
        #[arg(long)]
        json: bool,
    },
    /// Take the screenshot for README.md: the first experiment of a run's report, rendered by Chromium.
    Picture {
        /// The run's directory.
        run: PathBuf,
    },
}

fn main() -> ExitCode {
    match run(&Args::parse().task) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(task: &Task) -> Result<()> {
    let root = root()?;
    match task {
        Task::Check => {
            let mut problems = dependencies::check(&root)?;
            problems.extend(providers::check(&root)?);
            problems.extend(files::check(&root)?);
            problems.extend(unit_tests::check(&root)?);
            problems.extend(vocabulary::check(&root)?);
            problems.extend(workflows::check(&root)?);
            // Report all problems, one per line.
            problems.iter().for_each(|problem| eprintln!("{problem}"));
            ensure!(problems.is_empty(), "{} problem(s)", problems.len());
            println!("no problems in dependencies, file sizes, vocabulary, links or workflow paths");
            Ok(())
        }
        Task::Docs { check } => docs::run(&root, *check),
        Task::Versions { json } => versions::run(&root, *json),
        Task::Picture { run } => picture(&root, run),
    }
}

fn picture(root: &Path, run: &Path) -> Result<()> {
    let report = run.join("report.html");
    let page = fs::read_to_string(&report).with_context(|| report.display().to_string())?;
    // Show only the experiments, because Chromium takes its screenshot before it scrolls.
    let page =
        page.replace("</style>", "main > :not(.experiment), button { display: none !important; }</style>");
    let copy = run.canonicalize()?.join("picture.html");
    fs::write(&copy, page)?;
    let works = |name: &&str| Command::new(name).arg("--version").output().is_ok();
    let browser = ["chromium", "google-chrome"].into_iter().find(works);
    let mut browser = Command::new(browser.context("neither chromium nor google-chrome is installed")?);
    browser.args(["--headless=new", "--no-sandbox", "--hide-scrollbars", "--window-size=1300,900"]);
    browser.arg(format!("--screenshot={}", root.join("docs/guide/report.png").display()));
    let taken = output(browser.arg(format!("file://{}", copy.display())));
    fs::remove_file(&copy)?;
    taken?;
    println!("wrote docs/guide/report.png");
    Ok(())
}

/// The repository root, two folders above this crate.
fn root() -> Result<PathBuf> {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).map(Path::to_owned).context("this crate is not in scripts/xtask")
}

/// The files that git does not ignore, relative to the root.
fn repository_files(root: &Path) -> Result<Vec<String>> {
    let git = ["ls-files", "--cached", "--others", "--exclude-standard", "-z"];
    let listed = output(Command::new("git").current_dir(root).args(git))?;
    // git lists a deleted file until the deletion is committed.
    Ok(listed.split('\0').filter(|path| root.join(path).is_file()).map(str::to_owned).collect())
}

fn output(command: &mut Command) -> Result<String> {
    let out = command.output().with_context(|| format!("{command:?}"))?;
    if !out.status.success() {
        bail!("{command:?}: {}\n{}", out.status, String::from_utf8_lossy(&out.stderr));
    }
    Ok(String::from_utf8(out.stdout)?)
}
