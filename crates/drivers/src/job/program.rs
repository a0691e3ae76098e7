//! The client program: runs one job for each operation, and reports how its output differs from the
//! baseline's.

use std::fs::{self, File};
use std::io::{self, BufRead, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use crate::stdio::built_in::{self, OperationError};
use serde::Deserialize;
use serde_json::{Value, json};
use sut::{ProcessGroup, shell};
use workload::job::BASELINE;

use crate::job::records;

const OUTPUT: &str = "{output}";

#[derive(Deserialize)]
struct JobRequest {
    job: String,
}

/// Serves the operations. The arguments are the folder of the jobs, `client.command` and
/// `client.records`.
///
/// # Errors
/// If the arguments or an operation are malformed.
pub fn serve(arguments: &[String], input: &mut dyn BufRead, output: &mut dyn Write) -> io::Result<()> {
    let [folder, command, records] = arguments else { return Err(io::Error::other("expected three arguments")) };
    let runner = JobRunner { folder: folder.into(), command, records };
    built_in::serve(input, output, |request: JobRequest| {
        runner.run(&request.job).map_err(|error| OperationError::Fail(error.to_string()))
    })
}

struct JobRunner<'a> {
    folder: PathBuf,
    command: &'a str,
    records: &'a str,
}

impl JobRunner<'_> {
    fn run(&self, job: &str) -> io::Result<Value> {
        let folder = self.folder.join(job);
        // The final job is sent again if it fails.
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder)?;
        let start = Instant::now();
        self.shell(self.command, job, "stdout")?;
        let micros = start.elapsed().as_micros() as u64;
        if !self.records.is_empty() {
            self.shell(self.records, job, "records")?;
        }
        let difference = records::compare(&self.output(BASELINE), &self.output(job))?;
        if job != BASELINE && difference.examples.is_empty() {
            let _ = fs::remove_dir_all(folder.join("output"));
            let _ = fs::remove_file(self.output(job));
        }
        let mut result = serde_json::to_value(difference)?;
        (result["job"], result["micros"]) = (json!(job), json!(micros));
        Ok(result)
    }

    /// The file or folder with a job's records.
    fn output(&self, job: &str) -> PathBuf {
        self.folder.join(job).join(match self.records {
            "" if self.command.contains(OUTPUT) => "output",
            "" => "stdout",
            _ => "records",
        })
    }

    /// Runs a command whose standard output goes to this file of the job's folder.
    fn shell(&self, command: &str, job: &str, stdout: &str) -> io::Result<()> {
        let folder = self.folder.join(job);
        let values = [(OUTPUT, folder.join("output").display().to_string()), ("{job}", job.to_string())];
        let log = File::options().create(true).append(true).open(folder.join("stderr"))?;
        let group = ProcessGroup::new()?;
        let status = sh(&shell::fill(command, &values))
            .stdout(File::create(folder.join(stdout))?)
            .stderr(log)
            .process_group(group.id())
            .status();
        drop(group);
        match status? {
            status if status.success() => Ok(()),
            status => Err(io::Error::other(format!(
                "{status}; `jobs/{job}/stderr` ends: {}",
                last_line(&folder.join("stderr"))
            ))),
        }
    }
}

fn sh(command: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(Stdio::null());
    shell
}

/// The last line of a log that is not part of a stack trace.
fn last_line(log: &Path) -> String {
    let lines =
        File::open(log).into_iter().flat_map(|file| io::BufReader::new(file).split(b'\n').map_while(Result::ok));
    let last = lines.filter(|line| line.first().is_some_and(|first| !first.is_ascii_whitespace())).last();
    last.map_or("(nothing)".into(), |line| records::excerpt(&line))
}
