//! The traced world, and who of us has which connection in it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use base::Time;
use load::Ready;
use tracer::{Event, Line};

use crate::host::ProgramHost;
use crate::stdio::StdioLinks;

/// Who speaks to the servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionOwner {
    /// The load engine.
    Load,
    /// The operator.
    Operator,
    /// Whoever asks nodes who they are.
    Watch,
}

/// How far a call has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionState {
    Calling,
    Up,
    Refused,
}

struct Owned {
    party: ConnectionOwner,
    data: u64,
    standing: ConnectionState,
}

/// The world and the connections of the bench.
pub(crate) struct SharedState {
    pub(crate) world: ProgramHost,
    lines: BTreeMap<Line, Owned>,
    ready: Vec<(ConnectionOwner, Ready)>,
    /// If the nodes have no sockets.
    pub(crate) stdio: Option<StdioLinks>,
}

impl SharedState {
    pub(crate) fn new(world: ProgramHost, stdio: Option<StdioLinks>) -> SharedState {
        SharedState { world, lines: BTreeMap::new(), ready: Vec::new(), stdio }
    }

    /// Calls a node.
    pub(crate) fn call(&mut self, to: SocketAddr, party: ConnectionOwner, data: u64) -> Line {
        let SocketAddr::V4(to) = to else { unreachable!("nodes have addresses of version 4 here") };
        let line = self.world.call(to);
        self.lines.insert(line, Owned { party, data, standing: ConnectionState::Calling });
        line
    }

    /// A connection to a program that was started to be spoken to.
    pub(crate) fn adopt(&mut self, line: Line, party: ConnectionOwner, data: u64) {
        self.lines.insert(line, Owned { party, data, standing: ConnectionState::Up });
    }

    pub(crate) fn standing(&self, line: Line) -> ConnectionState {
        if self.stdio.is_some() {
            return ConnectionState::Up;
        }
        self.lines.get(&line).map_or(ConnectionState::Refused, |owned| owned.standing)
    }

    /// Writes on a connection of ours. False if it is over.
    pub(crate) fn say(&mut self, line: Line, bytes: &[u8]) -> bool {
        let now = self.world.now();
        self.stdio.as_mut().is_some_and(|stdio| stdio.say(now, line, bytes)) || self.world.say(line, bytes)
    }

    /// Reads what has come on a connection of ours, as [`ProgramHost::hear`].
    pub(crate) fn hear(&mut self, line: Line, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match self.stdio.as_mut().and_then(|stdio| stdio.read(line, buffer)) {
            Some(length) => Ok((length > 0).then_some(length)),
            None => self.world.hear(line, buffer),
        }
    }

    pub(crate) fn drop_line(&mut self, line: Line) {
        if self.stdio.as_mut().is_some_and(|stdio| stdio.leave(line)) {
            return;
        }
        self.lines.remove(&line);
        self.world.drop_line(line);
    }

    /// Lets time pass until then, or until something concerns one of us.
    pub(crate) fn run_until(&mut self, until: Time) -> io::Result<()> {
        let next = self.stdio.as_ref().and_then(|stdio| stdio.router.next_delivery());
        self.world.run_until(next.map_or(until, |next| next.min(until)))?;
        while let Some(event) = self.world.take_event() {
            if let (Event::Heard(line), Some(stdio)) = (event, &mut self.stdio)
                && stdio.hear(&mut self.world, line)
            {
                continue;
            }
            let (line, standing) = match event {
                Event::Up(line) => (line, ConnectionState::Up),
                Event::Refused(line) => (line, ConnectionState::Refused),
                Event::Heard(line) => (line, ConnectionState::Up),
                // Whoever waits for a program asks for its exit.
                Event::Ended(_) => continue,
            };
            let gone = standing == ConnectionState::Refused || self.world.is_over(line);
            let Some(owned) = self.lines.get_mut(&line) else { continue };
            owned.standing = standing;
            let readable = matches!(event, Event::Heard(_));
            self.ready.push((owned.party, Ready { data: owned.data, readable, writable: true, gone }));
        }
        if let Some(stdio) = &mut self.stdio {
            let mut ready = Vec::new();
            stdio.carry(&mut self.world, &mut ready);
            self.ready.extend(ready.into_iter().map(|ready| (ConnectionOwner::Load, ready)));
        }
        Ok(())
    }

    /// What there is to do for one of us.
    pub(crate) fn take_ready(&mut self, party: ConnectionOwner, ready: &mut Vec<Ready>) {
        ready.extend(self.ready.extract_if(.., |(of, _)| *of == party).map(|(_, ready)| ready));
    }

    pub(crate) fn has_ready(&self, party: ConnectionOwner) -> bool {
        self.ready.iter().any(|(of, _)| *of == party)
    }
}

/// A connection that ends when it is dropped.
pub(crate) struct Connection {
    pub(crate) line: Line,
    pub(crate) shared: Rc<RefCell<SharedState>>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shared.borrow_mut().drop_line(self.line);
    }
}
