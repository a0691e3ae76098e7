//! The switch: a thread that drops, delays, duplicates and reorders packets.
//!
//! Each host has a permanent neighbour entry for every other. While a link has a rule or latency,
//! its sender's entry names the receiver's [switched address](Host::switched_mac), so the bridge
//! hands those frames to the switch. All other unicast traffic stays in the kernel, except that for the
//! gateway, which must see each frame before its kernel does.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use base::thread::lock;
use base::{Rng, Time};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec};

use super::bridge::{Bridge, HOST_INTERFACE};
use super::forwarder::{Forwarder, Link};
use super::host::{Host, LinkId};
use super::netlink::Netlink;
use super::packet_socket::PacketSocket;

/// The frames that are received before the lock is released. With duplicates twice as many are
/// sent.
const BATCH: usize = 256;

pub struct Switch {
    state: Arc<Mutex<SwitchState>>,
    /// An eventfd that wakes the thread.
    wake: OwnedFd,
    thread: Option<JoinHandle<()>>,
}

struct SwitchState {
    forwarder: Forwarder,
    port: PacketSocket,
    hosts: BTreeMap<Host, Netlink>,
    /// Takes the frames for the gateway. They are dropped if it does not.
    gateway: SyncSender<Vec<u8>>,
    /// The links that go through the switch.
    switched: BTreeSet<LinkId>,
    /// The switched links that return to the bridge once their queued packets are delivered.
    healing: BTreeSet<LinkId>,
    stopped: bool,
}

impl Switch {
    pub fn start(Bridge { port, hosts, .. }: Bridge, gateway: SyncSender<Vec<u8>>, rng: Rng) -> io::Result<Switch> {
        let wake = rustix::event::eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let watched = [wake.try_clone()?, port.socket.try_clone()?];
        let forwarder = Forwarder::new(&Vec::from_iter(hosts.keys().copied()), rng);
        let (switched, healing) = Default::default();
        let state = SwitchState { forwarder, port, hosts, gateway, switched, healing, stopped: false };
        let state = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&state);
        let thread = base::thread::Builder::named("switch").spawn(move || run(&shared, &watched))?;
        Ok(Switch { state, wake, thread: Some(thread) })
    }

    /// Reads a link; `None` if there is no such link.
    pub fn read<T>(&self, id: LinkId, read: impl FnOnce(&Link) -> T) -> Option<T> {
        lock(&self.state).forwarder.links.get(&id).map(read)
    }

    /// Changes a link for the packets that are sent from now on.
    pub fn change<T>(&self, id: LinkId, change: impl FnOnce(&mut Link) -> T) -> io::Result<T> {
        let mut state = lock(&self.state);
        let link = state.forwarder.links.get_mut(&id).ok_or(io::ErrorKind::NotFound)?;
        let result = change(link);
        let is_plain = link.is_plain();
        state.healing.remove(&id);
        if is_plain && state.switched.contains(&id) {
            state.healing.insert(id);
            self.wake();
        } else if !is_plain && !state.switched.contains(&id) {
            state.hosts[&id.0].set_neighbour(HOST_INTERFACE, id.1.ip(), id.1.switched_mac())?;
            state.switched.insert(id);
        }
        Ok(result)
    }

    pub fn with_forwarder<T>(&self, change: impl FnOnce(&mut Forwarder) -> T) -> T {
        let result = change(&mut lock(&self.state).forwarder);
        // The change may have released packets.
        self.wake();
        result
    }

    /// How many frames were lost without a rule, because the switch could not keep up.
    pub fn overruns(&self) -> u64 {
        let state = &mut *lock(&self.state);
        state.forwarder.overruns += state.port.take_drops();
        state.forwarder.overruns
    }

    fn wake(&self) {
        // It fails only if the counter is full, and then the thread wakes anyway.
        let _ = rustix::io::write(&self.wake, &1u64.to_ne_bytes());
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        lock(&self.state).stopped = true;
        self.wake();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl SwitchState {
    /// Moves a batch of frames. Returns how long the thread may sleep; `None` is until a frame
    /// comes.
    fn step(&mut self, epoch: Instant) -> Option<Duration> {
        let now = || Time::ZERO + epoch.elapsed();
        let frames = std::iter::from_fn(|| self.port.receive()).take(BATCH);
        let accept = |frame: Vec<u8>| {
            if frame.starts_with(&Host::GATEWAY.switched_mac()) {
                let _ = self.gateway.try_send(frame);
            } else {
                self.forwarder.accept(now(), frame);
            }
        };
        let received = frames.map(accept).count();
        let due = std::iter::from_fn(|| self.forwarder.take_due(now())).take(2 * BATCH);
        self.forwarder.overruns += due.filter(|frame| self.port.send(frame).is_err()).count() as u64;
        if received < BATCH && self.forwarder.toxics.is_idle() {
            self.restore_healed_links();
        }
        self.forwarder.next_due().map(|due| due.since(now()))
    }

    fn restore_healed_links(&mut self) {
        self.healing.retain(|id @ (from, to)| {
            let is_healed = !self.forwarder.links[id].needs_switch();
            // If this fails the link stays on the switch, where it works too.
            if is_healed && self.hosts[from].set_neighbour(HOST_INTERFACE, to.ip(), to.mac()).is_ok() {
                self.switched.remove(id);
            }
            !is_healed
        });
    }
}

fn run(state: &Mutex<SwitchState>, [wake, port]: &[OwnedFd; 2]) {
    // Real-time priority where that is permitted: busy nodes must not add to a packet's delay.
    // SAFETY: the call only reads its parameters; 0 is the calling thread.
    unsafe { libc::sched_setscheduler(0, libc::SCHED_FIFO, &libc::sched_param { sched_priority: 1 }) };
    let epoch = Instant::now();
    loop {
        let sleep = match &mut *lock(state) {
            state if state.stopped => return,
            state => state.step(epoch),
        };
        let mut watched = [wake, port].map(|fd| PollFd::new(fd, PollFlags::IN));
        // After a signal the next step simply comes early.
        let _ = rustix::event::poll(&mut watched, sleep.and_then(|sleep| Timespec::try_from(sleep).ok()).as_ref());
        if !watched[0].revents().is_empty() {
            let _ = rustix::io::read(wake, &mut [0; 8]);
        }
    }
}
