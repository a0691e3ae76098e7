//! The replicated state machine of the lock service: files, directories, sessions, locks, and lease
//! expiry.
//!
//! It reads no clock. Time comes from the leader's [`Command::Tell`], so it is the same on all
//! servers.

mod files;
mod snapshot;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use base::{Bytes, Time};
use proto::{DecodeError, Event, StateMachine};

use crate::bugs::PlantedBug;
use crate::command::{Command, Mode, Query, Reply};
use crate::hashed_map::HashedMap;

/// The resolution of the replicated clock.
pub const CLOCK_RESOLUTION: Duration = Duration::from_millis(50);

/// The state of the lock service.
#[derive(Clone, Debug, Default)]
pub struct LockService {
    time: Time,
    /// The number of files and directories created so far.
    instances: u64,
    /// The last sequencer. All locks share it, so that sequencers keep increasing when a file is
    /// removed and created again.
    generations: u64,
    /// The files and directories, by path. Invariant: each one's parent exists.
    nodes: HashedMap<String, Node>,
    /// The locks that were ever acquired, by path.
    locks: HashedMap<String, Lock>,
    sessions: HashedMap<u64, Session>,
    /// The pending events for listeners. They are not part of the state.
    events: Vec<Event>,
}

/// A file or directory.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    /// Greater than that of every earlier node of this name.
    pub instance: u64,
    /// Grows with every write.
    pub content_generation: u64,
    /// The content; `None`: it is a directory.
    pub content: Option<Bytes>,
    /// For an ephemeral file, the session that owns it.
    pub ephemeral: Option<u64>,
}

/// The lock of a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lock {
    /// The sequencer of the current or last holder.
    pub generation: u64,
    /// How it is held.
    pub mode: Mode,
    /// The sessions that hold it.
    pub holders: BTreeSet<u64>,
    /// The waiting sessions, in order of arrival.
    pub waiters: VecDeque<(u64, Mode)>,
    /// The lock is unavailable until this time.
    pub free_from: Time,
    /// How long it stays unavailable if its holder's session expires.
    pub delay: Duration,
}

/// A session.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Session {
    /// The listener that receives its events.
    pub listener: u64,
    /// How long it lasts after a KeepAlive.
    pub lease: Duration,
    /// When it ends.
    pub ends: Time,
    planted: u8,
    /// Paths of the locks that it holds or waits for.
    locks: BTreeSet<String>,
    /// Paths of its ephemeral files.
    files: BTreeSet<String>,
}

impl Session {
    fn has(&self, bug: PlantedBug) -> bool {
        self.planted & bug.bit() != 0
    }
}

/// Accessors for oracles and tests.
impl LockService {
    /// The locks that were ever acquired, by path.
    pub fn locks(&self) -> impl Iterator<Item = (&String, &Lock)> {
        self.locks.iter()
    }

    /// A session, if it is alive.
    pub fn session(&self, session: u64) -> Option<&Session> {
        self.sessions.get(&session)
    }

    /// A file or directory.
    pub fn node(&self, path: &str) -> Option<&Node> {
        self.nodes.get(path)
    }

    /// Executes a command.
    pub fn execute(&mut self, command: Command) -> Reply {
        match command {
            Command::Tell(time) => self.advance_time(time),
            Command::Open { session, listener, lease, planted } => self.open(session, listener, lease, planted),
            Command::KeepAlive { listener, sessions } => self.keep_alive(listener, &sessions),
            Command::Close { session } => self.end_session(session, false),
            Command::Acquire { session, path, mode, delay } => self.acquire(session, &path, mode, delay),
            Command::Release { session, path } => self.release(session, &path),
            Command::Write { path, content, condition, ephemeral } => self.write(&path, content, &condition, ephemeral),
            Command::Remove { path } => self.remove(&path),
        }
    }

