//! Runs a check on a worker thread and supervises it: enforces the limits on time and memory, and
//! shows progress.
//!
//! When a limit is reached, the checkers are asked to stop and return what they know. A worker that
//! does not react within a sixteenth of the limit (it may be reading a file, or be in a linear
//! pass) is abandoned, and the results so far are printed without it.

use std::io::{IsTerminal, Write};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use ::check::Limit;
use base::units::{parse_duration, parse_size, show_duration};

use crate::memory;

/// The activity before work on a history starts.
pub const NOT_BEGUN: &str = "not begun";

const STACK_BYTES: usize = 8 << 20;

/// The limits of a check, each with its text from the command line.
#[derive(Clone, Debug, Default)]
pub struct CheckLimits {
    time: Option<(Duration, String)>,
    memory: Option<(u64, String)>,
    /// Show no progress.
    pub quiet: bool,
}

impl CheckLimits {
    /// Reads `10s` and `2GB`.
    pub fn parse(time: Option<&str>, memory: Option<&str>, quiet: bool) -> Result<CheckLimits, String> {
        let time = time.map(|text| parse_duration(text).map(|time| (time, text.to_string())));
        let memory = memory.map(|text| parse_size(text).map(|max_bytes| (max_bytes, text.to_string())));
        Ok(CheckLimits { time: time.transpose()?, memory: memory.transpose()?, quiet })
    }
}

/// The worker's connection to the watchdog.
pub struct WorkerHandle<T> {
    sender: Sender<WorkerMessage<T>>,
    /// The checkers poll this to learn that they should stop.
    pub limit: Limit,
}

enum WorkerMessage<T> {
    Activity(String),
    Done(T),
}

impl<T> WorkerHandle<T> {
    /// Sets the text of the progress line: `reading a.jsonl`.
    pub fn set_activity(&self, what: String) {
        self.limit.progress(0, 0);
        let _ = self.sender.send(WorkerMessage::Activity(what));
    }

    /// Hands over one result.
    pub fn send(&self, result: T) {
        let _ = self.sender.send(WorkerMessage::Done(result));
    }
}

/// How the work ended.
pub enum WorkerEnd {
    /// Normally.
    Finished,
    /// With a panic, which has been printed.
    Crashed,
    /// At a limit: the reason, and the activity at that time.
    Stopped(String, String),
}

