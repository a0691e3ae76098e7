//! `assize maelstrom`: accepts Maelstrom's command lines, translates them to a plan and runs it.

use std::io::IsTerminal;

use crate::run::{self, RunOptions};

mod options;
mod plan;

pub use options::MaelstromCommand;
use options::MaelstromOptions;
use terminal::exit::{CliResult, Exit, unwritable, usage};

/// Runs one of Maelstrom's commands.
pub fn command(command: &MaelstromCommand) -> CliResult {
    match command {
        MaelstromCommand::Test(options) => test(options),
        MaelstromCommand::Serve { runs, host, port } => {
            if host.as_deref().is_some_and(|host| !["localhost", "127.0.0.1"].contains(&host)) {
                eprintln!("warning: `--host` is ignored: the site listens only on 127.0.0.1");
            }
            let has_display = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
            crate::serve::listen(runs, *port, has_display && std::io::stdout().is_terminal())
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
    let written = runner::folder::create_runs_folder(&options.runs).and_then(|()| std::fs::write(&file, &text));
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
