//! Copies a command's output both to ours and to a file. If ours is a terminal, the command writes to a
//! pseudoterminal, so it keeps its colours and does not buffer its lines.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal as _, PipeReader, PipeWriter, Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;
use std::thread::JoinHandle;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{OptionalActions, OutputModes, tcgetattr, tcgetwinsize, tcsetattr, tcsetwinsize};

/// A pipe holds no more. What follows the end of a command beyond that is from programs that it has left.
const MAX_BYTES_AFTER_END: usize = 1 << 20;

/// A thread that copies one stream.
pub(super) struct OutputTee {
    thread: JoinHandle<io::Result<()>>,
    /// It is closed when the command has ended.
    running: PipeWriter,
}

impl OutputTee {
    /// Sets both outputs of a command. If they go to one place, they share a stream and keep their order.
    pub fn attach(command: &mut Command, log: &File, only_stderr: bool) -> io::Result<Vec<OutputTee>> {
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let stderr = File::from(io::stderr().as_fd().try_clone_to_owned()?);
        let identity = |file: &File| file.metadata().map(|it| (it.dev(), it.ino()));
        let is_shared = only_stderr || identity(&stdout)? == identity(&stderr)?;
        let (errors, writer) = OutputTee::start(stderr, log.try_clone()?)?;
        command.stderr(writer.try_clone()?);
        if is_shared {
            command.stdout(writer);
            return Ok(vec![errors]);
        }
        let (output, writer) = OutputTee::start(stdout, log.try_clone()?)?;
        command.stdout(writer);
        Ok(vec![output, errors])
    }

    /// Waits until all that was written so far is copied.
    pub fn finish(self) {
        drop(self.running);
        if let Ok(Err(error)) = self.thread.join() {
            terminal::output::record(Err(error));
        }
    }

    /// Also returns the end to which the command writes.
    fn start(shown: File, log: File) -> io::Result<(OutputTee, OwnedFd)> {
        let (reader, writer) = if shown.is_terminal() {
            pseudoterminal_like(&shown)?
        } else {
            io::pipe().map(|(reader, writer)| (reader.into(), writer.into()))?
        };
        let (ended, running) = io::pipe()?;
        let thread = base::thread::spawn(move || copy(&File::from(reader), &ended, &shown, &log));
        Ok((OutputTee { thread, running }, writer))
    }
}

fn pseudoterminal_like(terminal: &File) -> io::Result<(OwnedFd, OwnedFd)> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let reader = openpt(flags)?;
    unlockpt(&reader)?;
    let writer = ioctl_tiocgptpeer(&reader, flags)?;
    tcsetwinsize(&writer, tcgetwinsize(terminal)?)?;
    // The real terminal adds the carriage returns.
    let mut settings = tcgetattr(&writer)?;
    settings.output_modes.remove(OutputModes::OPOST);
    tcsetattr(&writer, OptionalActions::Now, &settings)?;
    Ok((reader, writer))
}

fn copy(mut source: &File, ended: &PipeReader, shown: &File, mut log: &File) -> io::Result<()> {
    let mut buffer = [0; 8192];
    let mut bytes_after_end = 0;
    while bytes_after_end < MAX_BYTES_AFTER_END {
        // In this order, the output is complete if the command has ended and nothing can be read.
        let mut watched = [PollFd::new(ended, PollFlags::IN), PollFd::new(source, PollFlags::IN)];
        rustix::io::retry_on_intr(|| poll(&mut watched, None))?;
        let [has_ended, is_readable] = watched.map(|it| !it.revents().is_empty());
        if !is_readable {
            break;
        }
        // A pseudoterminal reports its end as an error.
        let Ok(length @ 1..) = source.read(&mut buffer) else { break };
        log.write_all(&buffer[..length])?;
        terminal::output::record(show(shown, &buffer[..length]));
        if has_ended {
            bytes_after_end += length;
        }
    }
    Ok(())
}

/// A command that makes its input non-blocking does the same to our output, if both are the terminal.
fn show(mut output: &File, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match output.write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                let _ = poll(&mut [PollFd::new(output, PollFlags::OUT)], None);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
