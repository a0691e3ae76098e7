//! The command line of one node of a reference protocol.

use std::net::SocketAddr;
use std::path::PathBuf;

use base::NodeId;
use clap::Args;
use reference_system::{NodeOptions as NodeSettings, ReferenceProtocol};

use crate::exit::{CliResult, Exit};

/// Options of `node`.
#[derive(Args, Debug)]
pub struct NodeOptions {
    /// Which system: `raft-kv`
    pub system: String,
    /// Which node: `n1`
    #[arg(long)]
    pub id: String,
    /// The address to listen on
    #[arg(long)]
    pub listen: String,
    /// The addresses at which this node dials all nodes, in order, comma-separated
    #[arg(long)]
    pub peers: String,
    /// The folder of its data
    #[arg(long)]
    pub dir: PathBuf,
    /// `durable`, or `volatile:20ms`: unsynced writes stay in the process and are synced so often
    #[arg(long, default_value = "durable")]
    pub disk: String,
    /// The same on all nodes of one cluster and no other
    #[arg(long, default_value_t = 0)]
    pub cluster: u64,
    /// The seed of its random choices
    #[arg(long, default_value_t = 0)]
    pub seed: u64,
    /// A parameter of the protocol, like `heartbeat=50ms`; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = base::text::split_setting)]
    pub set: Vec<(String, String)>,
}

impl NodeOptions {
    /// Runs the node until it is stopped.
    pub fn serve(self, protocol: &'static ReferenceProtocol) -> CliResult {
        let node = read(self).map_err(|error| Exit::Unavailable.error(error))?;
        reference_system::serve(protocol, node).map_err(|error| Exit::Unavailable.error(error.to_string()))?;
        Ok(Exit::Success)
    }
}

fn read(options: NodeOptions) -> Result<NodeSettings, String> {
    let address = |text: &str| {
        text.parse::<SocketAddr>().map_err(|_| format!("`{text}` is not an address like `127.0.0.1:7001`"))
    };
    Ok(NodeSettings {
        id: options.id.parse::<NodeId>()?,
        listen: address(&options.listen)?,
        peers: options.peers.split(',').map(address).collect::<Result<_, _>>()?,
        dir: options.dir,
        disk: options.disk,
        cluster: options.cluster,
        seed: options.seed,
        parameters: options.set.into_iter().collect(),
    })
}
