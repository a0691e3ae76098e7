//! Sets up TLS for the load engine, and verifies each node's certificate before the load starts.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use base::io_error::explain;
use load::{Authorities, Tls};
use sut::{RunError, Site, System, TlsSettings};

/// The timeout of the first connection or handshake with a node.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The hint for an untrusted certificate.
pub const TRUST_HINT: &str = "`client.ca` trusts the certificate in a file, `client.insecure = true` any";

/// The certificates that a plan trusts.
pub fn authorities(settings: &TlsSettings) -> Authorities {
    match &settings.ca {
        _ if settings.insecure => Authorities::Anybody,
        Some(file) => Authorities::File(file.clone()),
        None => Authorities::System,
    }
}

/// Adds the preamble, the protocol and the client certificate of a system's driver.
///
/// # Errors
/// If the certificate cannot be read.
pub fn for_driver(tls: Tls, system: &System, site: &Site) -> io::Result<Tls> {
    let tls = tls.with_preamble(system.tls().preamble()).with_alpn(system.tls().protocol(), system.nodes());
    match system.tls().certificate(&system.servers(site)) {
        Some(files) => tls.with_certificate(&files.cert, &files.key),
        None => Ok(tls),
    }
}

/// Performs one handshake with each node, so that errors are reported before the load starts.
/// `None` if the system's driver uses no TLS.
///
/// # Errors
/// If a node does not answer, declines TLS, or its certificate is not trusted; and as
/// [`for_driver`].
pub fn handshake_as_driver(system: &System, site: &Site, endpoints: &[SocketAddr]) -> Result<Option<Tls>, RunError> {
    let Some((settings, plain)) = with_further_hosts(system, site) else { return Ok(None) };
    let tls = for_driver(Tls::new(&settings.names, &authorities(&settings))?, system, site)?.except(plain);
    test_handshakes(tls, &settings, endpoints).map(Some)
}

/// The driver's settings extended by the further hosts' names, and the indexes of endpoints without
/// TLS. `None` if no endpoint uses TLS.
fn with_further_hosts(system: &System, site: &Site) -> Option<(TlsSettings, Vec<usize>)> {
    let servers = system.servers(site);
    let hosts = &system.further_hosts;
    let nodes = servers.endpoints.len();
    let mut plain = Vec::new();
    let mut settings = system.tls().settings(&servers).or_else(|| {
        plain.extend(0..nodes);
        let settings = TlsSettings { names: vec!["unused".into(); nodes], ca: None, insecure: false };
        hosts.iter().any(|host| host.is_secure).then_some(settings)
    })?;
    settings.names.extend(hosts.iter().map(|host| host.authority.clone()));
    plain.extend((nodes..).zip(hosts).filter(|(_, host)| !host.is_secure).map(|(endpoint, _)| endpoint));
    Some((settings, plain))
}

fn test_handshakes(tls: Tls, settings: &TlsSettings, endpoints: &[SocketAddr]) -> Result<Tls, RunError> {
    for (node, (address, name)) in
        endpoints.iter().zip(&settings.names).enumerate().filter(|(node, _)| tls.covers(*node))
    {
        let hint = if tls.covers(0) { TRUST_HINT } else { "set `SSL_CERT_FILE` to a file with its certificate" };
        tls.test_handshake(node, *address, CONNECT_TIMEOUT).map_err(|error| connect_error(name, &error, hint))?;
    }
    Ok(tls)
}

/// The error for a server that cannot be reached. `hint` is added if its certificate is not
/// trusted.
pub fn connect_error(server: &str, error: &io::Error, hint: &str) -> RunError {
    let help = if error.kind() == io::ErrorKind::InvalidData { format!("; {hint}") } else { String::new() };
    RunError::Unavailable(format!("{server} cannot be reached: {}{help}", explain(error)))
}
