//! Implements the load crate's transport over virtual connections, for the load engine and for the
//! admin client.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::Hasher as _;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use load::{DialResult, Readiness, Tls, Transport};
use tracer::{Program, ProgramId};

use crate::cluster::describe_exit;
use crate::connections::{Connection, ConnectionOwner, SharedState};
use crate::event_loop::VirtualRun;

/// Builds the client program that talks to a node for a group of processes.
pub(crate) type MakeProgram<'s> = Box<dyn Fn(u32, NodeId) -> Program + 's>;

/// The load engine's transport. Virtual time advances while it waits.
pub(crate) struct LoadTransport<'s, 'a, 'j> {
    pub(crate) run_state: &'s RefCell<VirtualRun<'a, 'j>>,
    pub(crate) dialer: Dialer,
    /// Present if clients talk to programs instead of nodes.
    pub(crate) programs: Option<MakeProgram<'s>>,
    pub(crate) started: BTreeMap<(u32, NodeId), ProgramId>,
    pub(crate) answered: bool,
}

/// The admin client's transport, which never waits.
pub(crate) struct AdminTransport(pub(crate) Dialer);

/// Opens connections to the nodes for one owner.
pub(crate) struct Dialer {
    pub(crate) shared: Rc<RefCell<SharedState>>,
    pub(crate) owner: ConnectionOwner,
    pub(crate) endpoints: Vec<SocketAddr>,
    pub(crate) tls: Option<Tls>,
}

impl Dialer {
    fn dial(&self, node: NodeId, data: u64) -> io::Result<DialResult<Connection>> {
        let tls = self.tls.as_ref().map(|tls| tls.codec(node.index()).map(RefCell::new)).transpose()?;
        let id = self.shared.borrow_mut().connect(self.endpoints[node.index()], self.owner, data);
        Ok(DialResult::Connecting(Connection { id, shared: Rc::clone(&self.shared), tls }))
    }

    fn now(&self) -> Time {
        self.shared.borrow().world.now()
    }
}

impl Transport for LoadTransport<'_, '_, '_> {
    type End = Connection;
    const REAL: bool = false;

    fn now(&self) -> Time {
        self.dialer.now()
    }

    fn dial(&mut self, group: u32, node: NodeId, data: u64) -> io::Result<DialResult<Connection>> {
        if let Some(stdio) = &mut self.dialer.shared.borrow_mut().stdio {
            let id = stdio.dial(group, node.index(), data);
            return Ok(DialResult::Up(Connection::plain(id, &self.dialer.shared)));
        }
        let Some(make) = &self.programs else { return self.dialer.dial(node, data) };
        let mut shared = self.dialer.shared.borrow_mut();
        let client_node = shared.world.client_node();
        // The previous program may hang on its last request.
        if let Some(previous) = self.started.remove(&(group, node)) {
            shared.world.kill(previous);
        }
        let (running, id) = shared.world.start_piped(client_node, &make(group, node))?;
        shared.adopt(id, self.dialer.owner, data);
        self.started.insert((group, node), running);
        Ok(DialResult::Up(Connection::plain(id, &self.dialer.shared)))
    }

    fn is_up(&mut self, end: &Connection) -> bool {
        end.is_up()
    }

    fn send(&mut self, end: &Connection, bytes: &[u8]) -> io::Result<Option<usize>> {
        end.send(bytes)
    }

    fn receive(&mut self, end: &Connection, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let length = end.receive(buffer)?;
        if let Some(length) = length {
            self.dialer.shared.borrow_mut().received.write(&buffer[..length]);
        }
        Ok(length)
    }

    fn wait(&mut self, wait: Duration, ready: &mut Vec<Readiness>) -> io::Result<()> {
        let until = self.now() + wait;
        let mut run_state = self.run_state.borrow_mut();
        if let Err(error) = run_state.advance(until, true) {
            let io_error = io::Error::other(error.to_string());
            run_state.error = Some(error);
            return Err(io_error);
        }
        self.dialer.shared.borrow_mut().take_ready(self.dialer.owner, ready);
        Ok(())
    }

    fn answered(&mut self) {
        self.answered = true;
    }

    fn completed(&mut self, function: history::Function, is_answered: bool) {
        self.run_state.borrow_mut().livelock.operation_completed(function, is_answered);
    }

    fn failure(&self) -> Option<String> {
        let shared = self.dialer.shared.borrow();
        let exit = self.started.values().find_map(|running| shared.world.exit(*running)).filter(|_| !self.answered)?;
        Some(format!("it ended with {}", describe_exit(exit)))
    }
}

impl Transport for AdminTransport {
    type End = Connection;
    const REAL: bool = false;

    fn now(&self) -> Time {
        self.0.now()
    }

    fn dial(&mut self, _group: u32, node: NodeId, data: u64) -> io::Result<DialResult<Connection>> {
        self.0.dial(node, data)
    }

    fn is_up(&mut self, end: &Connection) -> bool {
        end.is_up()
    }

    fn send(&mut self, end: &Connection, bytes: &[u8]) -> io::Result<Option<usize>> {
        end.send(bytes)
    }

    fn receive(&mut self, end: &Connection, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        end.receive(buffer)
    }

    fn wait(&mut self, _wait: Duration, ready: &mut Vec<Readiness>) -> io::Result<()> {
        self.0.shared.borrow_mut().take_ready(self.0.owner, ready);
        Ok(())
    }
}
