//! `assize run FILE --record HAR`: a run whose only test is the user's command, or the user, with a
//! recording proxy before the system.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::escape::shell_word;
use base::text::counted;
use import::recorder::{OutgoingRecorder, Recording, RecordingCounts};
use run::{Event, PlanSource, RunError, RunPlan, RunRequest, Stop};
use terminal::exit::{CliResult, Exit, stop_on_signals, unwritable, usage};

use self::destination::RecordingDestination;
use self::ports::RecorderPorts;
use self::session::RecordingSession;
use super::RunOptions;
use super::foreground::{ForegroundCommand, NO_TIMEOUT, exec_words};
use crate::arguments::Setting;
use crate::test_command::{TEST_NAME, plan_for, shell_line};

mod destination;
mod git;
mod ports;
mod session;

/// Stands in for the test while the user clicks. It reads a pipe of ours, so it ends when we do.
const IDLE_COMMAND: &str = "cat";

/// Records the requests of the command `words`, or without one those that come until Ctrl-C.
pub fn command(target: Option<&str>, words: &[String], har: &Path, options: &RunOptions) -> CliResult {
    let target =
        target.ok_or_else(|| usage("name a Compose file or a plan: `assize run compose.yaml --record visit.har`"))?;
    record(target, words, har, options, AfterRecording::NameSearch)?;
    Ok(Exit::Success)
}

#[derive(Clone, Copy, PartialEq)]
pub enum AfterRecording {
    NameSearch,
    /// The caller searches, and has the standard output for its summary.
    Search,
}

/// Returns what the signals set from now on. It is set already if the user has ended the recording.
pub fn record(
    target: &str,
    words: &[String],
    har: &Path,
    options: &RunOptions,
    next: AfterRecording,
) -> CliResult<Stop> {
    let (mut plan, ports) = plan_with_ports(target, words, options)?;
    let stop = stop_on_signals()?;
    let destination = RecordingDestination::new(har, &options.runs)?;
    let draft = destination.draft();
    let recording = Recording::create(draft, import::MAX_INPUT_BYTES).map_err(|error| unwritable(draft, error))?;
    let named_file = har.to_path_buf();
    recording.before_credentials(move || git::ignore(&named_file));
    let command = (!words.is_empty()).then(|| ForegroundCommand::new(words, TEST_NAME, options));
    command.iter().try_for_each(|command| command.check(&plan))?;
    let url = ports.main_url();
    let session = Arc::new(RecordingSession::new(recording.clone(), ports, command));
    plan.execution.foreground = Some(session.clone());
    let system = plan.system.info();
    let outgoing =
        OutgoingRecorder::new(system.allowed_hosts.clone(), system.outside_authority.clone(), recording.clone());
    system.outside_proxy.get_or_init(|| Arc::new(outgoing));

    let outcome = execute(plan, &options.runs, &stop, &recording);
    let counts = recording.counts();
    let is_interrupted = matches!(outcome, Err(RunError::Interrupted { .. })) && session.has_begun();
    // Ctrl-C is the normal end only if the user clicks.
    let has_ended_well = session.has_succeeded() || (words.is_empty() && stop.is_set());
    let is_complete = has_ended_well && !recording.is_cut_short() && (outcome.is_ok() || is_interrupted);
    let file = if is_complete { har } else { draft };
    if counts.requests > 0 {
        let earlier = destination.finish(is_complete)?.map(|note| note + "\n").unwrap_or_default();
        let recorded = format!(
            "{earlier}recorded {} in {}\n\
             only you can read it, and Git ignores it if it holds a password, a cookie or a token",
            describe(counts),
            file.display()
        );
        match next {
            AfterRecording::NameSearch => {
                let [explore, capacity] =
                    ["explore", "capacity"].map(|it| next_command(it, target, file, &options.set));
                println!("{recorded}\nnext: {explore}\n  or: {capacity}");
            }
            AfterRecording::Search => eprintln!("{recorded}"),
        }
    }
    match outcome {
        Ok(results) => super::show_node_exit(&results),
        Err(_) if is_interrupted => {}
        Err(error) => return Err(error.into()),
    }
    if counts.requests == 0 {
        return Err(Exit::NoInput.error(format!(
            "nothing was recorded, so `{}` is not written; requests must go to {url} or to `{{addr}}`, \
             over HTTP/1",
            har.display()
        )));
    }
    if !stop.is_set() && !session.has_succeeded() {
        let reason = if words.is_empty() { "the run has ended early" } else { "the command has failed" };
        let mut message = format!("{reason}, so the recording may be incomplete");
        if next == AfterRecording::Search {
            message += &format!("\nto search it all the same: {}", next_command("explore", target, file, &options.set));
        }
        return Err(Exit::Invalid.error(message));
    }
    // A search of the named file says itself what it lacks.
    if recording.is_cut_short() && (next == AfterRecording::NameSearch || file != har) {
        return Err(Exit::Unknown.error("the recording was cut short, so it lacks the later requests"));
    }
    if file != har {
        return Err(Exit::Interrupted.error("the command was interrupted, so the recording may be incomplete"));
    }
    Ok(stop)
}

