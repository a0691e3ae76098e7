//! Watches the proxy sockets and the clients' pipes, with one edge-triggered epoll instance.

use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;

use rustix::event::Timespec;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;

use super::endpoints::EndpointId;
use crate::data::ConnectionId;

/// The events that one `epoll_wait` returns at most.
const BATCH: usize = 64;

pub(crate) struct Poller(OwnedFd);

/// A descriptor in the epoll instance.
#[derive(Clone, Copy)]
pub(crate) enum Watched {
    Proxy(EndpointId),
    Pipe(ConnectionId),
}

impl Poller {
    pub fn new() -> Result<Poller, Errno> {
        epoll::create(epoll::CreateFlags::CLOEXEC).map(Poller)
    }

    pub fn watch(&self, socket: &OwnedFd, watched: Watched) -> Result<(), Errno> {
        let events = match watched {
            Watched::Proxy(_) => EventFlags::IN,
            Watched::Pipe(_) => EventFlags::IN | EventFlags::OUT,
        };
        epoll::add(&self.0, socket, EventData::new_u64(watched.key()), events | EventFlags::ET)
    }

    /// The descriptors on which something has happened, the oldest first.
    pub fn take_ready(&self) -> Vec<Watched> {
        let mut events = [MaybeUninit::<epoll::Event>::uninit(); BATCH];
        let mut keys = Vec::new();
        loop {
            let Ok((ready, _)) = epoll::wait(&self.0, &mut events, Some(&Timespec::default())) else { continue };
            keys.extend(ready.iter().map(|event| event.data.u64()));
            if ready.len() < BATCH {
                break;
            }
        }
        keys.sort_unstable();
        keys.into_iter().map(Watched::from_key).collect()
    }
}

impl Watched {
    fn key(self) -> u64 {
        match self {
            Watched::Proxy(id) => 2 * id.0,
            Watched::Pipe(id) => 2 * u64::from(id.0) + 1,
        }
    }

    fn from_key(key: u64) -> Watched {
        match key % 2 {
            0 => Watched::Proxy(EndpointId(key / 2)),
            _ => Watched::Pipe(ConnectionId((key / 2) as u32)),
        }
    }
}
