//! Probes to nodes that are asked beside the load: nobody waits for the answer.

use std::cell::RefCell;
use std::rc::Rc;

use base::Time;
use sut::Probe;

use crate::connections::{Connection, ConnectionOwner, ConnectionState, SharedState};

/// A question under way.
pub(crate) struct PendingProbe<T> {
    question: Probe<T>,
    end: Connection,
    asked: bool,
    heard: Vec<u8>,
    limit: Time,
}

impl<T> PendingProbe<T> {
    /// Calls the node.
    pub(crate) fn new(question: Probe<T>, shared: &Rc<RefCell<SharedState>>) -> PendingProbe<T> {
        let (line, now) = {
            let mut world = shared.borrow_mut();
            (world.call(question.address, ConnectionOwner::Watch, 0), world.world.now())
        };
        let end = Connection { line, shared: Rc::clone(shared) };
        PendingProbe { limit: now + question.limit, question, end, asked: false, heard: Vec::new() }
    }

    /// The answer, once it is there; or why there is none.
    pub(crate) fn poll(&mut self) -> Option<Result<T, String>> {
        let mut shared = self.end.shared.borrow_mut();
        let (address, line) = (self.question.address, self.end.line);
        match shared.standing(line) {
            ConnectionState::Refused => return Some(Err(format!("{address} refuses connections"))),
            ConnectionState::Calling if shared.world.now() < self.limit => return None,
            ConnectionState::Up if shared.world.now() < self.limit => {}
            _ => return Some(Err(format!("{address} does not answer within {:?}", self.question.limit))),
        }
        if !self.asked {
            shared.world.say(line, &self.question.request);
            self.asked = true;
        }
        let mut ended = false;
        let mut buffer = [0; 16 << 10];
        while !ended {
            match shared.world.hear(line, &mut buffer) {
                Ok(None) => break,
                Ok(Some(0)) | Err(_) => ended = true,
                Ok(Some(length)) => self.heard.extend_from_slice(&buffer[..length]),
            }
        }
        self.question.read(&self.heard, ended)
    }
}
