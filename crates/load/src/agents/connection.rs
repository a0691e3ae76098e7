//! Starts an agent's process: through ssh, as a child of the controller, or where a backend wants it.

use std::io::{self, BufRead as _, BufReader};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::remote::{Channel, SshHost, Worker};

use crate::agents::settings::{AgentLauncher, AgentSettings, AgentSpec};

/// How long an agent gets to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// The connection to an agent. Dropping it kills `ssh` or the child.
pub(crate) enum AgentConnection {
    Remote(Worker),
    Local(Channel, ChildGuard),
    Launched(Channel, #[expect(dead_code, reason = "it is only dropped")] StreamGuard),
}

pub(crate) struct ChildGuard(Child);

/// Ends the stream when it is dropped, although the channel's reader still has it open.
pub(crate) struct StreamGuard(UnixStream);

impl AgentConnection {
    /// Runs `assize agent KIND MAX_SILENCE_MS`.
    pub(crate) fn open(spec: &AgentSpec, settings: &AgentSettings, kind: &str) -> Result<AgentConnection, String> {
        let arguments = ["agent", kind, &settings.max_silence.as_millis().to_string()];
        if spec.is_local() {
            return start_child(&arguments, settings.max_silence)
                .map_err(|error| format!("cannot start a local agent: {error}"));
        }
        if let Some(AgentLauncher(launch)) = &settings.launcher {
            return launch(&spec.host, &arguments)
                .and_then(|stream| open_stream(stream, settings.max_silence))
                .map_err(|error| format!("cannot start an agent in `{}`: {error}", spec.host));
        }
        let mut host = SshHost::new(&spec.host)?;
        host.options = settings.ssh_options.clone();
        host.folder = settings.folder.clone();
        Worker::start(&host, &arguments, settings.max_silence).map(AgentConnection::Remote)
    }

    pub(crate) fn channel(&self) -> &Channel {
        match self {
            AgentConnection::Remote(worker) => &worker.channel,
            AgentConnection::Local(channel, _) | AgentConnection::Launched(channel, _) => channel,
        }
    }

    /// The last stderr line of ssh or a remote agent. A local agent shares our stderr.
    pub(crate) fn last_error(&self) -> Option<String> {
        let AgentConnection::Remote(worker) = self else { return None };
        worker.stderr().lines().last().map(String::from)
    }

    /// Closes the connection and waits for the agent to exit.
    pub(crate) fn close(self) {
        match self {
            AgentConnection::Remote(worker) => _ = worker.finish(EXIT_TIMEOUT),
            AgentConnection::Launched(..) => {}
            AgentConnection::Local(channel, mut child) => {
                drop(channel);
                sut::ends_within(&mut child.0, EXIT_TIMEOUT);
            }
        }
    }
}

fn start_child(arguments: &[&str], max_silence: Duration) -> io::Result<AgentConnection> {
    let mut command = Command::new(std::env::current_exe()?);
    // Ctrl-C must reach only the controller, which still wants the last report.
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
    let mut child = ChildGuard(sut::spawning::spawn(command)?);
    let (Some(input), Some(output)) = (child.0.stdin.take(), child.0.stdout.take()) else {
        unreachable!("both are piped")
    };
    let mut output = BufReader::new(output);
    // A worker prints one line before its first frame.
    output.read_line(&mut String::new())?;
    Ok(AgentConnection::Local(Channel::new(output, input, max_silence), child))
}

fn open_stream(stream: UnixStream, max_silence: Duration) -> io::Result<AgentConnection> {
    let mut output = BufReader::new(stream.try_clone()?);
    output.read_line(&mut String::new())?;
    Ok(AgentConnection::Launched(Channel::new(output, stream.try_clone()?, max_silence), StreamGuard(stream)))
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
