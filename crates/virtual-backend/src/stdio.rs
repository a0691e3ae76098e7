//! Connects the standard input and output of nodes without sockets, and their clients, to the
//! driver's [`MessageRouter`].

use std::collections::BTreeMap;

use base::Time;
use load::Readiness;
use sut::MessageRouter;
use tracer::ConnectionId;

use crate::host::ProgramHost;

/// Client sessions get connection ids from here on, apart from those of the host.
const FIRST_SESSION_ID: u32 = 1 << 31;

/// A client's substitute for a connection to a node.
struct ClientSession {
    group: u32,
    node: usize,
    data: u64,
    /// Replies that were not read yet.
    inbox: Vec<u8>,
}

/// The pipes of the nodes and the sessions of the clients.
pub(crate) struct StdioLinks {
    pub(crate) router: Box<dyn MessageRouter>,
    pipes: BTreeMap<ConnectionId, usize>,
    sessions: BTreeMap<ConnectionId, ClientSession>,
    /// The session that gets each group's replies.
    latest: BTreeMap<u32, ConnectionId>,
    opened: u32,
}

impl StdioLinks {
    pub(crate) fn new(router: Box<dyn MessageRouter>) -> StdioLinks {
        let pipes = BTreeMap::new();
        let sessions = BTreeMap::new();
        let latest = BTreeMap::new();
        StdioLinks { router, pipes, sessions, latest, opened: 0 }
    }

    /// Registers the pipe of a node that was just started.
    pub(crate) fn node_started(&mut self, now: Time, node: usize, id: ConnectionId) {
        self.pipes.retain(|_, other| *other != node);
        self.pipes.insert(id, node);
        self.router.node_started(now, node);
    }

    /// Passes a node's output to the router. Returns false if the connection is no node's pipe.
    pub(crate) fn read_node_output(&mut self, world: &mut ProgramHost, id: ConnectionId) -> bool {
        let Some(&node) = self.pipes.get(&id) else { return false };
        let mut block = [0; 16 << 10];
        while let Ok(Some(length @ 1..)) = world.receive(id, &mut block) {
            self.router.node_output(world.now(), node, &block[..length]);
        }
        true
    }

    /// Delivers the messages that are due, and adds the clients that got a reply to `ready`.
    pub(crate) fn deliver(&mut self, world: &mut ProgramHost, ready: &mut Vec<Readiness>) {
        for (node, text) in self.router.deliver(world.now()) {
            if let Some((id, _)) = self.pipes.iter().find(|(_, other)| **other == node) {
                world.send(*id, text.as_bytes());
            }
        }
        for (group, text) in self.router.take_replies() {
            let Some(session) = self.latest.get(&group).and_then(|id| self.sessions.get_mut(id)) else { continue };
            session.inbox.extend_from_slice(text.as_bytes());
            ready.push(Readiness { data: session.data, readable: true, writable: true, gone: false });
        }
    }

    /// Opens a client session.
    pub(crate) fn dial(&mut self, group: u32, node: usize, data: u64) -> ConnectionId {
        let id = ConnectionId(FIRST_SESSION_ID + self.opened);
        self.opened += 1;
        self.sessions.insert(id, ClientSession { group, node, data, inbox: Vec::new() });
        id
    }

    /// Passes a client's request to the router. Returns false if the connection is no session.
    pub(crate) fn send(&mut self, now: Time, id: ConnectionId, bytes: &[u8]) -> bool {
        let Some(session) = self.sessions.get(&id) else { return false };
        self.latest.insert(session.group, id);
        for body in String::from_utf8_lossy(bytes).lines() {
            self.router.client_request(now, session.group, session.node, body);
        }
        true
    }

    /// Reads a client's replies; `None` if the connection is no session.
    pub(crate) fn read(&mut self, id: ConnectionId, buffer: &mut [u8]) -> Option<usize> {
        let inbox = &mut self.sessions.get_mut(&id)?.inbox;
        let length = inbox.len().min(buffer.len());
        buffer[..length].copy_from_slice(&inbox[..length]);
        inbox.drain(..length);
        Some(length)
    }

    /// Closes a client session. Returns false if the connection is none.
    pub(crate) fn close(&mut self, id: ConnectionId) -> bool {
        self.sessions.remove(&id).is_some()
    }
}
