//! The hidden subcommands that a run starts: `assize node`, one node of a reference protocol,
//! `assize client`, a built-in client program, and `assize host`, which runs nodes on another host.

use terminal::exit::{CliResult, Exit};

pub use terminal::node::NodeOptions;

/// Serves the node.
pub fn command(options: NodeOptions) -> CliResult {
    let Some(protocol) = reference_system::built_in::find_protocol(&options.system) else {
        let known =
            reference_system::built_in::PROTOCOLS.iter().map(|protocol| protocol.name).collect::<Vec<_>>().join("`, `");
        return Err(
            Exit::Unavailable.error(format!("no system `{}` can be served; there is `{known}`", options.system))
        );
    };
    options.serve(protocol)
}

/// Serves the operations on standard input.
pub fn client(name: &str, arguments: &[String]) -> CliResult {
    let Some((_, serve)) = run::registry::CLIENT_PROGRAMS.iter().find(|(known, _)| *known == name) else {
        return Err(Exit::Usage.error(format!("there is no client program `{name}`")));
    };
    let served = serve(arguments, &mut std::io::stdin().lock(), &mut std::io::stdout());
    served.map(|()| Exit::Success).map_err(|error| Exit::Unavailable.error(error.to_string()))
}

/// Serves the controller of a run on the testbed `ssh`.
pub fn host(max_silence_ms: u64) -> CliResult {
    let served =
        remote_backend::ssh::host::serve(run::registry::SYSTEMS, std::time::Duration::from_millis(max_silence_ms));
    served.map(|()| Exit::Success).map_err(|error| Exit::Unavailable.error(error.to_string()))
}
