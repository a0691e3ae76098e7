//! Supervises a child `assize` or a build, for suites, searches and bisections.
//!
//! - A child has a process group of its own, so Ctrl-C reaches it only through its parent.
//! - To stop it, the parent sends one SIGTERM; a second one would skip its clean-up. The child heals
//!   its faults, tears down and writes its report. Its group is killed only after a grace period.
//! - It ends with the thread that started it. After a `kill -9` of the parent the kernel kills the
//!   child, and the next run or `assize clean` cleans up; or it sends SIGTERM, if the parent chose so.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Lets this process wait for its children. That fails if its caller has left `SIGCHLD` ignored.
pub fn allow_waiting() {
    // SAFETY: takes numbers, and installs no handler.
    unsafe { libc::signal(libc::SIGCHLD, libc::SIG_DFL) };
}

/// Why a child has to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The user wants to stop. A second Ctrl-C ends the parent at once, and with it the child.
    Interrupted,
    /// It has timed out, or its result is no longer needed. It may hang, and other work waits.
    Cancelled,
    /// It is a tool with nothing to tear down, and may not pass a signal on. So its whole group gets it.
    Aborted,
}

impl StopReason {
    /// The reason to stop, if any. Cancellation takes priority, because its grace period is
    /// shorter.
    pub fn from_flags(is_interrupted: bool, is_cancelled: bool) -> Option<StopReason> {
        is_cancelled.then_some(StopReason::Cancelled).or(is_interrupted.then_some(StopReason::Interrupted))
    }

    fn grace_period(self) -> Duration {
        match self {
            // The default timeout of a plan's teardown.
            StopReason::Interrupted => Duration::from_secs(600),
            StopReason::Cancelled => Duration::from_secs(15),
            StopReason::Aborted => Duration::from_secs(2),
        }
    }
}

/// A running child process. Dropping it cancels the process and waits for it.
#[derive(Debug)]
pub struct SupervisedChild {
    child: Child,
    /// When the child gets SIGKILL; `None` until it has been sent SIGTERM.
    kill_at: Option<Instant>,
}

impl SupervisedChild {
    /// Starts a command without standard input.
    ///
    /// # Errors
    /// If it cannot be started. The error names the program.
    pub fn spawn(command: &mut Command) -> io::Result<SupervisedChild> {
        Self::spawn_tied(tie(command, Signal::KILL))
    }

    /// Like [`spawn`](Self::spawn), but the child gets SIGTERM when its parent is killed, so it
    /// still tears down. Not for resumable work: the child would overlap with its successor.
    ///
    /// # Errors
    /// As [`spawn`](Self::spawn).
    pub fn spawn_graceful(command: &mut Command) -> io::Result<SupervisedChild> {
        Self::spawn_tied(tie(command, Signal::TERM))
    }

    fn spawn_tied(command: &mut Command) -> io::Result<SupervisedChild> {
        let child = command.spawn();
        let child = child.map_err(|error| base::io_error::at(command.get_program().as_ref(), error))?;
        Ok(SupervisedChild { child, kill_at: None })
    }

    /// Runs a command like [`wait`](Self::wait), and returns what it has printed.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn output(command: &mut Command, must_stop: &mut dyn FnMut() -> Option<StopReason>) -> io::Result<Output> {
        Self::follow(command, &[], must_stop, &mut |_| {})
    }

    /// As [`output`](Self::output), with this standard input. `on_line` gets each line as soon as it is printed.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn follow(
        command: &mut Command,
        input: &[u8],
        must_stop: &mut dyn FnMut() -> Option<StopReason>,
        on_line: &mut dyn FnMut(&[u8]),
    ) -> io::Result<Output> {
        let mut stdout = CapturedStream::new()?;
        let mut stderr = CapturedStream::new()?;
        tie(command, Signal::KILL).stdout(stdout.file.try_clone()?).stderr(stderr.file.try_clone()?);
        if !input.is_empty() {
            command.stdin(memory_file(input)?);
        }
        let mut read = || stdout.read_new(on_line).and_then(|()| stderr.read_new(on_line));
        let status = Self::spawn_tied(command)?.wait(&mut || {
            // The last read reports a lasting error.
            let _ = read();
            must_stop()
        })?;
        read()?;
        Ok(Output { status, stdout: stdout.bytes, stderr: stderr.bytes })
    }

    /// Tells the child to stop. A later call can only shorten its grace period.
    pub fn stop(&mut self, reason: StopReason) {
        // The id of a child that has been waited for may belong to another process.
        if self.kill_at.is_none() && matches!(self.child.try_wait(), Ok(None)) {
            let send = if reason == StopReason::Aborted { kill_process_group } else { kill_process };
            let _ = send(Pid::from_child(&self.child), Signal::TERM);
        }
        let kill_at = Instant::now() + reason.grace_period();
        self.kill_at = Some(self.kill_at.map_or(kill_at, |earlier| earlier.min(kill_at)));
    }

    /// Its exit status, if it has ended. Kills it if its grace period is over.
    ///
    /// # Errors
    /// If waiting for the child fails.
    pub fn poll(&mut self) -> io::Result<Option<ExitStatus>> {
        let status = self.child.try_wait()?;
        if status.is_none() && self.kill_at.is_some_and(|kill_at| Instant::now() >= kill_at) {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            self.child.kill()?;
        }
        Ok(status)
    }

    /// Waits for the child to exit, and stops it as soon as `must_stop` returns a reason.
    ///
    /// # Errors
    /// As [`poll`](Self::poll).
    pub fn wait(&mut self, must_stop: &mut dyn FnMut() -> Option<StopReason>) -> io::Result<ExitStatus> {
        loop {
            if let Some(status) = self.poll()? {
                return Ok(status);
            }
            if let Some(reason) = must_stop() {
                self.stop(reason);
            }
            sut::ends_within(&mut self.child, POLL_INTERVAL);
        }
    }
}

