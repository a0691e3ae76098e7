//! Probes: requests outside the load that find out whether a node is ready, and which node leads.

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use crate::log_probe::LogProbe;
use crate::shell_runner::{ShellOutput, run_shell};

/// One request to a node on a connection of its own, and the parser of its response. It does no
/// I/O, so any backend can send it.
pub struct Probe<T> {
    /// The node's address.
    pub address: SocketAddr,
    /// The bytes to send; none if an open port is enough.
    pub request: Vec<u8>,
    /// The timeout of the whole exchange, connecting included.
    pub limit: Duration,
    read: ParseResponse<T>,
}

type ParseResponse<T> = Box<dyn Fn(&[u8], bool) -> Option<Result<T, ProbeError>> + Send>;

impl Probe<()> {
    /// Whether the node accepts connections.
    pub fn open_port(address: SocketAddr, limit: Duration) -> Probe<()> {
        Probe::new(address, Vec::new(), limit, |_, _| Some(Ok(())))
    }
}

impl<T> Probe<T> {
    /// A probe in any protocol. `read` is given all bytes so far, and whether the other side has
    /// ended the connection; it returns `None` if it needs more.
    pub fn new(
        address: SocketAddr,
        request: Vec<u8>,
        limit: Duration,
        read: impl Fn(&[u8], bool) -> Option<Result<T, String>> + Send + 'static,
    ) -> Probe<T> {
        let read = move |bytes: &[u8], closed| Some(read(bytes, closed)?.map_err(ProbeError::Rejected));
        Probe { address, request, limit, read: Box::new(read) }
    }

    /// The same probe, with a further step that parses or checks its result.
    pub fn and_then<U>(self, parse: impl Fn(T) -> Result<U, String> + Send + 'static) -> Probe<U>
    where
        T: 'static,
    {
        self.and_check(move |value| parse(value).map_err(ProbeError::Rejected))
    }

    /// Like [`and_then`](Probe::and_then), for a step whose errors have more facts than a reason.
    pub fn and_check<U>(self, check: impl Fn(T) -> Result<U, ProbeError> + Send + 'static) -> Probe<U>
    where
        T: 'static,
    {
        let Probe { address, request, limit, read } = self;
        let read = move |bytes: &[u8], closed| Some(read(bytes, closed)?.and_then(&check));
        Probe { address, request, limit, read: Box::new(read) }
    }

    /// Parses the response from all bytes so far; `closed` means that the peer has closed the
    /// connection. Returns `None` if more bytes are needed, which never happens after the close.
    pub fn read(&self, bytes: &[u8], closed: bool) -> Option<Result<T, ProbeError>> {
        let truncated = || format!("{} closed the connection in the middle of its answer", self.address);
        (self.read)(bytes, closed).or_else(|| closed.then(|| Err(ProbeError::Rejected(truncated()))))
    }

    /// Sends it over a socket of this machine and waits for the response.
    ///
    /// # Errors
    /// There is no response, or the parser rejects it.
    pub fn send(&self) -> Result<T, ProbeError> {
        self.send_to(self.address, &self.request, self.limit)
    }

    /// Like [`send`](Probe::send), with another address, request or timeout.
    ///
    /// # Errors
    /// As [`send`](Probe::send).
    pub fn send_to(&self, address: SocketAddr, request: &[u8], limit: Duration) -> Result<T, ProbeError> {
        let failure = |error: io::Error| match error.kind() {
            // Without a request only the connect can time out, and its error says so.
            ErrorKind::WouldBlock | ErrorKind::TimedOut if !request.is_empty() => {
                ProbeError::Timeout { address, limit }
            }
            _ => ProbeError::Unreachable { address, error },
        };
        let end = Instant::now() + limit;
        let mut stream = TcpStream::connect_timeout(&address, limit).map_err(failure)?;
        stream.set_write_timeout(Some(limit)).and_then(|()| stream.write_all(request)).map_err(failure)?;
        let mut bytes = Vec::new();
        let mut closed = false;
        let mut chunk = [0; 16 << 10];
        loop {
            if let Some(answer) = self.read(&bytes, closed) {
                return answer;
            }
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(failure(ErrorKind::TimedOut.into()));
            }
            let read = stream.set_read_timeout(Some(left)).and_then(|()| stream.read(&mut chunk));
            let length = read.map_err(failure)?;
            bytes.extend_from_slice(&chunk[..length]);
            closed = length == 0;
        }
    }
}

/// A check that a node is ready to serve.
pub enum ReadinessProbe {
    /// This request is answered without an error.
    Request(Probe<()>),
    /// This shell command succeeds.
    Command(String),
    /// The node has logged this since its start.
    Log(LogProbe),
    /// Each of these succeeds.
    All(Vec<ReadinessProbe>),
}

impl ReadinessProbe {
    /// The error message for a node without a probe.
    pub const NONE: &str = "the system does not say how to see whether it is ready";

