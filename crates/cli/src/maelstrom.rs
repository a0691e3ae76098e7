//! `assize maelstrom`: Maelstrom's command lines.
//!
//! - [`plan`]: the options of `test` as a plan.
//! - [`nemesis`]: its faults.

use std::path::Path;

use base::trouble;

use crate::arguments::{MaelstromCommand, MaelstromOptions, RunOptions};
use crate::exit::Exit;
use crate::run;

mod nemesis;
mod plan;

/// Runs one of Maelstrom's commands.
pub fn command(command: &MaelstromCommand) -> Exit {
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
fn test(options: &MaelstromOptions) -> Exit {
    let plan::Translation { text, warnings } = match plan::translate(options) {
        Ok(translation) => translation,
        Err(text) => {
            eprintln!("error: {text}");
            return Exit::Usage;
        }
    };
    warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    if options.plan {
        print!("{text}");
        return Exit::Success;
    }
    // Hunts start other processes, and the run can be repeated by hand.
    let file = options.runs.join(format!("maelstrom-{}.toml", options.workload));
    let written = std::fs::create_dir_all(&options.runs).and_then(|()| std::fs::write(&file, &text));
    if let Err(error) = written {
        eprintln!("error: {}", trouble::at(&file, error));
        return Exit::Unavailable;
    }
    let seeds = options.seeds.filter(|seeds| *seeds != 1);
    let options = RunOptions {
        seed: options.seed,
        set: Vec::new(),
        times: seeds,
        until_invalid: seeds.is_some(),
        strict: false,
        quiet: options.quiet,
        json: false,
        runs: options.runs.clone(),
        keep: None,
    };
    let name = file.display().to_string();
    run::of_text(&name, &name, &text, &[], &options)
}

/// Lists the reports, the newest last. They are plain files, so they need no server.
fn serve(runs: &Path) -> Exit {
    let entries = std::fs::read_dir(runs).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut reports: Vec<_> = folders.map(|run| run.path().join("report.html")).filter(|file| file.is_file()).collect();
    if reports.is_empty() {
        eprintln!("error: there is no report in `{}`; `assize maelstrom test` writes one", runs.display());
        return Exit::NoInput;
    }
    reports.sort();
    reports.iter().for_each(|report| println!("{}", report.display()));
    eprintln!("Reports need no server: open one in a browser, or run `assize report --open`.");
    Exit::Success
}