    /// Executes a query.
    pub fn execute_query(&self, query: &Query) -> Reply {
        match query {
            Query::Read(path) => match self.nodes.get(path.as_str()).map(|node| &node.content) {
                Some(Some(content)) => Reply::Content(content.clone()),
                _ => Reply::Missing,
            },
            Query::List(path) => Reply::Names(self.children(path).map(str::to_string).collect()),
        }
    }
}

/// Sessions.
impl LockService {
    /// Advances the time: expires sessions, and grants locks whose delay has ended.
    fn advance_time(&mut self, time: Time) -> Reply {
        if time <= self.time {
            return Reply::Done;
        }
        self.time = time;
        let expired: Vec<u64> =
            self.sessions.iter().filter(|(_, session)| session.ends <= time).map(|(id, _)| *id).collect();
        for session in expired {
            self.end_session(session, true);
        }
        let is_due = |lock: &Lock| lock.holders.is_empty() && !lock.waiters.is_empty() && lock.free_from <= time;
        let due: Vec<String> =
            self.locks.iter().filter(|(_, lock)| is_due(lock)).map(|(path, _)| path.clone()).collect();
        due.iter().for_each(|path| self.grant(path, None));
        Reply::Done
    }

    fn open(&mut self, session: u64, listener: u64, lease: Duration, planted: u8) -> Reply {
        if self.sessions.get(&session).is_none() {
            let (locks, files) = Default::default();
            let new = Session { listener, lease, ends: self.time, planted, locks, files };
            self.sessions.insert(session, new);
        }
        self.renew(session, listener);
        Reply::Done
    }

    /// Extends the session by its lease. The replicated time may be one step behind, and the
    /// session must not expire before its client expects it to.
    fn renew(&mut self, session: u64, listener: u64) -> bool {
        let time = self.time;
        let renewed = self.sessions.change(&session, |session| {
            let clock_lag = if session.has(PlantedBug::LaggingClock) { Duration::ZERO } else { CLOCK_RESOLUTION };
            session.ends = session.ends.max(time + clock_lag + session.lease);
            session.listener = listener;
        });
        renewed.is_some()
    }

    fn keep_alive(&mut self, listener: u64, sessions: &[u64]) -> Reply {
        let alive: Vec<u64> = sessions.iter().copied().filter(|session| self.renew(*session, listener)).collect();
        let mut held = Vec::new();
        for id in &alive {
            let paths = self.sessions.get(id).into_iter().flat_map(|session| &session.locks);
            let locks = paths.filter_map(|path| Some((path, self.locks.get(path)?)));
            let owned = locks.filter(|(_, lock)| lock.holders.contains(id));
            held.extend(owned.map(|(path, lock)| (*id, path.clone(), lock.generation)));
        }
        Reply::Alive(alive, held)
    }

    /// Ends the session and releases what it owned. After an expiry, the client may still believe
    /// that it holds its locks and its requests may be in flight, so the locks stay unavailable for
    /// a while (lock-delay).
    fn end_session(&mut self, id: u64, expired: bool) -> Reply {
        let Some(session) = self.sessions.remove(&id) else { return Reply::NoSession };
        for path in &session.files {
            self.nodes.remove(path);
        }
        let time = self.time;
        for path in &session.locks {
            self.locks.change(path, |lock| {
                if !session.has(PlantedBug::DeadWaiter) {
                    lock.waiters.retain(|(waiter, _)| *waiter != id);
                }
                if lock.holders.remove(&id) && expired {
                    lock.free_from = lock.free_from.max(time + lock.delay);
                }
            });
            self.grant(path, None);
        }
        if expired {
            self.notify(session.listener, &Reply::Ended(id));
        }
        Reply::Done
    }

    fn notify(&mut self, listener: u64, event: &Reply) {
        self.events.push(Event { listener, body: event.encode() });
    }
}

