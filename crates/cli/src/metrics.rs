//! `--metrics`, with which `assize run` and `assize load` serve their figures to Prometheus.

use std::net::{Ipv4Addr, SocketAddr};

use experiments::serve::MetricsServer;
use runner::Event;

use crate::exit::{CliResult, Exit};

/// Parses a port of loopback, or an address with its port.
pub fn address(text: &str) -> Result<SocketAddr, String> {
    if let Ok(port) = text.strip_prefix("localhost:").unwrap_or(text).parse::<u16>() {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    text.parse().map_err(|_| "write a port like `9464`, or an IP address with it, like `0.0.0.0:9464`".into())
}

/// Binds the address, and says where the metrics are.
pub fn bind(address: SocketAddr) -> CliResult<MetricsServer> {
    let server = MetricsServer::bind(address).map_err(|error| {
        let why = base::io_error::explain(&error);
        Exit::Unavailable
            .error(format!("metrics cannot be served at {address}: {why}; choose another with `--metrics`"))
    })?;
    eprintln!("metrics at http://{}/metrics", server.address());
    Ok(server)
}

/// Passes an event to the server, if there is one.
pub fn observe(server: Option<&MetricsServer>, event: &Event) {
    if let Some(server) = server
        && let Err(error) = server.observe(event)
    {
        eprintln!("warning: metrics are not served: {error}");
    }
}