impl Drop for SupervisedChild {
    fn drop(&mut self) {
        let _ = self.wait(&mut || Some(StopReason::Cancelled));
    }
}

/// What a child prints. A pipe would block it when it is full.
struct CapturedStream {
    file: File,
    bytes: Vec<u8>,
    /// Where the first line begins that was not passed on yet.
    line_start: usize,
}

impl CapturedStream {
    fn new() -> io::Result<CapturedStream> {
        Ok(CapturedStream { file: memory_file(&[])?, bytes: Vec::new(), line_start: 0 })
    }

    fn read_new(&mut self, on_line: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let known = self.bytes.len();
        let mut new = vec![0; (self.file.metadata()?.len() as usize).saturating_sub(known)];
        self.file.read_exact_at(&mut new, known as u64)?;
        self.bytes.extend(new);
        for end in (known..self.bytes.len()).filter(|index| self.bytes[*index] == b'\n') {
            on_line(&self.bytes[self.line_start..end]);
            self.line_start = end + 1;
        }
        Ok(())
    }
}

fn memory_file(content: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("stream", MemfdFlags::CLOEXEC)?);
    file.write_all(content)?;
    file.rewind()?;
    Ok(file)
}

/// Starts a process in a group of its own. It dies with the calling thread, also after `kill -9`.
///
/// # Errors
/// If it cannot be started.
pub fn spawn_tied(command: &mut Command) -> io::Result<Child> {
    tie(command, Signal::KILL).spawn()
}

fn tie(command: &mut Command, on_parent_death: Signal) -> &mut Command {
    let parent = rustix::process::getpid();
    // SAFETY: between fork and exec the closure makes two system calls, and allocates nothing.
    unsafe {
        command.pre_exec(move || {
            rustix::process::set_parent_process_death_signal(Some(on_parent_death))?;
            // The parent may have died before the signal was set.
            if rustix::process::getppid() == Some(parent) { Ok(()) } else { Err(io::ErrorKind::Interrupted.into()) }
        });
    }
    command.stdin(Stdio::null()).process_group(0)
}

/// The standard error of a child as a part of our own message, which gets its own label.
pub fn error_text(printed: &[u8]) -> String {
    String::from_utf8_lossy(printed).trim().trim_start_matches("error: ").trim_start_matches("note: ").into()
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    /// A shell that runs `on_sigterm` when it is told to stop. Returns once it has set that up.
    fn start(on_sigterm: &str, folder: &std::path::Path) -> SupervisedChild {
        let script = format!("trap '{on_sigterm}' TERM; touch ready; while :; do sleep 0.02; done");
        let child = SupervisedChild::spawn(Command::new("sh").args(["-c", &script]).current_dir(folder)).unwrap();
        while !folder.join("ready").exists() {
            std::thread::sleep(POLL_INTERVAL);
        }
        child
    }

    #[test]
    fn lines_arrive_while_the_child_runs() {
        let has_line = std::cell::Cell::new(false);
        let must_stop = &mut || StopReason::from_flags(false, has_line.get());
        let mut command = Command::new("sh");
        command.args(["-c", "cat; exec sleep 60"]);
        let output =
            SupervisedChild::follow(&mut command, b"one\ntw", must_stop, &mut |it| has_line.set(it == b"one")).unwrap();
        assert_eq!(output.status.signal(), Some(libc::SIGTERM));
        assert_eq!(output.stdout, b"one\ntw");
    }

    #[test]
    fn a_child_that_is_dropped_tears_down_first() {
        let folder = tempfile::tempdir().unwrap();
        drop(start("sleep 0.1; touch healed; exit", folder.path()));
        assert!(folder.path().join("healed").exists());
    }

    #[test]
    fn a_child_gets_one_sigterm_and_is_killed_after_its_grace_period() {
        let folder = tempfile::tempdir().unwrap();
        let mut child = start("echo term >> signals", folder.path());
        let signals = || std::fs::read_to_string(folder.path().join("signals")).unwrap_or_default();
        while signals().is_empty() {
            child.stop(StopReason::Interrupted);
            std::thread::sleep(POLL_INTERVAL);
        }
        child.kill_at = Some(Instant::now() + Duration::from_millis(200));
        let status = child.wait(&mut || Some(StopReason::Cancelled)).unwrap();
        assert_eq!((status.signal(), signals().as_str()), (Some(libc::SIGKILL), "term\n"));
    }
}