/// Runs `work` on a thread of its own, within the limits, and passes each result to `on_result`.
pub fn supervise<T: Send + 'static>(
    limits: &CheckLimits,
    work: impl FnOnce(&WorkerHandle<T>) + Send + 'static,
    mut on_result: impl FnMut(T),
) -> WorkerEnd {
    let mut watchdog = Watchdog::new(limits);
    let (sender, inbox) = mpsc::channel();
    let handle = WorkerHandle { sender, limit: watchdog.limit.clone() };
    let worker = base::thread::Builder::named("check").stack_size(STACK_BYTES).spawn(move || work(&handle));
    let Ok(worker) = worker else { memory::exhausted(STACK_BYTES) };
    loop {
        match inbox.recv_timeout(watchdog.poll_interval()) {
            Ok(WorkerMessage::Activity(what)) => watchdog.activity = what,
            Ok(WorkerMessage::Done(result)) => {
                watchdog.clear();
                watchdog.activity = NOT_BEGUN.into();
                on_result(result);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        if watchdog.poll_limits() {
            return watchdog.stopped();
        }
        watchdog.draw();
    }
    watchdog.clear();
    match worker.join() {
        Err(_) => WorkerEnd::Crashed,
        Ok(()) if watchdog.limit.exceeded().is_some() => watchdog.stopped(),
        Ok(()) => WorkerEnd::Finished,
    }
}

struct Watchdog<'a> {
    limits: &'a CheckLimits,
    limit: Limit,
    began: Instant,
    resident_bytes: u64,
    /// When the check was asked to stop.
    stop_requested: Option<Instant>,
    activity: String,
    /// The elapsed time at which progress is next shown; `None` with `--quiet`.
    next_progress: Option<Duration>,
    terminal: bool,
    drawn: bool,
}

impl<'a> Watchdog<'a> {
    fn new(limits: &'a CheckLimits) -> Watchdog<'a> {
        let limit = limits.memory.as_ref().map_or_else(Limit::new, |(max_bytes, text)| {
            memory::limit(*max_bytes);
            Limit::with_memory(*max_bytes, format!("the memory limit of {text} was reached").leak())
        });
        let terminal = std::io::stderr().is_terminal();
        let first = progress_interval(terminal).max(Duration::from_secs(1));
        Watchdog {
            limits,
            limit,
            began: Instant::now(),
            resident_bytes: 0,
            stop_requested: None,
            activity: NOT_BEGUN.into(),
            next_progress: (!limits.quiet).then_some(first),
            terminal,
            drawn: false,
        }
    }

    /// How long the watchdog can sleep.
    fn poll_interval(&self) -> Duration {
        let elapsed = self.began.elapsed();
        let left = |until: Duration| until.saturating_sub(elapsed);
        let line = self.next_progress.map(left);
        let time = self.limits.time.as_ref().map(|(time, _)| left(*time).max(Duration::from_millis(2)));
        let interval = |max_bytes: u64| Duration::from_millis(if self.resident_bytes * 2 < max_bytes { 4 } else { 1 });
        let memory = self.limits.memory.as_ref().map(|(max_bytes, _)| interval(*max_bytes));
        [line, time, memory].into_iter().flatten().min().unwrap_or(Duration::from_secs(3600))
    }

    /// Compares time and memory with the limits. Returns whether to abandon the worker.
    fn poll_limits(&mut self) -> bool {
        let mut abandon = false;
        if let Some((time, text)) = &self.limits.time
            && self.began.elapsed() >= *time
        {
            self.stop(|| format!("the time limit of {text} was reached"));
            abandon |= self.began.elapsed() >= *time + grace(*time);
        }
        if let Some((max_bytes, text)) = &self.limits.memory {
            self.resident_bytes = memory::resident();
            self.limit.note_used(self.resident_bytes);
            if let Some(bytes) = memory::refused() {
                let megabytes = bytes / 1_000_000;
                self.stop(|| format!("the memory limit of {text} leaves no room for {megabytes} MB more"));
                abandon = true;
            } else if self.resident_bytes >= *max_bytes {
                self.stop(|| format!("the memory limit of {text} was reached"));
                abandon |= self.resident_bytes >= *max_bytes + *max_bytes / 32;
            }
        }
        if self.limit.exceeded().is_some() {
            let stop_requested = *self.stop_requested.get_or_insert_with(Instant::now);
            abandon |= self.limits.memory.is_some() && stop_requested.elapsed() > grace(Duration::MAX);
        }
        abandon
    }

    fn stop(&self, reason: impl FnOnce() -> String) {
        if self.limit.exceeded().is_none() {
            // The leak is harmless, because a check is stopped only once.
            self.limit.stop(reason().leak());
        }
    }

    fn stopped(&mut self) -> WorkerEnd {
        self.clear();
        let reason = self.limit.exceeded().unwrap_or("a limit was reached");
        WorkerEnd::Stopped(reason.to_string(), self.progress())
    }

    fn progress(&self) -> String {
        match self.limit.done() {
            (_, 0) => self.activity.clone(),
            (done, total) => format!("{}, {} % done", self.activity, (done * 100 / total).min(99)),
        }
    }

    /// Shows progress: in a terminal ten times a second on one line, elsewhere a line every ten
    /// seconds.
    fn draw(&mut self) {
        let elapsed = self.began.elapsed();
        if self.next_progress.is_none_or(|next| elapsed < next) {
            return;
        }
        let text = format!("{}, {}", self.progress(), show_duration(elapsed));
        let mut err = std::io::stderr().lock();
        if self.terminal {
            let _ = write!(err, "\r\x1b[K{text}").and_then(|()| err.flush());
            self.drawn = true;
        } else {
            let _ = writeln!(err, "{text}");
        }
        self.next_progress = Some(elapsed + progress_interval(self.terminal));
    }

    fn clear(&mut self) {
        if std::mem::take(&mut self.drawn) {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}

/// How often progress is shown.
fn progress_interval(terminal: bool) -> Duration {
    if terminal { Duration::from_millis(100) } else { Duration::from_secs(10) }
}

/// How long a check that was asked to stop may take to answer.
fn grace(limit: Duration) -> Duration {
    (limit / 16).clamp(Duration::from_millis(50), Duration::from_secs(1))
}
