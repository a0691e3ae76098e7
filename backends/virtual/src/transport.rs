//! Connections of the load engine and of the operator in the traced world.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use load::{Dialled, Ready, Wires};
use tracer::{Program, Running};

use crate::cluster::told;
use crate::connections::{Connection, ConnectionOwner, ConnectionState, SharedState};
use crate::event_loop::VirtualRun;

/// The program that speaks to a node for a group of processes.
pub(crate) type MakeProgram<'s> = Box<dyn Fn(u32, NodeId) -> Program + 's>;

/// Those of the load: time passes while it waits.
pub(crate) struct LoadWires<'s, 'a, 'j> {
    pub(crate) run_state: &'s RefCell<VirtualRun<'a, 'j>>,
    pub(crate) line: Dialer,
    /// What is spoken to in place of the nodes.
    pub(crate) programs: Option<MakeProgram<'s>>,
    pub(crate) started: BTreeMap<(u32, NodeId), Running>,
    pub(crate) answered: bool,
}

/// Those of the operator, who never waits.
pub(crate) struct OperatorWires(pub(crate) Dialer);

/// Calls nodes for one of us.
pub(crate) struct Dialer {
    pub(crate) shared: Rc<RefCell<SharedState>>,
    pub(crate) party: ConnectionOwner,
    pub(crate) endpoints: Vec<SocketAddr>,
}

impl Dialer {
    fn dial(&self, node: NodeId, data: u64) -> Dialled<Connection> {
        let line = self.shared.borrow_mut().call(self.endpoints[node.index()], self.party, data);
        Dialled::Connecting(Connection { line, shared: Rc::clone(&self.shared) })
    }

    fn now(&self) -> Time {
        self.shared.borrow().world.now()
    }
}

impl Connection {
    fn is_up(&self) -> bool {
        self.shared.borrow().standing(self.line) == ConnectionState::Up
    }

    fn send(&self, bytes: &[u8]) -> io::Result<Option<usize>> {
        match self.shared.borrow_mut().say(self.line, bytes) {
            true => Ok(Some(bytes.len())),
            false => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn receive(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.shared.borrow_mut().hear(self.line, buffer)
    }
}

impl Wires for LoadWires<'_, '_, '_> {
    type End = Connection;
    const REAL: bool = false;

    fn now(&self) -> Time {
        self.line.now()
    }

    fn dial(&mut self, group: u32, node: NodeId, data: u64) -> io::Result<Dialled<Connection>> {
        if let Some(stdio) = &mut self.line.shared.borrow_mut().stdio {
            let line = stdio.dial(group, node.index(), data);
            return Ok(Dialled::Up(Connection { line, shared: Rc::clone(&self.line.shared) }));
        }
        let Some(make) = &self.programs else { return Ok(self.line.dial(node, data)) };
        let mut shared = self.line.shared.borrow_mut();
        let bench = shared.world.bench();
        // The one before may hang over what it was asked.
        if let Some(before) = self.started.remove(&(group, node)) {
            shared.world.kill(before);
        }
        let (running, line) = shared.world.start_spoken_to(bench, &make(group, node))?;
        shared.adopt(line, self.line.party, data);
        self.started.insert((group, node), running);
        Ok(Dialled::Up(Connection { line, shared: Rc::clone(&self.line.shared) }))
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

    fn wait(&mut self, wait: Duration, ready: &mut Vec<Ready>) -> io::Result<()> {
        let until = self.now() + wait;
        let mut run_state = self.run_state.borrow_mut();
        if let Err(trouble) = run_state.pass(until, true) {
            let told = io::Error::other(trouble.to_string());
            run_state.trouble = Some(trouble);
            return Err(told);
        }
        self.line.shared.borrow_mut().take_ready(self.line.party, ready);
        Ok(())
    }

    fn answered(&mut self) {
        self.answered = true;
    }

    fn failure(&self) -> Option<String> {
        let shared = self.line.shared.borrow();
        let exit = self.started.values().find_map(|running| shared.world.exit(*running)).filter(|_| !self.answered)?;
        Some(format!("it ended with {}", told(exit)))
    }
}

impl Wires for OperatorWires {
    type End = Connection;
    const REAL: bool = false;

    fn now(&self) -> Time {
        self.0.now()
    }

    fn dial(&mut self, _group: u32, node: NodeId, data: u64) -> io::Result<Dialled<Connection>> {
        Ok(self.0.dial(node, data))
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

    fn wait(&mut self, _wait: Duration, ready: &mut Vec<Ready>) -> io::Result<()> {
        self.0.shared.borrow_mut().take_ready(self.0.party, ready);
        Ok(())
    }
}
