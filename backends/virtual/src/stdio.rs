//! Nodes without sockets in the traced world: their standard input and output, and the clients that
//! speak to them through the [`MessageRouter`].

use std::collections::BTreeMap;

use base::Time;
use load::Ready;
use tracer::Line;

use crate::host::ProgramHost;
use sut::MessageRouter;

/// What clients hold in place of a connection has numbers from here on.
const TALKS: u32 = 1 << 31;

/// A client and a node.
struct ClientSession {
    group: u32,
    node: usize,
    data: u64,
    /// What came and was not read yet.
    inbox: Vec<u8>,
}

/// Who speaks through which pipe, and what is on its way.
pub(crate) struct StdioLinks {
    pub(crate) router: Box<dyn MessageRouter>,
    pipes: BTreeMap<Line, usize>,
    talks: BTreeMap<Line, ClientSession>,
    /// By group: where replies go.
    latest: BTreeMap<u32, Line>,
    begun: u32,
}

impl StdioLinks {
    pub(crate) fn new(router: Box<dyn MessageRouter>) -> StdioLinks {
        let (pipes, talks, latest) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        StdioLinks { router, pipes, talks, latest, begun: 0 }
    }

    /// A node was started, and this is its standard input and output.
    pub(crate) fn begin(&mut self, now: Time, node: usize, line: Line) {
        self.pipes.retain(|_, other| *other != node);
        self.pipes.insert(line, node);
        self.router.node_started(now, node);
    }

    /// Something was written on a pipe. False if the line is none.
    pub(crate) fn hear(&mut self, world: &mut ProgramHost, line: Line) -> bool {
        let Some(&node) = self.pipes.get(&line) else { return false };
        let mut block = [0; 16 << 10];
        while let Ok(Some(length @ 1..)) = world.hear(line, &mut block) {
            self.router.node_output(world.now(), node, &block[..length]);
        }
        true
    }

    /// Hands over what has arrived. Clients that got something are added to `ready`.
    pub(crate) fn carry(&mut self, world: &mut ProgramHost, ready: &mut Vec<Ready>) {
        for (node, text) in self.router.deliver(world.now()) {
            if let Some((line, _)) = self.pipes.iter().find(|(_, other)| **other == node) {
                world.say(*line, text.as_bytes());
            }
        }
        for (group, text) in self.router.take_replies() {
            let Some(talk) = self.latest.get(&group).and_then(|line| self.talks.get_mut(line)) else { continue };
            talk.inbox.extend_from_slice(text.as_bytes());
            ready.push(Ready { data: talk.data, readable: true, writable: true, gone: false });
        }
    }

    /// A client turns to a node.
    pub(crate) fn dial(&mut self, group: u32, node: usize, data: u64) -> Line {
        let line = Line(TALKS + self.begun);
        self.begun += 1;
        self.talks.insert(line, ClientSession { group, node, data, inbox: Vec::new() });
        line
    }

    /// A client asks something. False if it is none.
    pub(crate) fn say(&mut self, now: Time, line: Line, bytes: &[u8]) -> bool {
        let Some(talk) = self.talks.get(&line) else { return false };
        self.latest.insert(talk.group, line);
        for body in String::from_utf8_lossy(bytes).lines() {
            self.router.client_request(now, talk.group, talk.node, body);
        }
        true
    }

    /// What a client got; `None` if it is none.
    pub(crate) fn read(&mut self, line: Line, buffer: &mut [u8]) -> Option<usize> {
        let inbox = &mut self.talks.get_mut(&line)?.inbox;
        let length = inbox.len().min(buffer.len());
        buffer[..length].copy_from_slice(&inbox[..length]);
        inbox.drain(..length);
        Some(length)
    }

    /// A client is done with a node. False if it is none.
    pub(crate) fn leave(&mut self, line: Line) -> bool {
        self.talks.remove(&line).is_some()
    }
}
