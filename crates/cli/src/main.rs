//! The binary `assize`: parses the command line, calls the module of the subcommand and turns its
//! result into an exit code. No library prints.

/// Shadows `print!` with a version that redacts secrets and never panics: see [`output`].
macro_rules! print {
    ($($part:tt)*) => { terminal::output::to_stdout(&format!($($part)*)) };
}

/// Shadows `println!` in the same way.
macro_rules! println {
    () => { terminal::output::to_stdout("\n") };
    ($($part:tt)*) => { terminal::output::to_stdout(&(format!($($part)*) + "\n")) };
}

/// Shadows `eprint!` with a version that redacts secrets and ignores errors.
macro_rules! eprint {
    ($($part:tt)*) => { terminal::output::to_stderr(&format!($($part)*)) };
}

/// Shadows `eprintln!` in the same way.
macro_rules! eprintln {
    ($($part:tt)*) => { terminal::output::to_stderr(&(format!($($part)*) + "\n")) };
}

mod agent;
mod arguments;
mod audit;
mod balance;
mod bisect;
mod capacity;
mod check;
mod clean;
mod compare;
mod data;
mod evaluate;
mod examples;
mod explore;
mod export;
mod hashing;
mod help;
mod import;
mod input;
mod list;
mod load;
mod logging;
mod maelstrom;
mod memory;
mod metrics;
mod new;
mod new_compose;
mod new_kubernetes;
mod new_openapi;
mod node;
mod options;
mod proxy;
mod proxy_server;
mod python;
mod reference;
mod replay;
mod run;
mod runs;
mod schema;
mod secret_files;
mod secret_options;
mod serve;
mod sim;
mod status_line;
mod suite;
mod test_command;
mod trial;
mod virtual_probe;

use std::path::Path;
use std::process::ExitCode;

use ::run::RunError;

use arguments::{Arguments, Command};
use runner::RunOptions;
use terminal::exit::{self, CliError, CliResult, Exit, exit_of, failed};
use terminal::output;

fn main() -> ExitCode {
    base::release::set_commit(terminal::COMMIT);
    if let Err(error) = secret_options::restart_without_secrets() {
        return Exit::Unavailable.error(format!("assize cannot start itself: {error}")).print().into();
    }
    let arguments = match options::parse(std::env::args_os().collect()) {
        Ok((arguments, warnings)) => {
            warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
            arguments
        }
        Err(error) => {
            output::record(error.print());
            return output::finish(if error.use_stderr() { Exit::Usage } else { Exit::Success }).into();
        }
    };
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("assize failed: {panic}\nThis is a bug in assize. Please report it with what was printed above.");
    }));
    logging::init();
    testbed::child::allow_waiting();
    let may_inject = matches!(
        arguments.command,
        Some(Command::Run { .. } | Command::Suite(_) | Command::Compare { .. } | Command::Capacity { .. })
    );
    let result = std::panic::catch_unwind(|| dispatch(arguments));
    let exit = result.map_or(Exit::Bug, |result| result.unwrap_or_else(CliError::print));
    if may_inject {
        clean::warn_of_pending_heals();
    }
    output::finish(exit).into()
}

fn dispatch(arguments: Arguments) -> CliResult {
    match arguments.command {
        None => run::command(None, &arguments.run),
        Some(Command::Run { plan, test, record: Some(har), options }) => {
            run::record::command(plan.as_deref(), &test, &har, &options)
        }
        Some(Command::Run { plan, test, record: None, options }) => run::dispatch(plan.as_deref(), &test, &options),
        Some(Command::Try { plan, set, runs }) => trial::command(&plan, &set, &runs),
        Some(Command::Explore(options)) => explore::command(options),
        Some(Command::Replay(options)) => replay::command(&options),
        Some(Command::Audit(options)) => audit::command(&options),
        Some(Command::Check { paths, options }) => check::command(&paths, &options),
        Some(Command::Sim(options)) => sim::command(&options),
        Some(Command::Suite(options)) => suite::command(&options),
        Some(Command::Evaluate(options)) => evaluate::command(&options),
        Some(Command::Compare { plans, options }) => compare::command(&plans, &options),
        Some(Command::Capacity { plan, options }) => capacity::command(&plan, &options),
        Some(Command::Load { urls, options }) => load::command(&urls, &options),
        Some(Command::Data(options)) => data::command(&options),
        Some(Command::Import(arguments)) => import::command(&arguments),
        Some(Command::Proxy(options)) => proxy::command(&options),
        Some(Command::Maelstrom { command }) => maelstrom::command(&command),
        Some(Command::Balance(options)) => balance::command(&options),
        Some(Command::Hashing(options)) => hashing::command(&options),
        Some(Command::Runs(options)) => runs::command(options),
        Some(Command::Serve(options)) => serve::command(&options),
        Some(Command::Bisect(options)) => bisect::command(options),
        Some(Command::Report { run, open }) => report(&run, open),
        Some(Command::Export { history, format }) => export::command(&history, format),
        Some(Command::Clean { keep, images, runs }) => clean::command(keep, images, &runs),
        Some(Command::List { category, json }) => Ok(list::command(category, json)),
        Some(Command::New { template, name, from, api }) => new::command(template, &name, from.as_deref(), &api),
        Some(Command::Completions { shell }) => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut arguments::parser_for_completions(), "assize", &mut script);
            print!("{}", String::from_utf8_lossy(&script));
            Ok(Exit::Success)
        }
        Some(Command::Node(options)) => node::command(options),
        Some(Command::Client { name, arguments }) => node::client(&name, &arguments),
        Some(Command::Record { .. }) => {
            Err(exit::usage("`run` records an application: `assize run compose.yaml --record visit.har`"))
        }
        Some(Command::ForwardOtlp) => metrics::forward_otlp(),
        Some(Command::Host { max_silence_ms }) => node::host(max_silence_ms),
        Some(Command::Agent(options)) => agent::command(&options),
        Some(Command::TryVirtual { folder }) => Ok(virtual_probe::command(&folder)),
        Some(Command::Reference { check, write: _, folder }) => reference::command(&folder, check),
    }
}

fn report(run: &Path, open: bool) -> CliResult {
    let folder = ::run::Folder::open(run).map_err(RunError::from)?;
    let exit_code = match ::audit::AuditReport::rewrite(&folder)? {
        Some(audit) => audit.exit_code,
        None => {
            let results = runner::analysis::write_reports(
                &::run::REGISTRY,
                &folder,
                ::check::Limit::default(),
                RunOptions::default(),
            )?;
            // Standard output has only the path, for scripts.
            if let Some(failure) = results.main_failure() {
                eprintln!("{}", results.what_happened(failure));
            }
            results.exit_code
        }
    };
    let file = folder.file("report.html");
    println!("{}", file.display());
    if open {
        open_in_browser(&file);
    }
    Ok(exit_of(exit_code))
}

fn open_in_browser(file: &Path) {
    let opened = std::process::Command::new("xdg-open").arg(file).status();
    if !opened.is_ok_and(|status| status.success()) {
        eprintln!("no browser could be opened; open it by hand");
    }
}
