//! Calls to a running node outside the load: operators' actions, and reads of its own copy of the
//! data.

use std::fs::File;
use std::io::{Read, Seek};
use std::time::Duration;

use rustix::fs::{MemfdFlags, memfd_create};

use crate::probe::{Probe, ProbeError};
use crate::shell_runner::run_shell;

/// A call that ends with a text. It does no I/O, so any backend can send it.
pub enum NodeCall {
    /// A shell command, which runs beside the clients. The text is its standard output.
    Command(String),
    /// A request, whose response decides how the call goes on.
    Request(Probe<NodeCall>),
    /// The call is over, with this text.
    Done(String),
}

impl NodeCall {
    /// How long a command or a request may take. An operator's action may go on while its fault lasts.
    pub const TIMEOUT: Duration = Duration::from_secs(20);

    /// The limit for a call that its caller ends, such as an operator's action.
    pub const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

    /// The limit of a command's output.
    pub const MAX_OUTPUT_BYTES: usize = 64 << 20;

    /// The text of a command's output. A byte that is no UTF-8 becomes U+FFFD and two hex digits, so
    /// that different outputs stay different.
    ///
    /// # Errors
    /// If there is too much of it.
    pub fn text(output: &[u8]) -> Result<String, String> {
        if output.len() > NodeCall::MAX_OUTPUT_BYTES {
            Err(format!("it prints more than {} MiB", NodeCall::MAX_OUTPUT_BYTES >> 20))
        } else {
            Ok(with_escaped_bytes(output))
        }
    }

    /// Makes the call from this thread. A command is killed as soon as `must_stop` returns true.
    ///
    /// # Errors
    /// Why it failed.
    pub fn run(self, must_stop: &mut dyn FnMut() -> bool) -> Result<String, String> {
        self.run_within(NodeCall::TIMEOUT, must_stop)
    }

    /// Like [`run`](NodeCall::run), with another limit for each command or request.
    ///
    /// # Errors
    /// Why it failed.
    pub fn run_within(self, limit: Duration, must_stop: &mut dyn FnMut() -> bool) -> Result<String, String> {
        match self {
            NodeCall::Command(line) => {
                run_command(line, limit, must_stop).unwrap_or_else(|error| Err(error.to_string()))
            }
            NodeCall::Request(probe) => {
                let next = probe.send_to(probe.address, &probe.request, limit).map_err(|error| error.to_string())?;
                if !matches!(next, NodeCall::Done(_)) && must_stop() {
                    return Err("it was stopped".into());
                }
                next.run_within(limit, must_stop)
            }
            NodeCall::Done(text) => Ok(text),
        }
    }
}

fn with_escaped_bytes(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| format!("\u{fffd}{byte:02x}")));
    }
    text
}

fn run_command(
    line: String,
    limit: Duration,
    must_stop: &mut dyn FnMut() -> bool,
) -> std::io::Result<Result<String, String>> {
    let output = File::from(memfd_create("output", MemfdFlags::CLOEXEC)?);
    let copy = std::cell::Cell::new(Some(output.try_clone()?));
    let is_too_long = || output.metadata().is_ok_and(|file| file.len() > NodeCall::MAX_OUTPUT_BYTES as u64);
    let exit = run_shell(
        &line,
        limit,
        &|shell| copy.take().into_iter().fold(shell, std::process::Command::stdout),
        &mut || must_stop() || is_too_long(),
    )?;
    if !exit.status.success() && !is_too_long() {
        return Ok(Err(ProbeError::Exit { line, status: exit.status, output: exit.output }.to_string()));
    }
    let mut bytes = Vec::new();
    (&output).rewind()?;
    (&output).take(NodeCall::MAX_OUTPUT_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    Ok(NodeCall::text(&bytes))
}
