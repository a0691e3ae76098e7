//! `assize node`: runs one node of a reference protocol until it is stopped. Testbeds start this
//! hidden subcommand.

use std::net::SocketAddr;

use base::NodeId;
use system::specimen::{self, Node};

use crate::arguments::NodeOptions;
use crate::exit::{CliResult, Exit};

/// Serves the node.
pub fn command(options: NodeOptions) -> CliResult {
    let name = options.system.clone();
    read(options).and_then(|node| specimen::serve(&name, node)).map_err(|error| Exit::Unavailable.error(error))?;
    Ok(Exit::Success)
}

fn read(options: NodeOptions) -> Result<Node, String> {
    let address = |text: &str| {
        text.parse::<SocketAddr>().map_err(|_| format!("`{text}` is not an address like `127.0.0.1:7001`"))
    };
    Ok(Node {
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
