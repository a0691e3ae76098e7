//! Reviews a run after its nodes have stopped: compares the output of every job with that of a
//! sequential run, and reads the attempts from the master's log.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;
use std::{fs, io};

use base::{Bytes, NodeId};
use history::{History, Origin, Outcome};
use mapreduce::{AttemptEvent, Settings, task};
use proto::Parameters;
use report::{Check, Review, TaskAttempt, Verdict};

use crate::jobs::input::{self, FileSplit};
use crate::jobs::{OUTPUT, part_name, streaming};

const CHECK: &str = "equal to a sequential run";

/// Writes the review into the run folder.
pub(crate) fn write(parameters: &Parameters, nodes: usize, run: &Path) -> io::Result<()> {
    let settings = Settings::parse(parameters, nodes).map_err(io::Error::other)?;
    let history = History::open(run).map_err(|error| io::Error::other(error.to_string()))?;
    let Origin::Records(clocks) = &history.origin else { return Ok(()) };
    let master = run.join("nodes").join(NodeId(0).to_string());
    let log = String::from_utf8_lossy(&fs::read(master.join("log"))?).into_owned();
    let mut review =
        Review { tasks: attempts(&log, clocks.first().map_or(0, |clock| clock.epoch_unix_ns)), ..Review::default() };
    let failures = review.tasks.iter().filter(|attempt| attempt.outcome == "failed");
    let failure =
        failures.clone().next().map(|attempt| format!("{} of job {}: {}", attempt.task, attempt.job, attempt.error));
    review
        .notes
        .extend(failure.iter().map(|first| format!("{} attempts failed, first {first}", failures.clone().count())));
    // Simulated nodes have no files; an oracle has checked their outputs.
    if clocks.iter().all(|clock| clock.name != "simulated") {
        if master.join(OUTPUT).exists() {
            fs::rename(master.join(OUTPUT), run.join(OUTPUT))?;
            review.notes.push(format!("the output of each job is in `{OUTPUT}/` of the run folder"));
        }
        review.checks.push(check(&settings, &history, &run.join(OUTPUT), failure));
    }
    fs::write(run.join(Review::FILE), serde_json::to_vec(&review)?)
}

/// Checks the jobs that have an output, and those that were acknowledged and so must have one.
fn check(settings: &Settings, history: &History, output: &Path, failure: Option<String>) -> Check {
    let start = Instant::now();
    let submitted = || history.iter().filter(|operation| operation.request.function.is_mutation());
    let acknowledged = submitted().filter(|job| job.completion.outcome == Outcome::Ok).map(|job| job.request.argument);
    let folders = fs::read_dir(output).into_iter().flatten().flatten();
    let exported = folders.filter_map(|folder| folder.file_name().to_str()?.strip_prefix("job-")?.parse().ok());
    let jobs: BTreeSet<u64> = acknowledged.chain(exported).collect();
    let (verdict, reason) = if jobs.is_empty() {
        let hint = || "if a job needs longer, raise `client.timeout` and `phases.load`".into();
        (Verdict::Unknown, format!("no job was completed; {}", failure.unwrap_or_else(hint)))
    } else {
        match first_difference(settings, &jobs, output) {
            Ok(None) => (Verdict::Valid, String::new()),
            Ok(Some(difference)) => (Verdict::Invalid, difference),
            Err(error) => (Verdict::Unknown, format!("the sequential run failed: {error}")),
        }
    };
    let operations = submitted().count() as u64;
    let seconds = start.elapsed().as_secs_f64();
    Check { model: CHECK.into(), verdict, reason, operations, seconds }
}

fn first_difference(settings: &Settings, jobs: &BTreeSet<u64>, output: &Path) -> Result<Option<String>, String> {
    let sequential = |input: &String| {
        let splits = input::splits(input, settings.split)?;
        let functions = streaming::functions(settings, Arc::default());
        task::sequential(&*functions, splits.iter().map(FileSplit::read), settings.reduces)
    };
    let sequential_output = settings.input.as_ref().map(sequential).transpose()?;
    Ok(jobs.iter().find_map(|job| {
        let expected = sequential_output.clone().unwrap_or_else(|| task::expected(settings, *job));
        let read = |index| fs::read(output.join(format!("job-{job}")).join(part_name(index))).ok().map(Bytes::from);
        let parts: Vec<Bytes> = (0..).map_while(read).collect();
        task::difference(&parts, &expected).map(|difference| format!("job {job}: {difference}"))
    }))
}

/// The attempts in a log whose lines are `seconds-since-start unix-ms text`.
fn attempts(log: &str, epoch_unix_ns: u64) -> Vec<TaskAttempt> {
    let mut attempts = Vec::<TaskAttempt>::new();
    let mut running = BTreeMap::<&str, usize>::new();
    for line in log.lines() {
        let [_, unix_ms, text] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { continue };
        let Ok(unix_ms) = unix_ms.parse::<i64>() else { continue };
        let at = (unix_ms - (epoch_unix_ns / 1_000_000) as i64) as f64 / 1e3;
        running.values().for_each(|index| attempts[*index].end = at);
        if text == AttemptEvent::BOOT {
            std::mem::take(&mut running).into_values().for_each(|index| attempts[index].outcome = "lost".into());
        }
        let Some(event) = AttemptEvent::parse(text) else { continue };
        if let Some(index) = running.remove(event.attempt) {
            let (outcome, error) = event.what.split_once(": ").unwrap_or((event.what, ""));
            (attempts[index].outcome, attempts[index].error) = (outcome.into(), error.into());
        } else {
            let attempt = TaskAttempt {
                job: event.job.into(),
                task: event.task.into(),
                node: event.node.into(),
                reason: event.what.into(),
                outcome: "running".into(),
                start: at,
                end: at,
                ..TaskAttempt::default()
            };
            running.insert(event.attempt, attempts.len());
            attempts.push(attempt);
        }
    }
    attempts
}
