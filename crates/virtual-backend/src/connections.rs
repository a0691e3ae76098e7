//! The state that the parts of a virtual run share: the program host, and assize's own connections
//! to the nodes. It routes each readiness event to the connection's owner.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use base::{Fingerprint, Time};
use load::{Readiness, TlsCodec};
use tracer::{ConnectionId, Event};

use crate::call_recorder::CallRecorder;
use crate::compose::VirtualProject;
use crate::cost::Stopwatch;
use crate::events::EventWatcher;
use crate::host::ProgramHost;
use crate::reset_data::ResetData;
use crate::sandbox::VirtualSandbox;
use crate::stdio::StdioLinks;

/// The part of assize that uses a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionOwner {
    /// The load engine.
    Load,
    /// The admin client.
    Admin,
    /// Readiness and leader probes.
    Probe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionState {
    Connecting,
    Up,
    Refused,
}

struct OwnedConnection {
    owner: ConnectionOwner,
    data: u64,
    state: ConnectionState,
}

/// The program host and assize's connections in it.
pub(crate) struct SharedState {
    pub(crate) world: ProgramHost,
    connections: BTreeMap<ConnectionId, OwnedConnection>,
    ready: Vec<(ConnectionOwner, Readiness)>,
    /// Present if the nodes have no sockets.
    pub(crate) stdio: Option<StdioLinks>,
    /// The longest round trip from the clients' region to a node. The timeouts of probes allow for
    /// it.
    pub(crate) client_round_trip: Duration,
    pub(crate) events: Rc<RefCell<EventWatcher>>,
    /// `None` by the wall clock.
    pub(crate) calls: Option<CallRecorder>,
    /// When a replay ends.
    pub(crate) stop_at: Time,
    /// When the run goes on with another seed, until it has done so.
    pub(crate) fork: Option<(Time, base::Seed)>,
    /// Present if the system is a Compose project.
    pub(crate) project: Option<Rc<VirtualProject>>,
    /// Present if the nodes are programs of this machine in virtual time.
    pub(crate) sandbox: Option<VirtualSandbox>,
    /// By these, the nodes of a plan of commands trust a stand-in.
    pub(crate) trust_variables: Vec<(String, String)>,
    /// It outlives the cluster, because it may be a layer of the disks.
    pub(crate) reset_data: Option<ResetData>,
    pub(crate) stopwatch: Stopwatch,
    /// The hash of all bytes that the load's clients have read.
    pub(crate) received: Fingerprint,
}

impl SharedState {
    pub(crate) fn new(mut world: ProgramHost, stdio: Option<StdioLinks>) -> SharedState {
        let events = Rc::default();
        world.world_mut().into_iter().for_each(|world| EventWatcher::attach(&events, world));
        let connections = BTreeMap::new();
        let ready = Vec::new();
        let client_round_trip = Duration::ZERO;
        let stop_at = Time::MAX;
        SharedState {
            world,
            connections,
            ready,
            stdio,
            client_round_trip,
            events,
            stop_at,
            calls: None,
            fork: None,
            project: None,
            sandbox: None,
            trust_variables: Vec::new(),
            reset_data: None,
            stopwatch: Stopwatch::default(),
            received: Fingerprint::new(),
        }
    }

    /// Begins `calls.jsonl`, if the programs are traced.
    pub(crate) fn record_calls(&mut self, folder: &runner::Folder) -> io::Result<()> {
        self.calls = self.world.world().map(|world| CallRecorder::create(world, folder)).transpose()?;
        Ok(())
    }

    pub(crate) fn update_calls(&mut self) -> io::Result<()> {
        let Some((calls, world)) = self.calls.as_mut().zip(self.world.world_mut()) else { return Ok(()) };
        calls.update(world)
    }

    /// Marks the calls that a fault hits as it begins.
    pub(crate) fn mark_calls(&mut self, fault: &runner::ResolvedFault) {
        if let Some((calls, world)) = self.calls.as_mut().zip(self.world.world_mut()) {
            calls.begin_fault(fault, self.events.borrow_mut().trigger_calls.remove(&fault.id), world);
        }
    }

    /// Connects to a node.
    pub(crate) fn connect(&mut self, to: SocketAddr, owner: ConnectionOwner, data: u64) -> ConnectionId {
        let SocketAddr::V4(to) = to else { unreachable!("nodes have addresses of version 4 here") };
        let id = self.world.connect(to);
        self.connections.insert(id, OwnedConnection { owner, data, state: ConnectionState::Connecting });
        id
    }

    /// Registers the standard input and output of a client program as a connection.
    pub(crate) fn adopt(&mut self, id: ConnectionId, owner: ConnectionOwner, data: u64) {
        self.connections.insert(id, OwnedConnection { owner, data, state: ConnectionState::Up });
    }

