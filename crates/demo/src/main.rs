//! The shortest way to a first report: `assize run`, with a registry of one system and one testbed.
//! That is half of the build.

#![forbid(unsafe_code)]

use std::path::Path;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use reference_system::ReferenceProtocol;
use runner::{PlanSource, Registry, RunRequest};
use sut::{RunError, SystemKind};
use terminal::exit::{self, CliError, CliResult, Exit};
use terminal::{node, view};

static RAFT: ReferenceProtocol = ReferenceProtocol::new::<raft::RaftKv>();
static SYSTEMS: &[SystemKind] =
    &[SystemKind::new("raft-kv", "a store on Raft", |system, _, _| Some(RAFT.system(system)))];
static REGISTRY: Registry =
    Registry::new(SYSTEMS, &[], &[local_backend::LOOPBACK], &[], |_, _| Err(INSTALL_HINT.into()));

const INSTALL_HINT: &str =
    "`cargo install --locked --path crates/cli` installs `assize`, with all its commands and systems";

/// Tests five nodes of the built-in store under load and faults
#[derive(Parser)]
#[command(after_help = INSTALL_HINT)]
struct Arguments {
    /// Override a setting of the plan, like `system.bug=stale-read`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = base::text::split_setting)]
    set: Vec<(String, String)>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    #[command(hide = true)]
    Node(node::NodeOptions),
}

fn main() -> ExitCode {
    base::release::set_commit(terminal::COMMIT);
    let result = match Arguments::try_parse() {
        Ok(Arguments { command: Some(Command::Node(options)), .. }) => options.serve(&RAFT),
        Ok(Arguments { set, .. }) => run(&set),
        Err(error) if error.use_stderr() => {
            eprintln!("{error}\n{INSTALL_HINT}");
            Ok(Exit::Usage)
        }
        Err(help) => help.exit(),
    };
    result.unwrap_or_else(CliError::print).into()
}

fn run(set: &[(String, String)]) -> CliResult {
    let source =
        PlanSource { name: "plans/raft-kv.toml", text: include_str!("../../../plans/raft-kv.toml"), set, seed: None };
    let plan = REGISTRY.read_plan(&source).map_err(RunError::Plan)?;
    let stop = exit::stop_on_signals()?;
    let request = RunRequest::new(plan, Path::new("runs"), &stop);
    let mut view = view::for_stdout();
    let results = runner::execute(&REGISTRY, request, &mut move |event| view.show(event))?;
    println!("{}\n{INSTALL_HINT}", view::summary(&results));
    Ok(exit::exit_of(results.exit_code))
}
