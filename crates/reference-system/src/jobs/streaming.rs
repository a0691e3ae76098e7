//! Runs the user's commands as the functions of a job, as Hadoop Streaming does: lines on standard
//! input, lines on standard output, and any status but 0 fails the attempt.

use std::io::{self, Read, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use mapreduce::{Functions, Settings};

/// How much of a failed command's last error line is reported.
const MAX_ERROR_CHARACTERS: usize = 200;

/// The functions that the settings name. Setting `killed` ends a command that is running.
pub(crate) fn functions(settings: &Settings, killed: Arc<AtomicBool>) -> Box<dyn Functions + Send> {
    let Some(mapper) = settings.mapper.clone() else { return Box::new(settings.program) };
    Box::new(Streaming { mapper, combiner: settings.combiner.clone(), reducer: settings.reducer.clone(), killed })
}

struct Streaming {
    mapper: String,
    combiner: Option<String>,
    reducer: Option<String>,
    killed: Arc<AtomicBool>,
}

impl Functions for Streaming {
    fn map(&self, file: &str, split: &[u8]) -> Result<Vec<u8>, String> {
        self.run("mapper", shell(&self.mapper).env("mapreduce_map_input_file", file), split)
    }

    fn combine(&self, sorted: Vec<u8>) -> Result<Vec<u8>, String> {
        let Some(combiner) = &self.combiner else { return Ok(sorted) };
        self.run("combiner", &mut shell(combiner), &sorted)
    }

    fn reduce(&self, sorted: Vec<u8>) -> Result<Vec<u8>, String> {
        let Some(reducer) = &self.reducer else { return Ok(sorted) };
        self.run("reducer", &mut shell(reducer), &sorted)
    }
}

impl Streaming {
    fn run(&self, role: &str, command: &mut Command, input: &[u8]) -> Result<Vec<u8>, String> {
        let cannot_run = |error| format!("the {role} cannot run: {error}");
        let mut child = command.spawn().map_err(cannot_run)?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take();
        let stderr = child.stderr.take();
        base::thread::scope(|scope| {
            // A command need not read all of its input, so a broken pipe is no error.
            scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input)));
            let output = scope.spawn(|| read_all(stdout));
            let errors = scope.spawn(|| read_all(stderr));
            let status = self.wait(&mut child).map_err(cannot_run)?;
            let [output, errors] = [output, errors].map(|reader| reader.join().expect("reading does not panic"));
            if status.success() {
                return output.map_err(cannot_run);
            }
            let errors = String::from_utf8_lossy(&errors.unwrap_or_default()).into_owned();
            let last = errors.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("it printed no error");
            Err(format!("the {role} ended with {status}: {last:.MAX_ERROR_CHARACTERS$}"))
        })
    }

    fn wait(&self, child: &mut Child) -> io::Result<ExitStatus> {
        match sut::wait_for_child(child, Duration::MAX, &mut || self.killed.load(Ordering::Relaxed))? {
            Some(status) => Ok(status),
            None => child.kill().and_then(|()| child.wait()),
        }
    }
}

/// The command stays in the node's process group, so that faults and the cleanup reach it.
fn shell(line: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", line]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn read_all(pipe: Option<impl Read>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.map(|mut pipe| pipe.read_to_end(&mut bytes)).transpose()?;
    Ok(bytes)
}
