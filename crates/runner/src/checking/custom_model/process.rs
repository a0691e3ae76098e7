//! The process of a user's model. It ends with this value, and with assize.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use check::custom::{ModelError, ModelProgram};
use rustix::process::{Pid, Signal};
use sut::{ModelCommand, ProcessGroup};
use tempfile::TempDir;

use crate::backend::startup;
use crate::stop::Stop;

/// The first reply may have to wait for a compiler.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// A rule gets the whole history, and so much more time: 10 ms for an operation of 200 bytes.
const TIMEOUT_PER_BYTE: Duration = Duration::from_micros(50);
/// The time for the whole check of a run that was interrupted.
const TIME_IF_INTERRUPTED: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const MAX_REPLY_BYTES: u64 = 64 << 20;
const MAX_LOG_BYTES: u64 = 2_000;

pub(super) struct ModelProcess {
    child: Child,
    /// The model may be a grandchild, as with `go run`.
    group: ProcessGroup,
    /// Its standard input and output. Unlike a pipe, a socket has timeouts.
    socket: BufReader<UnixStream>,
    log: File,
    /// Removed at the first reply, so that a killed assize leaves nothing.
    files: Option<TempDir>,
    started: Instant,
    stop: Stop,
    /// Why it can take no more requests.
    failure: Option<ModelError>,
}

impl ModelProcess {
    pub fn start(model: &ModelCommand, stop: &Stop) -> io::Result<ModelProcess> {
        let files = tempfile::tempdir()?;
        startup::write_files(files.path(), &model.files)?;
        let (ours, theirs) = UnixStream::pair()?;
        ours.set_read_timeout(Some(POLL_INTERVAL))?;
        ours.set_write_timeout(Some(REPLY_TIMEOUT))?;
        let log = tempfile::tempfile()?;
        let group = ProcessGroup::new()?;
        let mut command = Command::new("sh");
        command.args(["-c", &model.command, "model"]).arg(files.path()).process_group(group.id());
        command.stdin(OwnedFd::from(theirs.try_clone()?)).stdout(OwnedFd::from(theirs)).stderr(log.try_clone()?);
        Ok(ModelProcess {
            child: command.spawn()?,
            group,
            socket: BufReader::new(ours),
            log,
            files: Some(files),
            started: Instant::now(),
            stop: stop.clone(),
            failure: None,
        })
    }

    fn read_line(&mut self, timeout: Duration) -> io::Result<String> {
        let deadline = Instant::now() + timeout;
        let mut line = Vec::new();
        while !line.ends_with(b"\n") || line.trim_ascii().is_empty() {
            if self.stop.is_set() && self.started.elapsed() > TIME_IF_INTERRUPTED {
                return Err(ErrorKind::Interrupted.into());
            }
            if Instant::now() >= deadline {
                return Err(ErrorKind::WouldBlock.into());
            }
            let room = MAX_REPLY_BYTES - line.len() as u64;
            match self.socket.by_ref().take(room).read_until(b'\n', &mut line) {
                Ok(0) if room == 0 => return Err(ErrorKind::FileTooLarge.into()),
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
        }
        Ok(String::from_utf8_lossy(&line).into_owned())
    }

    fn diagnose(&mut self, cause: ErrorKind, timeout: Duration) -> ModelError {
        let mut error = ModelError::new(match cause {
            ErrorKind::WouldBlock => format!("it hangs: there was no reply within {} s", timeout.as_secs()),
            ErrorKind::Interrupted => "the check was interrupted".into(),
            ErrorKind::FileTooLarge => format!("its reply has more than {} MiB", MAX_REPLY_BYTES >> 20),
            _ => "its program has ended".into(),
        });
        let interrupted = (cause == ErrorKind::WouldBlock).then(|| self.interrupt()).flatten();
        error.traceback = interrupted.map_or_else(|| self.end_of_log(), |reply| reply.traceback);
        error
    }

    /// The Python library replies with the place where it was.
    fn interrupt(&mut self) -> Option<ModelError> {
        self.signal(Signal::INT);
        serde_json::from_str(&self.read_line(2 * POLL_INTERVAL).ok()?).ok()
    }

    fn end_of_log(&self) -> String {
        let length = self.log.metadata().map_or(0, |metadata| metadata.len());
        let mut bytes = vec![0; length.min(MAX_LOG_BYTES) as usize];
        let count = self.log.read_at(&mut bytes, length.saturating_sub(MAX_LOG_BYTES)).unwrap_or(0);
        String::from_utf8_lossy(&bytes[..count]).into_owned()
    }

    fn signal(&self, signal: Signal) {
        if let Some(group) = Pid::from_raw(self.group.id()) {
            let _ = rustix::process::kill_process_group(group, signal);
        }
    }
}

impl ModelProgram for ModelProcess {
    fn exchange(&mut self, request: &str) -> Result<String, ModelError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let files = self.files.take();
        let timeout = match files {
            Some(_) => START_TIMEOUT,
            None => REPLY_TIMEOUT + TIMEOUT_PER_BYTE.mul_f64(request.len() as f64),
        };
        let sent = self.socket.get_mut().write_all(format!("{request}\n").as_bytes());
        let reply = sent.and_then(|()| self.read_line(timeout)).map_err(|error| self.diagnose(error.kind(), timeout));
        self.failure = reply.as_ref().err().cloned();
        reply
    }
}

impl Drop for ModelProcess {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        let _ = self.child.wait();
    }
}
