//! Adds up the calls and transactions of one link.

use std::mem::take;

use calls::{Call, CallProtocol};

use super::host::MIN_NOTABLE_SECONDS;
use super::names::CallNames;
use crate::activity::{CallActivity, LinkActivity};

/// In one interval.
const MAX_NAMES: usize = 200;
pub(super) const OTHER_CALLS: &str = "other calls";
const MAX_HELD_STATEMENTS: usize = 16;

pub(super) struct LinkMeter {
    /// The indices of the hosts.
    pub from: usize,
    pub to: usize,
    pub activity: LinkActivity,
    names: CallNames,
    busy_connections: u32,
    changed: f64,
}

/// A transaction keeps the locks of its statements until it ends.
#[derive(Default)]
pub(super) struct WatchedTransaction {
    /// With the time of the first reply.
    statements: Vec<(String, f64)>,
    pub last_reply: f64,
}

impl WatchedTransaction {
    pub fn add_statement(&mut self, name: String, now: f64) {
        if self.statements.len() < MAX_HELD_STATEMENTS && self.statements.iter().all(|(known, _)| *known != name) {
            self.statements.push((name, now));
        }
    }
}

impl LinkMeter {
    pub fn new([from, to]: [usize; 2], activity: LinkActivity) -> LinkMeter {
        LinkMeter { from, to, activity, names: CallNames::default(), busy_connections: 0, changed: 0.0 }
    }

    pub fn name_of(&mut self, call: Call) -> String {
        if call.protocol != CallProtocol::Turns {
            self.activity.protocol = Some(call.protocol);
        }
        self.activity.tls = self.activity.tls.or(call.tls);
        if self.activity.calls.contains_key(&call.name) {
            return call.name;
        }
        let name = self.names.name_of(call, self.activity.port);
        let has_room = self.activity.calls.len() < MAX_NAMES || self.activity.calls.contains_key(&name);
        if has_room { name } else { OTHER_CALLS.into() }
    }

    pub fn call(&mut self, name: &str) -> &mut CallActivity {
        if !self.activity.calls.contains_key(name) {
            self.activity.calls.insert(name.into(), CallActivity::default());
        }
        self.activity.calls.get_mut(name).expect("it was just inserted")
    }

    pub fn change_busy_connections(&mut self, by: i32, now: f64) {
        if self.busy_connections > 0 {
            *self.activity.busy_connections.entry(self.busy_connections).or_default() += now - self.changed;
        }
        self.busy_connections = self.busy_connections.saturating_add_signed(by);
        self.changed = now;
    }

    /// Notes that a transaction was open during a call, on this link or another.
    pub fn hold_during(&mut self, transaction: &WatchedTransaction, call: &str, seconds: f64) {
        if seconds < MIN_NOTABLE_SECONDS {
            return;
        }
        *self.activity.held_during.entry(call.into()).or_default() += seconds;
        for (statement, _) in &transaction.statements {
            *self.call(statement).held_during.entry(call.into()).or_default() += seconds;
        }
    }

    pub fn end_transaction(&mut self, transaction: WatchedTransaction, now: f64) {
        for (statement, replied) in transaction.statements {
            self.call(&statement).held_seconds += now - replied;
        }
    }

    /// `None` if nothing has happened.
    pub fn end_interval(&mut self, now: f64) -> Option<LinkActivity> {
        self.change_busy_connections(0, now);
        let calls = take(&mut self.activity.calls);
        let busy_connections = take(&mut self.activity.busy_connections);
        let held_during = take(&mut self.activity.held_during);
        let was_used = !calls.is_empty() || !busy_connections.is_empty();
        was_used.then(|| LinkActivity { calls, busy_connections, held_during, ..self.activity.clone() })
    }
}