/// Locks.
impl LockService {
    fn acquire(&mut self, session: u64, path: &str, mode: Mode, delay: Duration) -> Reply {
        let lookup = self.sessions.change(&session, |session| !session.locks.insert(path.into()));
        let Some(is_repeat) = lookup else { return Reply::NoSession };
        if !is_repeat {
            if self.nodes.get(path).is_none() && self.put(path, Some(Bytes::new()), None) == Reply::Refused {
                self.sessions.change(&session, |session| session.locks.remove(path));
                return Reply::Refused;
            }
            if self.locks.get(path).is_none() {
                let (holders, waiters) = Default::default();
                let generation = 0;
                let free_from = Time::ZERO;
                let lock = Lock { generation, mode, holders, waiters, free_from, delay };
                self.locks.insert(path.into(), lock);
            }
            self.locks.change(&path.to_string(), |lock| {
                lock.waiters.push_back((session, mode));
                lock.delay = if lock.holders.is_empty() { delay } else { lock.delay.max(delay) };
            });
            self.grant(path, Some(session));
        }
        match self.locks.get(path) {
            Some(lock) if lock.holders.contains(&session) => Reply::Granted(lock.generation, self.content(path)),
            _ => Reply::Waiting(self.generations),
        }
    }

    fn release(&mut self, session: u64, path: &str) -> Reply {
        match self.sessions.change(&session, |session| session.locks.remove(path)) {
            None => return Reply::NoSession,
            Some(false) => return Reply::Refused,
            Some(true) => {}
        }
        self.locks.change(&path.to_string(), |lock| {
            lock.waiters.retain(|(waiter, _)| *waiter != session);
            lock.holders.remove(&session);
        });
        self.grant(path, None);
        Reply::Done
    }

    /// Grants the lock to the next waiters, as far as possible. `requester` gets a reply, and needs
    /// no event.
    fn grant(&mut self, path: &str, requester: Option<u64>) {
        let time = self.time;
        let key = path.to_string();
        loop {
            let generation = self.generations + 1;
            let next = self.locks.change(&key, |lock| {
                let &(session, mode) = lock.waiters.front()?;
                let is_free = lock.holders.is_empty();
                if is_free && time < lock.free_from || !is_free && (mode, lock.mode) != (Mode::Shared, Mode::Shared) {
                    return None;
                }
                lock.waiters.pop_front();
                lock.holders.insert(session);
                lock.mode = mode;
                lock.generation = if is_free { generation } else { lock.generation };
                Some((session, lock.generation))
            });
            let Some(Some((session, token))) = next else { return };
            self.generations = self.generations.max(token);
            let listener = self.sessions.get(&session).map(|session| session.listener);
            if let Some(listener) = listener.filter(|_| requester != Some(session)) {
                self.notify(listener, &Reply::Got(session, key.clone(), token, self.content(path)));
            }
        }
    }
}

impl StateMachine for LockService {
    fn apply(&mut self, command: &[u8]) -> Bytes {
        Command::decode(command).map_or(Reply::Refused, |command| self.execute(command)).encode()
    }

    fn query(&self, query: &Bytes) -> Bytes {
        Query::decode(query).map_or(Reply::Refused, |query| self.execute_query(&query)).encode()
    }

    fn snapshot(&self) -> Bytes {
        snapshot::write(self)
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        snapshot::read(snapshot)
    }

    fn digest(&self) -> u64 {
        let LockService { time, instances, generations, nodes, locks, sessions, events: _ } = self;
        let parts = [nodes.digest(), locks.digest(), sessions.digest(), *instances, *generations, time.0];
        base::Fingerprint::of(&parts)
    }

    fn clock_step() -> Option<Duration> {
        Some(CLOCK_RESOLUTION)
    }

    fn tell_time(now: Time) -> Bytes {
        Command::Tell(now).encode()
    }

    fn time(&self) -> Time {
        self.time
    }

    fn awaits_time(&self) -> bool {
        !self.sessions.is_empty()
    }

    fn listener(command: &[u8]) -> Option<u64> {
        if !Command::names_listener(command) {
            return None;
        }
        match Command::decode(command) {
            Ok(Command::Open { listener, .. } | Command::KeepAlive { listener, .. }) => Some(listener),
            _ => None,
        }
    }

    fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }
}
