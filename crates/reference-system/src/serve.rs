//! Runs one node of a reference protocol as a process: what `assize node` does.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::{fmt, io};

use base::{NodeId, Seed};
use proto::Parameters;

use crate::protocol::ReferenceProtocol;

/// Serves until a signal stops it.
///
/// # Errors
/// The options are invalid, or the node cannot continue.
pub fn serve(protocol: &ReferenceProtocol, node: NodeOptions) -> Result<(), ServeError> {
    let boot = match protocol.hooks {
        Some(hooks) => (hooks.boot)(&node.parameters, node.peers.len(), &node.dir),
        None => protocol.boot(&node.parameters, node.peers.len()),
    };
    let boot = boot.map_err(ServeError::Options)?;
    let options = crate::host::Options {
        disk: parse_disk(&node.disk).map_err(ServeError::Options)?,
        cluster: node.cluster,
        seed: Seed(node.seed),
        stop: Some(crate::host::Stop::by_signal().map_err(ServeError::Signals)?),
        ..crate::host::Options::new(node.id, node.listen, node.peers, node.dir)
    };
    crate::host::exit_on_panic();
    crate::host::serve(options, boot).map_err(ServeError::Host)
}

/// Why a node did not start, or stopped by itself.
#[derive(Debug)]
pub enum ServeError {
    /// A parameter or the disk setting is invalid; the text names it.
    Options(String),
    /// The signal handlers could not be installed.
    Signals(io::Error),
    /// The runtime failed, or the protocol halted the node.
    Host(crate::host::HostError),
}

impl fmt::Display for ServeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServeError::Options(problem) => f.write_str(problem),
            ServeError::Signals(error) => write!(f, "signals cannot be caught: {error}"),
            ServeError::Host(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for ServeError {}

/// Parses `durable`, or `volatile:20ms`, where writes stay in memory and are synced at that
/// interval.
pub(crate) fn parse_disk(text: &str) -> Result<crate::host::Disk, String> {
    match text.split_once(':') {
        None if text == "durable" => Ok(crate::host::Disk::Durable),
        Some(("volatile", every)) => {
            Ok(crate::host::Disk::Volatile { sync_every: base::units::parse_duration(every)? })
        }
        _ => Err(format!("there is no disk `{text}`")),
    }
}

/// How one node is started.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The node's id.
    pub id: NodeId,
    /// The address that the node listens on.
    pub listen: SocketAddr,
    /// The address of every node, by id.
    pub peers: Vec<SocketAddr>,
    /// The folder of its data.
    pub dir: PathBuf,
    /// How durable its disk is: `durable` or `volatile:20ms`.
    pub disk: String,
    /// The cluster's id. Nodes with another id are rejected.
    pub cluster: u64,
    /// The seed of its random choices.
    pub seed: u64,
    /// Parameters of the protocol.
    pub parameters: Parameters,
}
