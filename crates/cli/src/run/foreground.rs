//! `assize run FILE -- COMMAND`: runs the command in the foreground of the user's terminal.
//!
//! The command keeps our input and our process group, so prompts, Ctrl-C and Ctrl-Z work as without
//! assize. An interactive shell takes the terminal for a group of its own, so Ctrl-C there does not
//! end the run.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use base::thread::lock;
use runner::{Event, Foreground, HostCommand, RunPlan};
use rustix::process::{Pid, Signal, kill_process};
use terminal::exit::{CliResult, Exit, usage};
use terminal::view::{self, View};

use super::RunOptions;
use super::tee::OutputTee;
use crate::test_command::{TEST_NAME, plan_for};

const SHELLS: [&str; 11] = ["sh", "ash", "bash", "csh", "dash", "fish", "ksh", "nu", "pwsh", "tcsh", "zsh"];
/// The user sees the command, and can end it.
pub(super) const NO_TIMEOUT: &str = "8760h";
/// How long a command may clean up before it gets the next signal.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Starts the system of `target`, runs the command, and stops the system.
pub fn command(target: &str, words: &[String], options: &RunOptions) -> CliResult {
    let test_name = options.test_name.as_deref().unwrap_or(TEST_NAME);
    let (name, text) = plan_for(target, test_name, &exec_words(words))?;
    let mut options = options.clone();
    options.set.insert(0, (format!("tests.{test_name}.timeout"), NO_TIMEOUT.into()));
    let foreground = ForegroundCommand::new(words, test_name, &options);
    super::run_series(target, &name, &text, &options, Some(Arc::new(foreground)))
}

/// No shell stays between us and the command, so signals reach it.
pub(super) fn exec_words(words: &[String]) -> Vec<String> {
    let prefix: &[&str] = if words[0].contains('=') { &["exec", "env"] } else { &["exec"] };
    Vec::from_iter(prefix.iter().map(ToString::to_string).chain(words.iter().cloned()))
}

/// Whether it is a shell that reads commands from its input.
fn is_shell(words: &[String]) -> bool {
    let mut names = words.iter().filter(|word| !word.starts_with('-'));
    let program = names.find(|word| *word != "env" && !word.contains('='));
    let name = program.and_then(|program| program.rsplit('/').next());
    name.is_some_and(|name| SHELLS.contains(&name)) && names.next().is_none()
}

pub(super) struct ForegroundCommand {
    program: String,
    test_name: String,
    is_shell: bool,
    /// Has a shell's variables while it runs, for programs outside it.
    variables_file: PathBuf,
    /// By the event stream.
    is_stdout_taken: bool,
    tees: Mutex<Vec<OutputTee>>,
}

impl ForegroundCommand {
    pub fn new(words: &[String], test_name: &str, options: &RunOptions) -> ForegroundCommand {
        ForegroundCommand {
            program: words.iter().find(|word| !word.contains('=')).unwrap_or(&words[0]).clone(),
            test_name: test_name.into(),
            is_shell: is_shell(words),
            variables_file: options.runs.join("shell.env"),
            is_stdout_taken: options.json,
            tees: Mutex::default(),
        }
    }

    /// Finds mistakes before the system is started, and names the services that a draft has left out.
    pub fn check(&self, plan: &RunPlan) -> CliResult<()> {
        if self.is_shell && (plan.backend.name == virtual_backend::NAME || !plan.has_local_tests()) {
            return Err(usage("a shell gets no input in virtual time or in a service; name the test command itself"));
        }
        if plan.has_local_tests() && sut::find_program(&self.program).is_none() {
            let hint =
                if self.program.contains(' ') { "; for a line of the shell, write `-- sh -c '...'`" } else { "" };
            return Err(Exit::Unavailable.error(format!("there is no program `{}`{hint}", self.program)));
        }
        let skipped: Vec<String> = plan.settings.document().root().section("system").get("skip").unwrap_or_default();
        for service in skipped {
            eprintln!("note: `{service}` is not started (`system.skip`), and its ports do not lead into the run");
        }
        Ok(())
    }

    /// Prints the output of a command that has run in virtual time, where it has no terminal.
    pub fn show_log(&self, results: &report::RunResults) {
        if results.info.testbed != virtual_backend::NAME {
            return;
        }
        let log = fs::read_to_string(Path::new(&results.info.folder).join(format!("tests/{}.log", self.test_name)));
        let log = log.unwrap_or_default();
        let (_heading, output) = log.split_once('\n').unwrap_or_default();
        if self.is_stdout_taken { eprint!("{output}") } else { print!("{output}") }
    }

    /// A shell's output is not checked: a test that fails there is usually corrected and run again.
    fn spawn_shell(&self, mut command: Command) -> io::Result<Child> {
        let _ = fs::remove_file(&self.variables_file);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&self.variables_file)?;
        for (name, value) in command.get_envs() {
            writeln!(file, "{}={}", name.display(), value.unwrap_or_default().display())?;
        }
        let path = self.variables_file.display();
        eprintln!("the system stays up until you leave this shell; an IDE finds its variables in {path}");
        command.spawn()
    }
}

impl Foreground for ForegroundCommand {
    fn takes(&self, command: &HostCommand) -> bool {
        command.test.as_deref() == Some(self.test_name.as_str())
    }

    fn spares_children(&self) -> bool {
        self.is_shell
    }

    fn spawn(&self, mut command: Command, output: File) -> io::Result<Child> {
        command.env("GODEBUG", new_go_cache_key());
        if self.is_shell {
            return self.spawn_shell(command);
        }
        lock(&self.tees).extend(OutputTee::attach(&mut command, &output, self.is_stdout_taken)?);
        command.spawn()
    }

    fn finish(&self, child: &mut Child) {
        if self.is_shell {
            let _ = fs::remove_file(&self.variables_file);
            // An interactive shell ignores SIGTERM.
            end_with(child, &[Signal::HUP, Signal::KILL]);
        } else {
            // Ctrl-C has reached the command too.
            sut::ends_within(child, GRACE_PERIOD);
            end_with(child, &[Signal::TERM, Signal::KILL]);
        }
        lock(&self.tees).drain(..).for_each(OutputTee::finish);
    }
}

/// `go test` would repeat the results of an earlier run from its cache. `GODEBUG` is a part of that
/// cache's key, and Go ignores a setting that it does not know.
fn new_go_cache_key() -> String {
    let inherited = std::env::var("GODEBUG").map(|settings| settings + ",").unwrap_or_default();
    format!("{inherited}assize={}", UNIX_EPOCH.elapsed().unwrap_or_default().as_millis())
}

fn end_with(child: &mut Child, signals: &[Signal]) {
    for signal in signals {
        if is_running(child) {
            let _ = kill_process(Pid::from_child(child), *signal);
            sut::ends_within(child, GRACE_PERIOD);
        }
    }
}

fn is_running(child: &mut Child) -> bool {
    matches!(child.try_wait(), Ok(None))
}

/// Shows the start and the warnings, but no progress, which would cut into the command's output.
pub(super) struct ForegroundView;

impl View for ForegroundView {
    fn show(&mut self, event: &Event) {
        let is_shown =
            matches!(event, Event::Note { .. } | Event::Started { .. } | Event::Ready { .. } | Event::Stopped { .. });
        if is_shown && let Some(line) = view::line(event) {
            eprintln!("{line}");
        }
    }
}
