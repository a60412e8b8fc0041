//! `recoup init`: writes a starter experiment, and the schema for completion and validation in an editor.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use recoup_model::remedy::Remedy;

use crate::{input::user_file, output::advise};

const STARTER: &str = include_str!("starter.yaml");

pub fn init(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
    let suite = dir.join("frozen.yaml");
    let schema = dir.join("schema.json");
    let create = |path: &Path, text: &str| user_file::create(path, text, "choose another directory");
    let starter = format!("# yaml-language-server: $schema=schema.json\n{STARTER}");
    create(&suite, &starter)?;
    create(&schema, recoup_suites::SCHEMA)?;
    let written = format!("written: {}\nwritten: {}\n", suite.display(), schema.display());
    advise(&format!("{written}to run the experiment: {}\n", Remedy::RunFile(suite)))
}
