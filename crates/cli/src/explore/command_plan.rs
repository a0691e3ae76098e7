//! `assize explore [FILE] -- COMMAND`: makes the plan of a search in a test command.

use std::path::Path;
use std::time::{Duration, SystemTime};

use base::units::show_duration;
use plan::Document;
use plan::toml_text::string;
use run::{RunError, Stop};
use runner::folder::rfc3339;
use terminal::exit::{CliResult, Exit, usage};
use terminal::output::printable;

use super::ExploreOptions;
use super::openapi::SearchPlan;
use super::plain_run::{self, PlainEnd, PlainRun};
use crate::arguments::Setting;
use crate::test_command::{TEST_NAME, plan_for, shell_line};

/// A plan needs a node. This one is never started.
const WITHOUT_SERVER: &str = r#"
system = { kind = "command", name = "no server", start = "UNUSED={addr} sleep 1000000", ready.command = "true" }
phases = { warmup = "0s", load = "1ms", settle = "0s" }
virtual = { tests_inherit = true, shortcuts = false }
explore = { faults = [] }
"#;
const TESTS_ALONE: &str = "virtual.tests_alone";

/// A short search still leaves time for a small build.
const MIN_PLAIN_TIME: Duration = Duration::from_secs(30);
/// A command hangs if it takes so much virtual time more than thrice its plain run.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(30);
/// For a command whose plain run has not shown how long it waits.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The command runs again and again. It may fail during a fault, and must pass again afterwards.
pub fn with_services(target: &str, options: &ExploreOptions) -> CliResult<SearchPlan> {
    let (name, text) = plan_for(target, TEST_NAME, &options.command)?;
    let of_run = [("phases.load", "10s"), ("virtual.tests_inherit", "true")]
        .map(|(key, value)| (key.to_string(), value.to_string()));
    let of_test = [("repeat", "true"), ("may_fail", "true"), ("pause", "500ms")]
        .map(|(key, value)| (format!("tests.{TEST_NAME}.{key}"), value.to_string()));
    let date = unless_stored(current_date(), options);
    let set = of_run.into_iter().chain(of_test).chain([date]).collect();
    Ok(SearchPlan { name, text, set })
}

/// The plan, and whether a plain run of the command has passed.
pub fn alone(options: &ExploreOptions, stop: &Stop) -> CliResult<(SearchPlan, Option<bool>)> {
    if options.real_time {
        return Err(usage("threads can be held only in virtual time; leave `--real-time` out"));
    }
    let line = shell_line(&options.command);
    if !options.json {
        println!("running it once as usual: {}", printable(&line));
    }
    let limit = options.time.max(MIN_PLAIN_TIME).min(options.run_timeout);
    let plain = plain_run::run(&line, limit, stop).map_err(RunError::from)?;
    let has_passed = outcome_of(&plain)?;
    let program = options.command[0].rsplit('/').next().unwrap_or_default();
    let text = format!(
        "name = {}{WITHOUT_SERVER}tests.{TEST_NAME} = {{ command = {}, when = \"before\" }}\n",
        string(program),
        string(&line)
    );
    let mut set = Vec::from([current_date(), timeout(&plain)].map(|setting| unless_stored(setting, options)));
    // The searches of earlier releases lack it, and must resume with their plan.
    if options.resume.as_deref().and_then(stored_plan).is_none_or(|stored| stored.has(TESTS_ALONE)) {
        set.push((TESTS_ALONE.into(), "true".into()));
    }
    Ok((SearchPlan { name: "(command line)".into(), text, set }, has_passed))
}

/// Whether it has passed; `None` if it was ended while it waited.
fn outcome_of(plain: &PlainRun) -> CliResult<Option<bool>> {
    let output = String::from_iter(plain.last_lines.iter().map(|line| format!("\n  | {}", printable(line))));
    let time = show_duration(plain.time);
    match plain.end {
        PlainEnd::Exited(status) if status.success() => Ok(Some(true)),
        PlainEnd::Exited(status) if matches!(status.code(), Some(126 | 127)) => {
            Err(usage(format!("the command cannot be started{output}")))
        }
        PlainEnd::Exited(status) => {
            eprintln!("that plain run has failed ({status}){output}");
            Ok(Some(false))
        }
        PlainEnd::Idle => {
            eprintln!("that plain run was ended after {time}, because it only waited{output}");
            Ok(None)
        }
        PlainEnd::TimedOut => Err(usage(format!(
            "the command has not ended after {time}; build first, choose fewer tests, or raise `--for` and \
             `--run-timeout`{output}"
        ))),
        PlainEnd::Interrupted => Err(Exit::Interrupted.error("interrupted before the search began")),
    }
}

/// With a later date, build tools would take the user's caches for outdated, and miss the next edits.
fn current_date() -> Setting {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    ("virtual.date".into(), string(&rfc3339(now.as_secs() + 1)))
}

fn timeout(plain: &PlainRun) -> Setting {
    let timeout = if let PlainEnd::Idle = plain.end { IDLE_TIMEOUT } else { 3 * plain.time + TIMEOUT_MARGIN };
    (format!("tests.{TEST_NAME}.timeout"), format!("{}s", timeout.as_secs()))
}

/// A search that is resumed keeps the value with which it began.
fn unless_stored((key, value): Setting, options: &ExploreOptions) -> Setting {
    let stored = options.resume.as_deref().and_then(|search| stored_value(search, &key));
    (key, stored.unwrap_or(value))
}

fn stored_value(search: &Path, key: &str) -> Option<String> {
    let texts = stored_plan(search)?.effective_plan().texts();
    texts.iter().find(|(stored, _)| stored == key).map(|(_, text)| string(text))
}

fn stored_plan(search: &Path) -> Option<Document> {
    Document::parse("search.toml", &std::fs::read_to_string(search.join("search.toml")).ok()?).ok()
}
