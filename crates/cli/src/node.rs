//! `assize node`: runs one node of a reference protocol until it is stopped. Testbeds start this
//! hidden subcommand.

use std::net::SocketAddr;

use base::NodeId;
use reference_system::NodeOptions as NodeSettings;

use crate::arguments::NodeOptions;
use crate::exit::{CliResult, Exit};

/// Serves the node.
pub fn command(options: NodeOptions) -> CliResult {
    let Some(protocol) = registry::find_protocol(&options.system) else {
        let known = registry::PROTOCOLS.iter().map(|protocol| protocol.name).collect::<Vec<_>>().join("`, `");
        return Err(
            Exit::Unavailable.error(format!("no system `{}` can be served; there is `{known}`", options.system))
        );
    };
    let node = read(options).map_err(|error| Exit::Unavailable.error(error))?;
    reference_system::serve(protocol, node).map_err(|error| Exit::Unavailable.error(error.to_string()))?;
    Ok(Exit::Success)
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
