//! Runs cases on Spark's executors. The Python package does the work, in a child process
//! (`python/assize/spark/_trials.py`). Each line to it is a plan; each line from it is a result.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::thread::lock;
use run::RunError;
use serde_json::{Value, json};

use crate::running::RunExit;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The runs that wait for their results, by id. `None` once the child has ended.
type Waiting = Arc<Mutex<Option<BTreeMap<u64, Sender<RunExit>>>>>;

pub(crate) struct SparkExecutors {
    /// The child, and the number of runs sent to it. It stops Spark when its input ends.
    child: Mutex<(Child, u64)>,
    waiting: Waiting,
    /// How many runs the executors can do at once.
    pub cores: usize,
}

impl SparkExecutors {
    /// Starts the command, and waits until Spark is up. Run folders are copied to `runs`.
    pub(crate) fn start(command: &[OsString], runs: &Path) -> Result<SparkExecutors, RunError> {
        let (program, arguments) = command.split_first().ok_or_else(has_ended)?;
        let mut command = Command::new(program);
        command.args(arguments).envs(plan::secret::hidden_credentials()).env("ASSIZE_RUNS", runs);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let lines =
            child.stdout.take().into_iter().flat_map(|output| BufReader::new(output).lines().map_while(Result::ok));
        let mut messages = lines.filter_map(|line| serde_json::from_str::<Value>(&line).ok());
        let waiting = Waiting::new(Mutex::new(Some(BTreeMap::new())));
        let mut executors = SparkExecutors { child: Mutex::new((child, 0)), waiting: Arc::clone(&waiting), cores: 0 };
        executors.cores = messages.find_map(|message| message["cores"].as_u64()).ok_or_else(has_ended)?.max(1) as usize;
        base::thread::spawn(move || {
            for message in messages {
                let sender = message["id"].as_u64().and_then(|id| lock(&waiting).as_mut()?.remove(&id));
                let unwanted = sender.and_then(|it| it.send(serde_json::from_value(message).unwrap_or_default()).err());
                unwanted.and_then(|error| error.0.folder).inspect(|folder| _ = std::fs::remove_dir_all(folder));
            }
            *lock(&waiting) = None;
        });
        Ok(executors)
    }

    /// Runs a plan on some executor, which stops it after `limit`. Spark repeats it if that executor
    /// is lost.
    pub(crate) fn run(
        &self,
        plan: &str,
        limit: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<RunExit, RunError> {
        let (sender, result) = mpsc::channel();
        {
            let (child, id) = &mut *lock(&self.child);
            *id += 1;
            lock(&self.waiting).as_mut().map(|waiting| waiting.insert(*id, sender));
            let request = json!({ "id": id, "plan": plan, "seconds": limit.as_secs_f64() });
            // If the child is gone, so is the sender.
            let _ = child.stdin.as_mut().map(|input| writeln!(input, "{request}"));
        }
        loop {
            match result.recv_timeout(POLL_INTERVAL) {
                Ok(exit) => return Ok(exit),
                Err(_) if is_cancelled() => return Ok(RunExit::default()),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(has_ended()),
            }
        }
    }
}

impl Drop for SparkExecutors {
    fn drop(&mut self) {
        // Waiting closes its input.
        let _ = lock(&self.child).0.wait();
    }
}

fn has_ended() -> RunError {
    RunError::Unavailable("Spark has ended, for the reason above; `--resume` continues the search".into())
}
