//! `assize maelstrom`: accepts Maelstrom's command lines, translates them to a plan and runs it.
//!
//! - [`plan`]: the options of `test` as a plan.
//! - [`nemesis`]: the fault schedule of `--nemesis`.

use std::path::Path;

use crate::arguments::{MaelstromCommand, MaelstromOptions, RunOptions};
use crate::exit::{CliResult, Exit, unwritable, usage};
use crate::run;

mod nemesis;
mod plan;

/// Runs one of Maelstrom's commands.
pub fn command(command: &MaelstromCommand) -> CliResult {
    match command {
        MaelstromCommand::Test(options) => test(options),
        MaelstromCommand::Serve { runs, host, port } => {
            if host.is_some() || port.is_some() {
                eprintln!("warning: `--host` and `--port` are ignored: reports are files, and no server is started");
            }
            serve(runs)
        }
    }
}

/// Writes the plan and runs it.
fn test(options: &MaelstromOptions) -> CliResult {
    let plan::Translation { text, warnings } = plan::translate(options).map_err(usage)?;
    warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    if options.plan {
        print!("{text}");
        return Ok(Exit::Success);
    }
    // The plan goes to a file, because a seed search starts other processes and users repeat runs.
    let file = options.runs.join(format!("maelstrom-{}.toml", options.workload));
    let written = std::fs::create_dir_all(&options.runs).and_then(|()| std::fs::write(&file, &text));
    written.map_err(|error| unwritable(&file, error))?;
    let times = options.times.filter(|times| *times != 1);
    let options = RunOptions {
        seed: options.seed,
        times,
        until_invalid: times.is_some(),
        quiet: options.quiet,
        runs: options.runs.clone(),
        ..RunOptions::default()
    };
    let name = file.display().to_string();
    run::run_text(&name, &name, &text, &options)
}

/// Lists the reports, the newest last. They are plain files, so they need no server.
fn serve(runs: &Path) -> CliResult {
    let entries = std::fs::read_dir(runs).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut reports: Vec<_> = folders.map(|run| run.path().join("report.html")).filter(|file| file.is_file()).collect();
    if reports.is_empty() {
        let hint = "`assize maelstrom test` writes one";
        return Err(Exit::NoInput.error(format!("there is no report in `{}`; {hint}", runs.display())));
    }
    reports.sort();
    reports.iter().for_each(|report| println!("{}", report.display()));
    eprintln!("Reports need no server: open one in a browser, or run `assize report --open`.");
    Ok(Exit::Success)
}
