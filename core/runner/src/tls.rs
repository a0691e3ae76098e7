//! Systems that are asked over TLS: whom the load engine believes.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use base::trouble::explain;
use load::{Authorities, Tls};
use sut::TlsSettings;

use sut::RunError;

/// How long the first handshake with a node may take.
pub const FIRST: Duration = Duration::from_secs(5);

/// Shakes hands with each node once: what is wrong is told before any load depends on it.
///
/// # Errors
/// Who does not answer or is not believed, and why.
pub fn shake_hands(secured: &TlsSettings, endpoints: &[SocketAddr]) -> Result<Tls, RunError> {
    let authorities = match &secured.ca {
        _ if secured.insecure => Authorities::Anybody,
        Some(file) => Authorities::File(file.clone()),
        None => Authorities::System,
    };
    let tls = Tls::new(&secured.names, &authorities)?;
    for (node, (address, name)) in endpoints.iter().zip(&secured.names).enumerate() {
        let way_out = "`client.ca` believes the certificate in a file, `client.insecure = true` any";
        tls.try_out(node, *address, FIRST).map_err(|error| cannot_be_asked(name, &error, way_out))?;
    }
    Ok(tls)
}

/// Why a server cannot be asked; and `way_out`, if it is that nobody believes its certificate.
pub fn cannot_be_asked(server: &str, error: &io::Error, way_out: &str) -> RunError {
    let help = if error.kind() == io::ErrorKind::InvalidData { format!("; {way_out}") } else { String::new() };
    RunError::Unavailable(format!("{server} cannot be asked: {}{help}", explain(error)))
}
