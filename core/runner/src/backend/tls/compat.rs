//! The released forms of `handshake_as_driver`, which know only some settings of a driver.

use std::net::SocketAddr;

use load::Tls;
use sut::{RunError, TlsSettings};

use super::{authorities, test_handshakes};

/// Performs one handshake with each node, so that errors are reported before the load starts.
///
/// # Errors
/// If a node does not answer, or its certificate is not trusted.
pub fn handshake(settings: &TlsSettings, endpoints: &[SocketAddr]) -> Result<Tls, RunError> {
    handshake_after(None, settings, endpoints)
}

/// The same after a [preamble](sut::ClientTls::preamble).
///
/// # Errors
/// As [`handshake`]; also if a node declines TLS.
pub fn handshake_after(
    preamble: Option<(&'static [u8], u8)>,
    settings: &TlsSettings,
    endpoints: &[SocketAddr],
) -> Result<Tls, RunError> {
    test_handshakes(Tls::new(&settings.names, &authorities(settings))?.with_preamble(preamble), settings, endpoints)
}
