//! The invariants of the lock service, which the simulator checks after every step.
//!
//! The oracle applies the committed entries to its own copy of the state machine and inspects the
//! result of each. Raft's oracles check that all servers compute the same.
//!
//! - *lease-kept*: no session expires at the servers before it does at its client, as long as clock
//!   drift stays within its bound;
//! - *one-holder*: a sequencer only ever belongs to one exclusive holder;
//! - *sequencers-grow*: a later holder of a lock has a higher sequencer;
//! - *owners-live*: every holder and waiter has a session;
//! - *lock-delay*: a lock whose holder was lost stays unavailable for the delay that the holder
//!   requested.

use std::collections::BTreeMap;
use std::hash::Hasher;
use std::time::Duration;

use base::{NodeId, Time};
use proto::{Oracle, StateMachine};
use raft::{EntryKind, Replica};

use crate::command::{Command, Mode, Reply};
use crate::service::{Lock, LockService};
use crate::settings::Settings;

type Server = Replica<LockService>;
type CheckResult = Result<(), (&'static str, String)>;

/// The oracle for these invariants.
pub fn sessions(settings: &Settings) -> Box<dyn Oracle<Server>> {
    Box::new(SessionOracle {
        max_clock_rate: 1.0 + settings.drift / (2.0 + settings.drift),
        seen: vec![(0, 0); settings.raft.nodes],
        ..SessionOracle::default()
    })
}

#[derive(Clone, Default)]
struct SessionOracle {
    /// How much faster than true time a clock may run, at most.
    max_clock_rate: f64,
    /// The state after entry `applied`.
    machine: LockService,
    applied: u64,
    /// When each unapplied entry was proposed, by index and term. A partitioned leader proposes
    /// too.
    proposed: BTreeMap<(u64, u64), Time>,
    /// By node: its term and last index when it was last seen leading.
    seen: Vec<(u64, u64)>,
    /// For each session, until when its client may rely on it.
    promised: BTreeMap<u64, Time>,
    /// For each path, the last sequencer and exclusive holder.
    last_grant: BTreeMap<String, (u64, Option<u64>)>,
    /// By path, the sequencer of a lost holder, and until when the lock must stay unavailable.
    delayed: BTreeMap<String, (u64, Time)>,
    /// The property that was broken last.
    broken: &'static str,
}

impl Oracle<Server> for SessionOracle {
    fn name(&self) -> &'static str {
        self.broken
    }

    fn after_step(&mut self, at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        self.record_proposals(at, node, server);
        while self.applied < server.applied() {
            let index = self.applied + 1;
            let Some(entry) = server.log().entry(index) else {
                // The server installed a snapshot. The earlier promises still hold.
                self.machine = server.state().clone();
                self.applied = server.applied();
                break;
            };
            self.applied = index;
            let proposed = self.proposed.get(&(index, entry.term)).copied();
            self.proposed = self.proposed.split_off(&(index + 1, 0));
            if entry.kind() == EntryKind::Command
                && let Ok(command) = Command::decode(entry.command())
                && let Err((property, message)) = self.execute(at, proposed, command)
            {
                self.broken = property;
                return Err(message);
            }
        }
        Ok(())
    }

    fn fork(&self) -> Option<Box<dyn Oracle<Server>>> {
        Some(Box::new(self.clone()))
    }

    fn fingerprint(&self, state: &mut dyn Hasher) {
        state.write_u64(self.machine.digest());
    }
}

impl SessionOracle {
    /// Records the time of the entries that a leader appended in this step.
    fn record_proposals(&mut self, at: Time, node: NodeId, server: &Server) {
        let log = server.log();
        let seen = &mut self.seen[node.index()];
        if !server.is_leader() || *seen == (server.term(), log.last_index()) {
            return;
        }
        let from = if seen.0 == server.term() { seen.1 } else { log.base().max(self.applied) };
        for index in from + 1..=log.last_index() {
            if log.entry(index).is_some_and(|entry| entry.term == server.term()) {
                self.proposed.insert((index, server.term()), at);
            }
        }
        *seen = (server.term(), log.last_index());
    }

    /// The shortest true duration of a span of the service's time.
    fn min_true_duration(&self, span: Duration) -> Duration {
        span.div_f64(self.max_clock_rate)
    }

    fn execute(&mut self, at: Time, proposed: Option<Time>, command: Command) -> CheckResult {
        let renewed = match &command {
            Command::Open { session, .. } => vec![*session],
            Command::KeepAlive { sessions, .. } => sessions.clone(),
            _ => Vec::new(),
        };
        let old_locks = match &command {
            Command::Tell(_) => self.machine.locks().map(|(path, lock)| (path.clone(), lock.clone())).collect(),
            _ => Vec::new(),
        };
        let may_change_locks =
            !matches!(command, Command::KeepAlive { .. } | Command::Open { .. } | Command::Write { .. });
        self.machine.execute(command);
        for id in renewed {
            if let (Some(session), Some(proposed)) = (self.machine.session(id), proposed) {
                let until = proposed + self.min_true_duration(session.lease);
                let promised = self.promised.entry(id).or_default();
                *promised = until.max(*promised);
            }
        }
        for event in self.machine.take_events() {
            if let Ok(Reply::Ended(session)) = Reply::decode(&event.body) {
                self.on_ended(at, proposed, session, &old_locks)?;
            }
        }
        if may_change_locks { self.check_locks(proposed) } else { Ok(()) }
    }

    fn on_ended(&mut self, at: Time, proposed: Option<Time>, session: u64, locks: &[(String, Lock)]) -> CheckResult {
        let promised = self.promised.remove(&session).unwrap_or_default();
        if at < promised {
            let early = promised.since(at);
            return Err(("lease-kept", format!("a session ended {early:?} before its client could expect it")));
        }
        for (path, lock) in locks.iter().filter(|(_, lock)| lock.holders.contains(&session)) {
            let until = proposed.unwrap_or_default() + self.min_true_duration(lock.delay);
            self.delayed.insert(path.clone(), (lock.generation, until));
        }
        Ok(())
    }

    fn check_locks(&mut self, proposed: Option<Time>) -> CheckResult {
        for (path, lock) in self.machine.locks() {
            let owners = lock.holders.iter().chain(lock.waiters.iter().map(|(session, _)| session));
            if owners.into_iter().any(|session| self.machine.session(*session).is_none()) {
                let message = format!("the lock of {path} is held or awaited by a session that is over");
                return Err(("owners-live", message));
            }
            let holder = lock.holders.first().copied().filter(|_| lock.mode == Mode::Exclusive);
            if holder.is_some() && lock.holders.len() > 1 {
                return Err(("one-holder", format!("the lock of {path} has {} exclusive holders", lock.holders.len())));
            }
            if lock.holders.is_empty() {
                continue;
            }
            let (token, last_holder) = *self.last_grant.entry(path.clone()).or_insert((lock.generation, holder));
            if lock.generation < token {
                let message = format!("the lock of {path} was given with sequencer {} after {token}", lock.generation);
                return Err(("sequencers-grow", message));
            }
            if lock.generation == token && last_holder != holder {
                return Err(("one-holder", format!("two sessions had the lock of {path} with sequencer {token}")));
            }
            let (lost_token, until) = self.delayed.get(path).copied().unwrap_or_default();
            if lock.generation > token && lost_token == token && proposed.is_some_and(|proposed| proposed < until) {
                return Err(("lock-delay", format!("the lock of {path} was given too soon after its holder was lost")));
            }
            self.last_grant.insert(path.clone(), (lock.generation, holder));
        }
        Ok(())
    }
}
