//! One node of a reference protocol as a process: what `assize node` does.

use std::net::SocketAddr;
use std::path::PathBuf;

use base::{NodeId, Seed};
use proto::Parameters;

use crate::protocol::ReferenceProtocol;

/// Serves one node until it is told to stop: what `assize node` does.
///
/// # Errors
/// What is wrong with the options, or why the node cannot go on; told to a person.
pub fn serve(info: &ReferenceProtocol, node: NodeOptions) -> Result<(), String> {
    let boot = info.boot(&node.parameters, node.peers.len())?;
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

/// Reads `durable`, or `volatile:20ms`: writes stay in the process and are synced so often.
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
    /// The same on all nodes of one cluster and no other: strangers are turned away.
    pub cluster: u64,
    /// The seed of its random choices.
    pub seed: u64,
    /// Parameters of the protocol.
    pub parameters: Parameters,
}
