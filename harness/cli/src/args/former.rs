//! Options and environment variables of earlier releases, which clap's aliases cannot translate.

use std::env;

use super::{
    cli::{Command, Format},
    options::{RunOptions, TRIES},
};
use crate::{
    exit::{CliError, Exit},
    output::tell,
};

/// Sets the current options from their former spellings.
pub fn translate(command: &mut Command) -> Result<(), CliError> {
    match command {
        Command::Run(args) => run_options(&mut args.options)?,
        Command::Accept(args) => run_options(&mut args.options)?,
        Command::List(args) if args.json => args.output = Format::Json,
        _ => {}
    }
    Ok(())
}

/// A flag takes precedence over an environment variable, and `RECOUP_RETRIES` over `RECOUP_TRIES`.
fn run_options(options: &mut RunOptions) -> Result<(), CliError> {
    let of_variable = env::var("RECOUP_RETRIES").ok().and_then(|text| text.parse().ok());
    if options.tries.is_some() && options.retries.is_some() && options.retries != of_variable {
        let message = "--tries and --retries set the same thing";
        return Err(CliError::new(Exit::Usage, message, "remove --tries, which is the former spelling"));
    }
    let variable = env::var_os("RECOUP_TRIES").filter(|text| !text.is_empty());
    if let Some(text) = variable.filter(|_| options.tries.or(options.retries).is_none()) {
        let tries = text.to_str().and_then(|text| text.parse::<u32>().ok());
        options.tries = Some(tries.filter(|tries| TRIES.contains(&i64::from(*tries))).ok_or_else(|| {
            let message =
                format!("RECOUP_TRIES is {text:?}, but must be from {} to {}", TRIES.start(), TRIES.end());
            CliError::new(Exit::Usage, message, "set it to the number of executions, including the first")
        })?);
    }
    options.retries = options.tries.map(|tries| tries - 1).or(options.retries);
    for name in ["RECOUP_WORKLOAD_BIN", "RECOUP_DELAY_BIN"] {
        if env::var_os(name).is_some() {
            tell(&format!(
                "warning: {name} has no effect: that binary is part of the node agent (RECOUP_NODE_BIN)"
            ));
        }
    }
    Ok(())
}
