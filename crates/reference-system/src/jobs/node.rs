//! A real node: the protocol's server, with a thread for each computation over the user's files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fs, io};

use crate::Boot;
use base::Bytes;
use mapreduce::{AttemptId, Computation, JobOutput, Message, Server, Settings, task};
use proto::{Actor, Context, EncodedActor, Input, Observation, Parameters, TimerId};

use crate::jobs::input::{self, FileSplit};
use crate::jobs::{OUTPUT, part_name, streaming};

/// Wakes the node while threads run. The server uses the lower timer ids.
const POLL: TimerId = TimerId(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(crate) fn boot(parameters: &Parameters, nodes: usize, data: &Path) -> Result<Boot, String> {
    let mut settings = Settings::parse(parameters, nodes)?;
    let mut splits = Vec::new();
    if let Some(input) = &settings.input {
        splits = input::splits(input, settings.split)?;
        settings.maps = splits.len();
    }
    let output = data.with_file_name(OUTPUT);
    Ok(Box::new(move |me, disk, ctx| {
        Box::new(EncodedActor::boot(ctx, |ctx| {
            let server = Server::boot(me, settings.clone(), &disk, ctx);
            MapReduceNode { server, settings, splits, output, threads: BTreeMap::new() }
        }))
    }))
}

struct MapReduceNode {
    server: Server,
    settings: Settings,
    splits: Vec<FileSplit>,
    output: PathBuf,
    threads: BTreeMap<AttemptId, TaskThread>,
}

struct TaskThread {
    handle: JoinHandle<Result<Vec<Bytes>, String>>,
    killed: Arc<AtomicBool>,
}

impl Actor for MapReduceNode {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        if !matches!(input, Input::Timer(POLL)) {
            self.server.step(ctx, input);
        }
        // The runtime acts on a step after it ends, so the files exist before the job is logged as
        // ended or a client gets the response.
        for job in self.server.completed() {
            if let Err(error) = export(&self.output, job) {
                ctx.out.halt(format!("cannot write to `{}`: {error}", self.output.display()));
            }
        }
        if self.settings.input.is_some() {
            self.manage_threads(ctx);
        }
    }

    fn observe(&self) -> Observation {
        self.server.observe()
    }
}

impl MapReduceNode {
    /// Collects results, stops the threads of killed attempts, and starts those of new ones.
    fn manage_threads(&mut self, ctx: &mut Context<'_, Message>) {
        let wanted: Vec<AttemptId> = self.server.computations().iter().map(|(attempt, _)| *attempt).collect();
        for (attempt, thread) in std::mem::take(&mut self.threads) {
            if !wanted.contains(&attempt) {
                thread.killed.store(true, Ordering::Relaxed);
            } else if thread.handle.is_finished() {
                let result = thread.handle.join().unwrap_or_else(|_| Err("the task panicked".into()));
                self.server.computed(ctx, attempt, result);
            } else {
                self.threads.insert(attempt, thread);
            }
        }
        for (attempt, computation) in self.server.computations() {
            if !self.threads.contains_key(&attempt) {
                self.threads.insert(attempt, self.spawn(computation.clone()));
            }
            ctx.out.set_timer(POLL, POLL_INTERVAL);
        }
    }

    fn spawn(&self, computation: Computation) -> TaskThread {
        let killed = Arc::new(AtomicBool::new(false));
        let functions = streaming::functions(&self.settings, killed.clone());
        let reduces = self.settings.reduces;
        let handle = match computation {
            Computation::Map(index) => {
                let split = self.splits.get(index).cloned().ok_or("the input has changed during the run");
                base::thread::spawn(move || task::map(&*functions, &split?.read()?, reduces))
            }
            Computation::Reduce(inputs) => base::thread::spawn(move || Ok(vec![task::reduce(&*functions, &inputs)?])),
        };
        TaskThread { handle, killed }
    }
}

/// Writes the parts to a hidden folder and renames it, so that a kill leaves all of them or none.
fn export(output: &Path, job: &JobOutput) -> io::Result<()> {
    let temporary = output.join(".temporary");
    let folder = output.join(format!("job-{}", job.number));
    let _ = fs::remove_dir_all(&temporary);
    fs::create_dir_all(&temporary)?;
    for (index, part) in job.parts.iter().enumerate() {
        fs::write(temporary.join(part_name(index)), part)?;
    }
    // A number may be used again, and a master that restarts may complete a job again.
    if folder.exists() {
        let old = output.join(".old");
        let _ = fs::remove_dir_all(&old);
        fs::rename(&folder, &old)?;
    }
    fs::rename(temporary, folder)
}
