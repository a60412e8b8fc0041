//! `recoup judge`: computes the results of a recorded run again.

use anyhow::Result;
use recoup_report::write_all;

use crate::{
    args,
    exit::Exit,
    input::records::{find_run_or_latest, read},
    output::{print, results_text, tell},
};

pub fn judge(args: &args::Judge) -> Result<Exit> {
    let run = find_run_or_latest(&args.runs.dir, args.run.as_deref())?;
    let reading = read(&run, true)?;
    let mut text = results_text(&reading.judged);
    let differences = reading.differences();
    for (id, old, new) in &differences {
        text += &format!("{id}: recorded as {old}, judged now as {new}\n");
    }
    for id in &reading.unjudged {
        text += &format!("{id}: has no recorded verdict\n");
    }
    if differences.is_empty() {
        text += "No experiment's verdict differs from the recorded one.\n";
    }
    print(&text)?;
    if args.write {
        let dir = if run.is_dir() { &run } else { run.parent().unwrap_or(&run) };
        for path in write_all(dir, &reading.judged)? {
            tell(&format!("written: {}", path.display()));
        }
    }
    Ok(Exit::of_verdict(reading.judged.verdict))
}
