//! A node's part of the network, with ephemeral ports that are the same in every run.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net;

use super::dns::NameServer;
use super::endpoints::EndpointId;
use super::listeners::Listeners;
use super::namespace::Namespace;
use super::real_socket::{for_socket, local_address};
use super::sockets::SocketId;
use crate::interfaces::NetworkInterface;
use crate::time::SECOND;

const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;
const TIME_WAIT_NS: i64 = 60 * SECOND;

pub(crate) struct Host {
    pub namespace: Namespace,
    pub name_server: Option<NameServer>,
    pub powered: bool,
    pub listeners: Listeners,
    /// The connections in accept queues, by the peer's address as the kernel knows it.
    pub unaccepted: BTreeMap<SocketAddr, Unaccepted>,
    /// Invariant: it is one of `EPHEMERAL_PORTS`.
    last_port: u16,
    time_wait: BTreeMap<u16, TimeWait>,
}

/// The other end of a connection in an accept queue.
pub(crate) enum Unaccepted {
    Remote { id: EndpointId, peer: SocketAddrV4 },
    Loopback(SocketId),
}

/// A port on which a server has closed a connection before its client did.
pub(crate) struct TimeWait {
    until: i64,
    pub reusable: bool,
}

impl Host {
    /// Creates the node's namespace, and moves this thread into it.
    pub fn new(interfaces: &[NetworkInterface]) -> io::Result<Host> {
        Ok(Host {
            namespace: Namespace::new(interfaces)?,
            name_server: None,
            powered: true,
            listeners: Listeners::default(),
            unaccepted: BTreeMap::new(),
            last_port: 40_000,
            time_wait: BTreeMap::new(),
        })
    }

    pub fn power_off(&mut self) {
        self.powered = false;
        self.listeners = Listeners::default();
        self.unaccepted.clear();
        self.time_wait.clear();
    }

    /// A program is sending a datagram, which may be for the name server.
    pub fn expect_query(&mut self) {
        if let Some(server) = &mut self.name_server {
            server.may_have_query = true;
        }
    }

    /// Binds an IP socket that has no port yet, because the kernel would draw one at random.
    pub fn ensure_bound(&mut self, socket: &OwnedFd) -> Result<SocketAddr, Errno> {
        let mut address = local_address(socket).ok_or(Errno::AFNOSUPPORT)?;
        if address.port() == 0 {
            address.set_port(self.bind_ephemeral(socket, address.ip())?);
        }
        Ok(address)
    }

    pub fn bind_ephemeral(&mut self, socket: &OwnedFd, ip: IpAddr) -> Result<u16, Errno> {
        for _ in EPHEMERAL_PORTS {
            let port = self.next_port();
            match net::bind(socket, &for_socket(socket, SocketAddr::new(ip, port))) {
                Err(Errno::ADDRINUSE) => {}
                result => return result.map(|()| port),
            }
        }
        Err(Errno::ADDRINUSE)
    }

    pub fn next_port(&mut self) -> u16 {
        debug_assert!(EPHEMERAL_PORTS.contains(&self.last_port));
        let wraps = self.last_port == *EPHEMERAL_PORTS.end();
        self.last_port = if wraps { *EPHEMERAL_PORTS.start() } else { self.last_port + 1 };
        self.last_port
    }

    pub fn enter_time_wait(&mut self, port: u16, reusable: bool, now: i64) {
        self.time_wait.insert(port, TimeWait { until: now + TIME_WAIT_NS, reusable });
    }

    pub fn time_wait(&self, port: u16, now: i64) -> Option<&TimeWait> {
        self.time_wait.get(&port).filter(|wait| wait.until > now)
    }
}