    pub(crate) fn state(&self, id: ConnectionId) -> ConnectionState {
        if self.stdio.is_some() {
            return ConnectionState::Up;
        }
        self.connections.get(&id).map_or(ConnectionState::Refused, |owned| owned.state)
    }

    /// Writes to a connection. Returns false if it is closed.
    pub(crate) fn send(&mut self, id: ConnectionId, bytes: &[u8]) -> bool {
        let now = self.world.now();
        self.stdio.as_mut().is_some_and(|stdio| stdio.send(now, id, bytes)) || self.world.send(id, bytes)
    }

    /// Reads from a connection; `None` if nothing has arrived.
    pub(crate) fn receive(&mut self, id: ConnectionId, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match self.stdio.as_mut().and_then(|stdio| stdio.read(id, buffer)) {
            Some(length) => Ok((length > 0).then_some(length)),
            None => self.world.receive(id, buffer),
        }
    }

    pub(crate) fn close(&mut self, id: ConnectionId) {
        if self.stdio.as_mut().is_some_and(|stdio| stdio.close(id)) {
            return;
        }
        self.connections.remove(&id);
        if let Some(world) = self.world.world_mut() {
            world.close(id);
        }
    }

    /// Advances time to `until`, or until one of our connections has an event.
    pub(crate) fn run_until(&mut self, until: Time) -> io::Result<()> {
        let next = self.stdio.as_ref().and_then(|stdio| stdio.router.next_delivery());
        self.world.run_until(next.map_or(until, |next| next.min(until)))?;
        while let Some(event) = self.world.take_event() {
            if let (Event::Heard(id), Some(stdio)) = (event, &mut self.stdio)
                && stdio.read_node_output(&mut self.world, id)
            {
                continue;
            }
            let (id, state) = match event {
                Event::Up(id) => (id, ConnectionState::Up),
                Event::Refused(id) => (id, ConnectionState::Refused),
                Event::Heard(id) => (id, ConnectionState::Up),
                // Exits are polled by whoever waits for them.
                Event::Ended(_) => continue,
            };
            let gone = state == ConnectionState::Refused || self.world.world().is_some_and(|it| it.is_closed(id));
            let Some(owned) = self.connections.get_mut(&id) else { continue };
            owned.state = state;
            let readable = matches!(event, Event::Heard(_));
            self.ready.push((owned.owner, Readiness { data: owned.data, readable, writable: true, gone }));
        }
        if let Some(stdio) = &mut self.stdio {
            let mut ready = Vec::new();
            stdio.deliver(&mut self.world, &mut ready);
            self.ready.extend(ready.into_iter().map(|ready| (ConnectionOwner::Load, ready)));
        }
        Ok(())
    }

    /// Takes the readiness events of one owner.
    pub(crate) fn take_ready(&mut self, owner: ConnectionOwner, ready: &mut Vec<Readiness>) {
        ready.extend(self.ready.extract_if(.., |(recipient, _)| *recipient == owner).map(|(_, ready)| ready));
    }

    pub(crate) fn has_ready(&self, owner: ConnectionOwner) -> bool {
        self.ready.iter().any(|(recipient, _)| *recipient == owner)
    }
}

/// A connection that closes when it is dropped.
pub(crate) struct Connection {
    pub(crate) id: ConnectionId,
    pub(crate) shared: Rc<RefCell<SharedState>>,
    pub(crate) tls: Option<RefCell<TlsCodec>>,
}

impl Connection {
    pub(crate) fn plain(id: ConnectionId, shared: &Rc<RefCell<SharedState>>) -> Connection {
        Connection { id, shared: Rc::clone(shared), tls: None }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.shared.borrow().state(self.id) == ConnectionState::Up
    }

    /// As [`load::Transport::send`].
    pub(crate) fn send(&self, bytes: &[u8]) -> io::Result<Option<usize>> {
        let encrypted = self.tls.as_ref().map(|codec| codec.borrow_mut().encrypt(bytes)).transpose()?;
        if self.shared.borrow_mut().send(self.id, encrypted.as_deref().unwrap_or(bytes)) {
            Ok(Some(bytes.len()))
        } else {
            Err(io::ErrorKind::BrokenPipe.into())
        }
    }

    /// As [`load::Transport::receive`].
    pub(crate) fn receive(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let shared = &mut *self.shared.borrow_mut();
        let Some(mut codec) = self.tls.as_ref().map(RefCell::borrow_mut) else {
            return shared.receive(self.id, buffer);
        };
        let mut block = [0; 4096];
        let end = loop {
            match shared.receive(self.id, &mut block) {
                Ok(Some(length @ 1..)) => codec.feed(&block[..length]),
                end => break end,
            }
        };
        let length = codec.decrypt(buffer)?;
        // The TLS handshake may need to send a reply.
        shared.send(self.id, &codec.encrypt(&[])?);
        if length.is_some() { Ok(length) } else { end }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shared.borrow_mut().close(self.id);
    }
}
