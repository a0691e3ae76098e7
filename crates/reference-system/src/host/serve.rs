//! The entry point for running a node, with its options and errors.

use std::fmt;
use std::fs::File;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::{Bytes, NodeId, Seed};
use proto::{Actor, Context, RecoveredState};
use rustix::fs::FlockOperation;

use crate::host::disk::{Disk, DiskWriter};
use crate::host::log::{Log, LogError, LogOptions};
use crate::host::net::{Limits, Net};
use crate::host::node::Node;
use crate::host::stop::Stop;

/// The configuration of a node.
pub struct Options {
    /// The id of this node.
    pub me: NodeId,
    /// The address on which the node accepts peers and clients.
    pub listen: SocketAddr,
    /// The address of each node, including this one. It may be a relay of the testbed.
    pub peers: Vec<SocketAddr>,
    /// A number that identifies the cluster on this machine. It keeps a node from mistaking another
    /// cluster's node, which has taken over a port, for its peer.
    pub cluster: u64,
    /// The directory of its log. It is created if missing, and locked.
    pub dir: PathBuf,
    /// How its writes are made durable.
    pub disk: Disk,
    /// How its log is laid out.
    pub log: LogOptions,
    /// The limits of its buffers and connections.
    pub limits: Limits,
    /// The seed of its actor's random stream.
    pub seed: Seed,
    /// Whether the end of standard input stops it, so that it exits with a parent that holds the
    /// pipe.
    pub stop_on_stdin_eof: bool,
    /// An optional stop condition. Without one, only an error stops the node.
    pub stop: Option<Stop>,
    /// Where the node writes its log lines: `seconds-since-start unix-ms label ...`.
    pub story: Box<dyn io::Write>,
}

impl Options {
    /// A durable node that logs to standard error and has no stop condition.
    pub fn new(me: NodeId, listen: SocketAddr, peers: Vec<SocketAddr>, dir: impl Into<PathBuf>) -> Self {
        Options {
            me,
            listen,
            peers,
            cluster: 0,
            dir: dir.into(),
            disk: Disk::Durable,
            log: LogOptions::default(),
            limits: Limits::default(),
            seed: Seed(0),
            stop_on_stdin_eof: false,
            stop: None,
            story: Box::new(io::stderr()),
        }
    }
}

/// Why a node did not start, or stopped unexpectedly.
#[derive(Debug)]
pub enum HostError {
    /// The node cannot bind its address.
    Listen {
        /// The address.
        addr: SocketAddr,
        /// The operating system's error.
        error: io::Error,
    },
    /// Another process has locked its directory.
    Occupied {
        /// The directory.
        dir: PathBuf,
    },
    /// The log cannot be read, so the node refuses to start.
    Log(LogError),
    /// A write or sync failed. Everything acknowledged before is durable.
    Disk(String),
    /// The actor halted.
    Halted(String),
    /// Another system call failed.
    Os {
        /// The failed operation.
        doing: &'static str,
        /// The operating system's error.
        error: io::Error,
    },
}

/// Runs a node until it is stopped (`Ok`) or cannot go on. Blocks.
///
/// Everything that was acknowledged is durable, however the node ends. A graceful stop also keeps
/// its other writes, even on a volatile disk; only a kill loses them.
pub fn serve<B>(options: Options, boot: B) -> Result<(), HostError>
where
    B: FnOnce(NodeId, RecoveredState, &mut Context<'_, Bytes>) -> Box<dyn Actor<Message = Bytes>>,
{
    let addr = options.listen;
    let listener = listen(addr).map_err(|error| HostError::Listen { addr, error })?;
    serve_on(listener, options, boot)
}

/// Like [`serve`], on a socket that listens already; `options.listen` is not used.
pub fn serve_on<B>(listener: TcpListener, options: Options, boot: B) -> Result<(), HostError>
where
    B: FnOnce(NodeId, RecoveredState, &mut Context<'_, Bytes>) -> Box<dyn Actor<Message = Bytes>>,
{
    let _lock = lock_dir(&options.dir)?;
    let (log, recovery) = Log::open(&options.dir, options.log).map_err(HostError::Log)?;
    let disk = DiskWriter::start(log, options.disk).map_err(HostError::os("start the disk thread"))?;
    let rng = options.seed.derive("host").nth(options.me.0.into()).rng();
    let net = Net::new(listener, &options, rng).map_err(HostError::os("set up the sockets"))?;
    register_wakeups(&net, &disk, &options)?;
    Node::new(options, net, disk).run(recovery, boot)
}

impl HostError {
    /// Whether a retry can succeed, because the missing resource is held by another process.
    pub fn is_transient(&self) -> bool {
        match self {
            HostError::Listen { error, .. } => error.kind() == io::ErrorKind::AddrInUse,
            HostError::Occupied { .. } => true,
            _ => false,
        }
    }

    pub(crate) fn os(doing: &'static str) -> impl Fn(io::Error) -> Self {
        move |error| HostError::Os { doing, error }
    }
}

impl fmt::Display for HostError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HostError::Listen { addr, error } if error.kind() == io::ErrorKind::AddrInUse => {
                write!(f, "cannot listen on `{addr}`: the port is in use; stop what uses it or choose another")
            }
            HostError::Listen { addr, error } => write!(f, "cannot listen on `{addr}`: {error}"),
            HostError::Occupied { dir } => {
                write!(f, "`{}` belongs to a node that is running; stop it or choose another directory", dir.display())
            }
            HostError::Log(error @ LogError::Corrupt { .. }) => {
                write!(f, "refusing to start: {error}; restore the directory from a copy, or remove it to join anew")
            }
            HostError::Log(error) => write!(f, "{error}; the directory must be writable and have room"),
            HostError::Disk(error) => write!(f, "stopped, because the disk failed: {error}"),
            HostError::Halted(reason) => write!(f, "stopped by the protocol: {reason}"),
            HostError::Os { doing, error } => write!(f, "cannot {doing}: {error}"),
        }
    }
}

impl std::error::Error for HostError {}

/// Binds, retrying for up to a second: an outgoing connection may briefly hold the port.
fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    for _ in 0..50 {
        match TcpListener::bind(addr) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => std::thread::sleep(Duration::from_millis(20)),
            outcome => return outcome,
        }
    }
    TcpListener::bind(addr)
}

fn register_wakeups(net: &Net, disk: &DiskWriter, options: &Options) -> Result<(), HostError> {
    net.wake_on(disk.sync_event()).map_err(HostError::os("watch the disk thread"))?;
    if let Some(stop) = &options.stop {
        net.stop_on(stop.fd()).map_err(HostError::os("watch for the stop"))?;
    }
    if options.stop_on_stdin_eof {
        net.stop_on_stdin_eof().map_err(HostError::os("watch standard input, which must be a pipe,"))?;
    }
    Ok(())
}

/// Creates and locks the directory. The lock is released however the process ends.
fn lock_dir(dir: &Path) -> Result<File, HostError> {
    let io = |error| HostError::Log(LogError::Io { file: dir.to_owned(), doing: "use", error });
    std::fs::create_dir_all(dir).map_err(io)?;
    let lock = File::create(dir.join("lock")).map_err(io)?;
    match rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(lock),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(HostError::Occupied { dir: dir.to_owned() }),
        Err(error) => Err(io(error.into())),
    }
}
