//! Building, pulling and unpacking an image may take minutes. Meanwhile the user sees that, and can stop it.

use std::fs::{File, TryLockError};
use std::io;
use std::process::Command;
use std::time::Duration;

use runner::{Event, Stop};
use sut::RunError;
use testbed::child::{StopReason, SupervisedChild};

const QUOTED_LINES: usize = 12;
const MAX_LINE_CHARACTERS: usize = 100;
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The work on one image.
pub(super) struct ImageProgress<'a> {
    /// As in `` the image of `app` ``.
    pub image: String,
    pub stop: &'a Stop,
    pub emit: &'a mut dyn FnMut(&Event),
}

impl ImageProgress<'_> {
    /// The name of the image completes the text.
    pub fn note(&mut self, text: &str) {
        (self.emit)(&Event::Note { text: format!("{text} {}", self.image) });
    }

    /// Announces a step, such as `building`.
    pub fn begin(&mut self, step: &str) {
        self.note(step);
        self.show(format!("{step} {}", self.image));
    }

    /// Runs the command of a step. An error quotes the end of its output.
    pub fn run(&mut self, step: &str, command: &mut Command, input: &str) -> io::Result<()> {
        let stop = self.stop;
        let must_stop = &mut || stop.is_set().then_some(StopReason::Aborted);
        let output = SupervisedChild::follow(command, input.as_bytes(), must_stop, &mut |line| {
            let line = plan::secret::redact(String::from_utf8_lossy(line).trim());
            if !line.is_empty() {
                self.show(format!("{step} {}: {}", self.image, base::text::shortened(&line, MAX_LINE_CHARACTERS)));
            }
        })?;
        if output.status.success() {
            return Ok(());
        }
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let last = printed.lines().skip(printed.lines().count().saturating_sub(QUOTED_LINES));
        Err(io::Error::other(String::from_iter(last.map(|line| format!("\n  | {line}")))))
    }

    /// Waits for another run's build.
    pub fn lock(&self, file: &File) -> io::Result<()> {
        loop {
            match file.try_lock() {
                Err(TryLockError::WouldBlock) if !self.stop.is_set() => std::thread::sleep(LOCK_POLL_INTERVAL),
                result => return Ok(result?),
            }
        }
    }

    /// Ends the work with its result.
    pub fn finish<T>(mut self, result: io::Result<T>) -> Result<T, RunError> {
        self.show("starting the system".into());
        result.map_err(|error| RunError::Unavailable(format!("{} cannot be had: {error}", self.image)))
    }

    fn show(&mut self, phase: String) {
        (self.emit)(&Event::Phase { at: 0.0, phase });
    }
}
