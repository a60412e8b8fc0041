//! `recoup init`: writes a starter experiment, and the schema for completion and validation in an editor.

use std::{
    fs::{self, File},
    io::{ErrorKind, Write},
    path::Path,
};

use anyhow::{Context, Result};
use recoup_model::remedy::Remedy;

use crate::{
    exit::{CliError, Exit},
    output::print,
};

const STARTER: &str = include_str!("starter.yaml");
const SCHEMA: &str = include_str!("../../../suites/schema.json");

pub fn init(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
    let (suite, schema) = (dir.join("frozen.yaml"), dir.join("schema.json"));
    create(&suite, &format!("# yaml-language-server: $schema=schema.json\n{STARTER}"))?;
    create(&schema, SCHEMA)?;
    let written = format!("written: {}\nwritten: {}\n", suite.display(), schema.display());
    print(&format!("{written}to run the experiment: {}\n", Remedy::RunFile(suite)))
}

/// Never replaces a file.
fn create(path: &Path, content: &str) -> Result<()> {
    let name = || path.display().to_string();
    let mut file = File::create_new(path).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => {
            let message = format!("{} exists already", name());
            CliError::new(Exit::Usage, message, "name another directory").into()
        }
        _ => anyhow::Error::new(error).context(name()),
    })?;
    file.write_all(content.as_bytes()).with_context(name)
}