/// Reads the plan twice: to learn its ports, and then with those left to the recorder.
fn plan_with_ports(target: &str, words: &[String], options: &RunOptions) -> CliResult<(RunPlan, RecorderPorts)> {
    let line = if words.is_empty() { exec_words(&[IDLE_COMMAND.into()]) } else { exec_words(words) };
    let (name, text) = plan_for(target, TEST_NAME, &line)?;
    let read = |set: &[Setting]| {
        run::read_plan(&PlanSource { name: &name, text: &text, set, seed: options.seed }).map_err(RunError::Plan)
    };
    let mut set =
        vec![(format!("tests.{TEST_NAME}.timeout"), NO_TIMEOUT.into()), ("phases.settle".into(), "0s".into())];
    set.extend_from_slice(&options.set);
    let plan = read(&set)?;
    if !plan.has_local_tests() {
        return Err(usage("a command inside a service cannot be recorded; run it on this machine"));
    }
    let ports = RecorderPorts::bind(&plan)?;
    if !words.is_empty() && !plan.local_tests_name_addresses() {
        ports.refuse_conflicts()?;
    }
    set.extend(ports.setting());
    let line = shell_line(&line).replace("{addr}", &ports.main_address().to_string());
    set.push((format!("tests.{TEST_NAME}.command"), plan::toml_text::string(&line)));
    // The same plan serves the search, but a browser lives by the wall clock.
    if plan.backend.name == virtual_backend::NAME {
        let testbed = if plan.system.deployment.containers().is_some() { "compose" } else { "auto" };
        set.push(("testbed".into(), testbed.into()));
    }
    Ok((read(&set)?, ports))
}

/// Runs the plan. The run folder stays only if nothing was recorded: the logs of the services and
/// of the command may quote passwords, which no redactor knows.
fn execute(plan: RunPlan, runs: &Path, stop: &Stop, recording: &Recording) -> Result<report::RunResults, RunError> {
    let latest = runs.join("latest");
    let earlier_run = latest.read_link();
    let mut run_folder = None;
    let outcome = run::execute(RunRequest::new(plan, runs, stop), &mut |event: &Event| match event {
        Event::Started { folder, plan, .. } => {
            eprintln!("starting {plan}");
            run_folder = Some(PathBuf::from(folder));
        }
        Event::Note { text } => eprintln!("note: {text}"),
        _ => {}
    });
    recording.finish();
    if recording.counts().requests == 0 {
        return outcome;
    }
    if let Some(folder) = run_folder {
        if let Err(error) = std::fs::remove_dir_all(&folder) {
            eprintln!("warning: cannot remove {}; its logs may hold passwords", base::io_error::at(&folder, error));
        }
        if !latest.exists() {
            let _ = std::fs::remove_file(&latest);
            let _ = earlier_run.and_then(|run| std::os::unix::fs::symlink(run, &latest));
        }
    }
    outcome
}

fn describe(counts: RecordingCounts) -> String {
    let requests = format!("{} ({})", counted(counts.requests, "request"), counted(counts.writes, "write"));
    match counts.outgoing_calls {
        0 => requests,
        calls => format!("{requests} and {} to outside hosts", counted(calls, "call")),
    }
}

fn next_command(subcommand: &str, target: &str, har: &Path, set: &[Setting]) -> String {
    let mut line = format!("assize {subcommand} {} --har {}", shell_word(target), shell_word(&har.to_string_lossy()));
    // A replay has no route out.
    let opens_route = |key: &str| matches!(key.trim(), "system.offline" | "system.allow_hosts" | "system.outside_ca");
    for (key, value) in set.iter().filter(|(key, _)| !opens_route(key)) {
        line += &format!(" --set {}", shell_word(&format!("{key}={value}")));
    }
    line
}
