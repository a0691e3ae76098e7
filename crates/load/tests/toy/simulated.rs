//! The toy server in virtual time, so that a test's counts do not depend on the machine's speed.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use base::{NodeId, Time};
use load::{DialResult, Readiness, Transport};

use super::{Reply, Stall};

/// Every node follows the same script, unless it is down.
pub struct SimulatedServers {
    script: fn(u64) -> Reply,
    stall: Option<Stall>,
    down: Option<NodeId>,
    now: Time,
    connections: Vec<Connection>,
    /// What arrives on each connection, by time; `None` closes it.
    arrivals: BTreeMap<Time, Vec<(usize, Option<String>)>>,
}

#[derive(Default)]
struct Connection {
    data: u64,
    unread: Vec<u8>,
    is_closed: bool,
}

impl SimulatedServers {
    pub fn new(script: fn(u64) -> Reply) -> Self {
        SimulatedServers {
            script,
            stall: None,
            down: None,
            now: Time::ZERO,
            connections: Vec::new(),
            arrivals: BTreeMap::new(),
        }
    }

    pub fn with_stall(self, stall: Stall) -> Self {
        SimulatedServers { stall: Some(stall), ..self }
    }

    pub fn with_down(self, node: NodeId) -> Self {
        SimulatedServers { down: Some(node), ..self }
    }

    fn reply(&mut self, connection: usize, after: Duration, text: Option<String>) {
        let mut time = self.now + after;
        if let Some(Stall { at, lasts }) = self.stall
            && time >= Time::ZERO + at
        {
            time = time.max(Time::ZERO + at + lasts);
        }
        self.arrivals.entry(time).or_default().push((connection, text));
    }
}

impl Transport for SimulatedServers {
    type End = usize;
    const REAL: bool = false;

    fn now(&self) -> Time {
        self.now
    }

    fn dial(&mut self, _group: u32, node: NodeId, data: u64) -> io::Result<DialResult<usize>> {
        if self.down == Some(node) {
            return Ok(DialResult::Refused);
        }
        self.connections.push(Connection { data, ..Connection::default() });
        Ok(DialResult::Up(self.connections.len() - 1))
    }

    fn is_up(&mut self, _end: &usize) -> bool {
        true
    }

    fn send(&mut self, &end: &usize, bytes: &[u8]) -> io::Result<Option<usize>> {
        for line in str::from_utf8(bytes).unwrap().lines() {
            let (id, argument) = line.trim_end().split_once(' ').unwrap();
            match (self.script)(argument.parse().unwrap()) {
                Reply::After(service) => self.reply(end, service, Some(format!("{id}\n"))),
                Reply::InTwoParts => panic!("only the real server splits its answers"),
                Reply::Never => {}
                Reply::Close => self.reply(end, Duration::ZERO, None),
            }
        }
        Ok(Some(bytes.len()))
    }

    fn receive(&mut self, &end: &usize, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let connection = &mut self.connections[end];
        let length = connection.unread.len().min(buffer.len());
        buffer[..length].copy_from_slice(connection.unread.drain(..length).as_slice());
        Ok((length > 0 || connection.is_closed).then_some(length))
    }

    fn wait(&mut self, wait: Duration, ready: &mut Vec<Readiness>) -> io::Result<()> {
        let next_arrival = self.arrivals.keys().next().copied().unwrap_or(Time::MAX);
        self.now = next_arrival.min(self.now + wait);
        for (index, text) in self.arrivals.remove(&self.now).unwrap_or_default() {
            let connection = &mut self.connections[index];
            match text {
                _ if connection.is_closed => continue,
                Some(text) => connection.unread.extend(text.bytes()),
                None => connection.is_closed = true,
            }
            ready.push(Readiness {
                data: connection.data,
                readable: true,
                writable: false,
                gone: connection.is_closed,
            });
        }
        Ok(())
    }
}
