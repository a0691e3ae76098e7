//! Sends a readiness or leader probe over a virtual connection, without blocking the event loop.

use std::cell::RefCell;
use std::rc::Rc;

use base::Time;
use sut::Probe;

use crate::connections::{Connection, ConnectionOwner, ConnectionState, SharedState};

/// A probe that has no response yet.
pub(crate) struct PendingProbe<T> {
    probe: Probe<T>,
    connection: Connection,
    sent: bool,
    received: Vec<u8>,
    deadline: Time,
}

impl<T> PendingProbe<T> {
    /// Starts connecting to the node.
    pub(crate) fn new(probe: Probe<T>, shared: &Rc<RefCell<SharedState>>) -> PendingProbe<T> {
        let (id, now) = {
            let mut world = shared.borrow_mut();
            (world.connect(probe.address, ConnectionOwner::Probe, 0), world.world.now())
        };
        let connection = Connection::plain(id, shared);
        PendingProbe { deadline: now + probe.limit, probe, connection, sent: false, received: Vec::new() }
    }

    /// The response or the error; `None` while it is pending.
    pub(crate) fn poll(&mut self) -> Option<Result<T, String>> {
        let mut shared = self.connection.shared.borrow_mut();
        let (address, id) = (self.probe.address, self.connection.id);
        match shared.state(id) {
            ConnectionState::Refused => return Some(Err(format!("{address} refuses connections"))),
            ConnectionState::Connecting if shared.world.now() < self.deadline => return None,
            ConnectionState::Up if shared.world.now() < self.deadline => {}
            _ => return Some(Err(format!("{address} does not answer within {:?}", self.probe.limit))),
        }
        if !self.sent {
            shared.world.send(id, &self.probe.request);
            self.sent = true;
        }
        let mut ended = false;
        let mut buffer = [0; 16 << 10];
        while !ended {
            match shared.world.receive(id, &mut buffer) {
                Ok(None) => break,
                Ok(Some(0)) | Err(_) => ended = true,
                Ok(Some(length)) => self.received.extend_from_slice(&buffer[..length]),
            }
        }
        self.probe.read(&self.received, ended)
    }
}
