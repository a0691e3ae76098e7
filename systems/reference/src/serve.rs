//! Runs one node of a reference protocol as a process: what `assize node` does.

use std::net::SocketAddr;
use std::path::PathBuf;

use base::{NodeId, Seed};
use proto::Parameters;

use crate::protocol::ReferenceProtocol;

/// Serves until a signal stops it.
///
/// # Errors
/// A message for the user: the options are invalid, or the node cannot continue.
pub fn serve(protocol: &ReferenceProtocol, node: NodeOptions) -> Result<(), String> {
    let boot = protocol.boot(&node.parameters, node.peers.len())?;
    let options = host::Options {
        disk: parse_disk(&node.disk)?,
        cluster: node.cluster,
        seed: Seed(node.seed),
        stop: Some(host::Stop::by_signal().map_err(|error| format!("signals cannot be caught: {error}"))?),
        ..host::Options::new(node.id, node.listen, node.peers, node.dir)
    };
    host::exit_on_panic();
    host::serve(options, boot).map_err(|error| error.to_string())
}

/// Parses `durable`, or `volatile:20ms`, where writes stay in memory and are synced at that
/// interval.
pub(crate) fn parse_disk(text: &str) -> Result<host::Disk, String> {
    match text.split_once(':') {
        None if text == "durable" => Ok(host::Disk::Durable),
        Some(("volatile", every)) => Ok(host::Disk::Volatile { sync_every: base::units::parse_duration(every)? }),
        _ => Err(format!("there is no disk `{text}`")),
    }
}

/// How one node is started.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// Which node.
    pub id: NodeId,
    /// Where it listens.
    pub listen: SocketAddr,
    /// Where it dials every node, in order.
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
