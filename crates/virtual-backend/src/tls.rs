//! Sets up TLS for assize's clients. Their keys come from the seed, so that a run repeats.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use load::Tls;
use runner::tls::{CONNECT_TIMEOUT, TRUST_HINT, authorities, connect_error};
use runner::{Cluster as _, POLL_INTERVAL};
use sut::{RunError, Site, TlsSettings};

use crate::connections::{Connection, ConnectionOwner, ConnectionState};
use crate::event_loop::VirtualRun;

/// Performs one handshake with each node, so that errors are reported before the load starts.
pub(crate) fn handshake(run: &mut VirtualRun<'_, '_>, settings: &TlsSettings) -> Result<Tls, RunError> {
    let system = run.nodes.system;
    let site = run.nodes.site;
    // Throwaway certificates are in the run folder, which programs see under another path.
    let real_site = Site { folder: run.nodes.real_path(&site.folder), ..site.clone() };
    let settings = &TlsSettings { ca: settings.ca.as_ref().map(|ca| run.nodes.real_path(ca)), ..settings.clone() };
    let tls = Tls::seeded(&settings.names, &authorities(settings), site.seed.derive("tls"))?;
    let tls = runner::tls::for_driver(tls, system, &real_site)?;
    for (node, (address, name)) in system.deployment.endpoints(site).into_iter().zip(&settings.names).enumerate() {
        let shared = Rc::clone(&run.nodes.shared);
        let id = shared.borrow_mut().connect(address, ConnectionOwner::Probe, 0);
        let connection = Connection { id, shared, tls: Some(RefCell::new(tls.codec(node)?)) };
        let deadline = run.nodes.now() + CONNECT_TIMEOUT;
        let fail = |error: io::Error| connect_error(name, &error, TRUST_HINT);
        while !advance_handshake(&connection).map_err(fail)? {
            if run.nodes.now() >= deadline {
                return Err(fail(io::ErrorKind::TimedOut.into()));
            }
            run.advance(run.nodes.now() + POLL_INTERVAL / 10, false)?;
        }
    }
    Ok(tls)
}

/// Returns whether the handshake is complete.
fn advance_handshake(connection: &Connection) -> io::Result<bool> {
    let state = connection.shared.borrow().state(connection.id);
    let closed = match state {
        ConnectionState::Connecting => return Ok(false),
        ConnectionState::Refused => return Err(io::ErrorKind::ConnectionRefused.into()),
        ConnectionState::Up => connection.receive(&mut [0])? == Some(0),
    };
    let complete = connection.tls.as_ref().is_some_and(|codec| !codec.borrow().is_handshaking());
    if closed && !complete { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(complete) }
}
