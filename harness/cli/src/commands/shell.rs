//! `recoup completions` and `recoup man`: shell completions and manual pages.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use clap::{CommandFactory, builder::PossibleValuesParser};
use clap_complete::Shell;
use recoup_model::plan::builtin::builtin;

use crate::{args::Cli, output::print};

pub fn completions(shell: Shell) -> Result<()> {
    let mut command = Cli::command();
    for name in ["run", "accept", "plan"] {
        command = command.mut_subcommand(name, |command| {
            command.mut_arg("cluster", |cluster| cluster.value_parser(["auto", "kind", "sim"]))
        });
    }
    // With these values, the other shells would no longer complete the names of suite files.
    if shell == Shell::Bash {
        let ids: Vec<&'static str> = builtin()?.into_iter().map(|plan| &*plan.id.leak()).collect();
        for name in ["run", "plan", "list"] {
            command = command.mut_subcommand(name, |command| {
                command.mut_arg("suites", |suites| suites.value_parser(PossibleValuesParser::new(&ids)))
            });
        }
    }
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "recoup", &mut script);
    print(&String::from_utf8_lossy(&script))
}

/// Writes a manual page for each command into a directory.
pub fn man(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), dir))
        .with_context(|| dir.display().to_string())
}
