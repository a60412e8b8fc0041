//! The entry point, and the implementations of the subcommands.

mod accept;
mod baseline;
mod bundle_record;
mod check;
mod cluster;
mod compare;
mod container;
mod doctor;
mod explore;
mod gameday;
mod heal;
mod image;
mod import;
mod init;
mod judge;
mod launch;
mod list;
mod merge;
mod observe;
mod permissions;
mod plan;
mod reap;
mod replay;
mod report;
mod run;
mod search;
mod shell;
mod verify;
mod version;
mod watch;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    fs::File,
    path::Path,
    process::ExitCode,
};

use anyhow::{Context as _, Result};
use clap::Parser;
use tracing_appender::non_blocking::WorkerGuard;
use tracing_subscriber::{
    filter::{LevelFilter, Targets},
    fmt::format::FmtSpan,
    prelude::*,
};

use crate::{
    args::{self, Cli, Command},
    exit::{self, Exit},
    output::{
        self,
        terminal::{Diagnostics, terminal},
    },
};

/// Runs the command.
pub fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        // clap's message quotes the user's arguments, so it must pass through the output filter.
        Err(error) if error.use_stderr() => {
            output::tell(error.render().to_string().trim_end());
            return Exit::Usage.into();
        }
        Err(help) => {
            // A failure to print does not change the exit code.
            help.print().ok();
            return Exit::Passed.into();
        }
    };
    output::set_verbose(cli.verbose);
    recoup_engine::recorder::register_environment();
    let run = || {
        let _log = init_diagnostics(cli.log.as_deref())?;
        run_command(cli.command)
    };
    let exit = run().unwrap_or_else(|error| {
        if !error.is::<exit::Printed>() {
            terminal().say(&exit::explain(&error));
        }
        Exit::of_error(&error)
    });
    terminal().finish();
    exit.into()
}

fn run_command(command: Command) -> Result<Exit> {
    match command {
        Command::Run(args) => return run::run(&args),
        Command::Check(args) => return check::check(&args),
        Command::Explore(args) => return explore::explore(&args),
        Command::Observe(args) => return observe::observe(&args),
        Command::Watch(args) => return watch::watch(&args),
        Command::Import(args) => return import::import(&args),
        Command::Gameday(command) => return gameday::gameday(&command),
        Command::Permissions(args) => permissions::permissions(&args)?,
        Command::Accept(args) => return accept::accept(&args),
        Command::Verify { dir } => return verify::verify(&dir),
        Command::Image(args::Image::Save { file }) => image::save(&file)?,
        Command::Init { dir } => init::init(&dir)?,
        Command::List(args) => list::list(&args)?,
        Command::Plan(args) => return plan::plan(&args),
        Command::Doctor(args) => return doctor::doctor(&args),
        Command::Heal(args) => return heal::heal(&args),
        Command::Judge(args) => return judge::judge(&args),
        Command::Report(args) => report::report(&args)?,
        Command::Merge(args) => return merge::merge(&args),
        Command::Baseline(args) => return baseline::baseline(&args),
        Command::Compare(args) => return compare::compare(&args),
        Command::Reap(args) => return reap::reap(&args),
        Command::Cluster(args) => cluster::cluster(&args)?,
        Command::Completions { shell } => shell::completions(shell)?,
        Command::Version { output } => version::version(output)?,
        Command::Man { dir } => shell::man(&dir)?,
    }
    Ok(Exit::Passed)
}

/// Writes library diagnostics to stderr; RECOUP_LOG=debug shows more. A separate thread writes the log file until the
/// returned guard is dropped.
fn init_diagnostics(log: Option<&Path>) -> Result<Option<WorkerGuard>> {
    let requested = std::env::var("RECOUP_LOG").ok().and_then(|requested| requested.parse().ok());
    // kube logs each failed request, which its caller reports or expects.
    let usual = Targets::new()
        .with_default(LevelFilter::ERROR)
        .with_target("kube_client::client::builder", LevelFilter::OFF);
    let filter = requested.unwrap_or(usual);
    let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(Diagnostics::default);
    let log = log.map(|path| {
        let file =
            File::create(path).with_context(|| format!("cannot create the log file {}", path.display()))?;
        anyhow::Ok(tracing_appender::non_blocking(output::Filtered(file)))
    });
    let (log, guard) = log.transpose()?.unzip();
    let log = log.map(|log| {
        let filter = Targets::new().with_default(LevelFilter::INFO).with_target("recoup", LevelFilter::DEBUG);
        let layer = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(log);
        // A span is written when it ends, with its duration.
        layer.with_span_events(FmtSpan::CLOSE).with_filter(filter)
    });
    tracing_subscriber::registry().with(lines.with_filter(filter)).with(log).init();
    // The default hook writes directly to stderr, which may block.
    std::panic::set_hook(Box::new(|panic| {
        let trace = Backtrace::capture();
        let has_trace = trace.status() == BacktraceStatus::Captured;
        let trace = if has_trace { format!("\n{trace}") } else { String::new() };
        terminal().say(&format!("{panic}{trace}"));
    }));
    Ok(guard)
}
