//! Records from the start of the run's test command to its end, and shows the count meanwhile.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

use base::thread::lock;
use import::recorder::Recording;
use runner::{Foreground, HostCommand};

use super::ports::RecorderPorts;
use crate::run::foreground::ForegroundCommand;
use crate::status_line::StatusLine;
use crate::test_command::TEST_NAME;

const REFRESH_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct RecordingSession {
    recording: Recording,
    ports: RecorderPorts,
    /// `None` if the user clicks.
    command: Option<ForegroundCommand>,
    /// The thread that shows the progress. It ends when the sender is dropped.
    progress: Mutex<Option<(Sender<()>, JoinHandle<()>)>>,
    has_begun: AtomicBool,
    has_succeeded: AtomicBool,
}

impl RecordingSession {
    pub fn new(recording: Recording, ports: RecorderPorts, command: Option<ForegroundCommand>) -> RecordingSession {
        let progress = Mutex::default();
        RecordingSession { recording, ports, command, progress, has_begun: false.into(), has_succeeded: false.into() }
    }

    /// Whether the system has become ready.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }

    /// Whether the user's command has exited with 0.
    pub fn has_succeeded(&self) -> bool {
        self.has_succeeded.load(Ordering::Relaxed)
    }

    fn start_progress(&self) {
        let (sender, end) = mpsc::channel();
        let recording = self.recording.clone();
        // A count would cut into a command's output.
        let status = self.command.is_none().then(StatusLine::new);
        let thread = base::thread::spawn(move || show_progress(&recording, status, &end));
        *lock(&self.progress) = Some((sender, thread));
    }
}

impl Foreground for RecordingSession {
    fn takes(&self, command: &HostCommand) -> bool {
        command.test.as_deref() == Some(TEST_NAME)
    }

    fn spares_children(&self) -> bool {
        self.command.as_ref().is_some_and(Foreground::spares_children)
    }

    fn spawn(&self, mut command: Command, _output: File) -> io::Result<Child> {
        self.ports.open(&mut command, &self.recording)?;
        self.has_begun.store(true, Ordering::Relaxed);
        self.start_progress();
        if let Some(foreground) = &self.command {
            // Its output may have passwords, so the run folder gets no copy.
            return foreground.spawn(command, File::options().write(true).open("/dev/null")?);
        }
        eprintln!("click through the application with a test account, then press Ctrl-C");
        command.stdin(Stdio::piped()).process_group(0).spawn()
    }

    fn finish(&self, child: &mut Child) {
        if let Some(foreground) = &self.command {
            foreground.finish(child);
            let has_succeeded = matches!(child.try_wait(), Ok(Some(status)) if status.success());
            self.has_succeeded.store(has_succeeded, Ordering::Relaxed);
        } else {
            let _ = child.kill();
        }
        self.recording.finish();
        if let Some((sender, thread)) = lock(&self.progress).take() {
            drop(sender);
            let _ = thread.join();
            eprintln!("stopping");
        }
    }
}

fn show_progress(recording: &Recording, mut status: Option<StatusLine>, end: &Receiver<()>) {
    loop {
        let has_ended = end.recv_timeout(REFRESH_INTERVAL) != Err(RecvTimeoutError::Timeout);
        for warning in recording.take_warnings() {
            status.iter_mut().for_each(StatusLine::clear);
            eprintln!("warning: {warning}");
        }
        if has_ended {
            return;
        }
        if let Some(status) = &mut status {
            status.show(|| super::describe(recording.counts()));
        }
    }
}