    /// Makes one attempt on this machine and waits for it.
    ///
    /// # Errors
    /// Why the node is not ready.
    pub fn run(&self) -> Result<(), ProbeError> {
        self.run_within(Duration::MAX)
    }

    /// Like [`run`](Self::run), but kills a command after `limit`.
    ///
    /// # Errors
    /// Why the node is not ready.
    pub fn run_within(&self, limit: Duration) -> Result<(), ProbeError> {
        match self {
            ReadinessProbe::Request(probe) => probe.send(),
            ReadinessProbe::Command(line) => run_command(line, limit).map(drop),
            ReadinessProbe::Log(probe) => probe.check_from(0).map_err(ProbeError::Rejected),
            ReadinessProbe::All(probes) => probes.iter().try_for_each(|probe| probe.run_within(limit)),
        }
    }
}

/// Why a probe failed.
#[derive(Debug)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum ProbeError {
    /// The deployment has no such probe.
    Undefined,
    /// The connection to `address` failed.
    Unreachable { address: SocketAddr, error: io::Error },
    /// No complete response came from `address` within `limit`.
    Timeout { address: SocketAddr, limit: Duration },
    /// The response of `address` has an HTTP `status` that is no success.
    Status { address: SocketAddr, status: u16 },
    /// The system's own check rejected the node or its response, for this reason.
    Rejected(String),
    /// The shell for the command `line` did not start.
    Spawn { line: String, error: io::Error },
    /// The command `line` failed. `output` is its standard output and error.
    Exit { line: String, status: ExitStatus, output: String },
}

impl fmt::Display for ProbeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProbeError::Undefined => f.write_str(ReadinessProbe::NONE),
            ProbeError::Unreachable { address, error } => write!(f, "{address} does not answer: {error}"),
            ProbeError::Timeout { address, limit } => write!(f, "{address} does not answer within {limit:?}"),
            ProbeError::Status { address, status } => write!(f, "{address} answers with status {status}"),
            ProbeError::Rejected(reason) => f.write_str(reason),
            ProbeError::Spawn { line, error } => write!(f, "`{line}` does not start: {error}"),
            ProbeError::Exit { line, status, output } => {
                f.write_str(format!("`{line}` ended with {status}\n{}", output.trim()).trim_end())
            }
        }
    }
}

impl std::error::Error for ProbeError {}

/// A node's answer to the leader probe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// Whether the node claims to be the leader.
    pub leads: bool,
    /// Its term, ballot or view.
    pub epoch: u64,
    /// Further gauges: name and value.
    pub gauges: Vec<(String, u64)>,
}

/// How long a [`LeaderProbe::Command`] may take before it is killed.
pub const LEADER_COMMAND_TIMEOUT: Duration = Duration::from_secs(3);

/// A check whether a node is the leader.
pub enum LeaderProbe {
    /// The response to this request contains the node's status.
    Request(Probe<NodeStatus>),
    /// This shell command exits with 0 only for the leader.
    Command(String),
}

impl LeaderProbe {
    /// Makes one attempt on this machine and waits for it; `None` if there is no answer.
    pub fn run(&self) -> Option<NodeStatus> {
        match self {
            LeaderProbe::Request(probe) => probe.send().ok(),
            LeaderProbe::Command(line) => {
                let exit = run_shell(line, LEADER_COMMAND_TIMEOUT, &|shell| shell.process_group(0), &mut || false);
                let exit = exit.ok().filter(|exit| !exit.was_killed)?;
                Some(NodeStatus { leads: exit.status.success(), ..NodeStatus::default() })
            }
        }
    }
}

/// Runs a shell command on this machine, and returns its standard output and error.
///
/// # Errors
/// It does not start, fails, or is killed after `limit`.
pub fn run_command(line: &str, limit: Duration) -> Result<String, ProbeError> {
    run_command_until(line, limit, &mut || false)
}

/// Like [`run_command`], but kills the command as soon as `must_stop` returns true.
///
/// # Errors
/// As [`run_command`].
pub fn run_command_until(
    line: &str,
    limit: Duration,
    must_stop: &mut dyn FnMut() -> bool,
) -> Result<String, ProbeError> {
    output_if_success(line, run_shell(line, limit, &|shell| shell, must_stop))
}

/// Like [`run_command`], but in `folder` and in a new process group: Ctrl-C does not interrupt it,
/// and after `limit` all its processes are killed.
///
/// # Errors
/// As [`run_command`].
pub fn run_command_in(folder: &std::path::Path, line: &str, limit: Duration) -> Result<String, ProbeError> {
    output_if_success(line, run_shell(line, limit, &|shell| shell.current_dir(folder).process_group(0), &mut || false))
}

fn output_if_success(line: &str, result: io::Result<ShellOutput>) -> Result<String, ProbeError> {
    let ShellOutput { status, output, .. } = result.map_err(|error| ProbeError::Spawn { line: line.into(), error })?;
    if status.success() { Ok(output) } else { Err(ProbeError::Exit { line: line.into(), status, output }) }
}
