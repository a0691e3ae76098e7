//! Sends reads and writes with the credentials of the accounts to one node, and records them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use base::{NodeId, Rng};

use super::accounts::Account;
use super::checker::{Operation, OperationKind, Response};
use super::{Matrix, Right, lock};
use crate::session::Session;

/// A node that is cut off may not answer for long, and other attempts would have to wait.
const MAX_TIMEOUT_UNDER_LOAD: Duration = Duration::from_secs(1);
/// How many of the newest accounts keep a connection open.
const KEPT_SESSIONS: usize = 3;
/// How many of the newest revoked accounts are tried once more at the end.
const MAX_FINAL_ACCOUNTS: usize = 200;

struct Attempts<'a> {
    matrix: &'a Matrix<'a>,
    node: NodeId,
    rng: Rng,
    timeout: Duration,
    sessions: BTreeMap<usize, Session>,
    /// The revoked accounts whose last attempt here was served.
    leaking: BTreeSet<(usize, Right)>,
}

/// Exercises the matrix until the phases are over, and then once more in full.
pub fn exercise(matrix: &Matrix<'_>, node: NodeId) {
    let target = matrix.target;
    let _names = target.system.use_node_names();
    let mut attempts = Attempts::new(matrix, node, target.timeout.min(MAX_TIMEOUT_UNDER_LOAD));
    let identities = 0..matrix.settings.identities.len();
    let cells: Vec<(usize, Right)> =
        identities.flat_map(|account| matrix.rights.iter().map(move |it| (account, *it))).collect();
    for turn in (0..).take_while(|_| !target.is_over()) {
        let began = Instant::now();
        let (account, right) = attempts.choose(turn % 4).unwrap_or(cells[turn / 4 % cells.len()]);
        attempts.send(account, right);
        target.pause(Duration::from_secs_f64(1.0 / matrix.settings.rate).saturating_sub(began.elapsed()));
    }
    (attempts.timeout, attempts.sessions) = (target.timeout, BTreeMap::new());
    let accounts = lock(&matrix.accounts).clone();
    let revoked = accounts.iter().enumerate().rev().filter(|(_, account)| account.is_revoked).take(MAX_FINAL_ACCOUNTS);
    let revoked =
        revoked.flat_map(|(index, account)| matrix.rights_of(account.identity).into_iter().map(move |it| (index, it)));
    let mut timeouts = 0;
    for (account, right) in cells.into_iter().chain(revoked) {
        let began = Instant::now();
        if !target.is_aborted() && timeouts < 3 {
            attempts.send_on(None, account, right);
        }
        timeouts += usize::from(began.elapsed() >= target.timeout);
    }
}

/// Uses a new account until a node serves it. Revoking one that never worked would prove nothing.
pub fn confirm(matrix: &Matrix<'_>, account: usize) {
    let right = matrix.rights_of(lock(&matrix.accounts)[account].identity)[0];
    let is_served = |node| Attempts::new(matrix, node, matrix.target.timeout).send_on(None, account, right).is_some();
    matrix.target.servers().any(is_served);
}

impl<'a> Attempts<'a> {
    fn new(matrix: &'a Matrix<'a>, node: NodeId, timeout: Duration) -> Attempts<'a> {
        let rng = matrix.target.site().seed.derive("access").nth(node.0.into()).rng();
        Attempts { matrix, node, rng, timeout, sessions: BTreeMap::new(), leaking: BTreeSet::new() }
    }

    /// Takes turns between the matrix (`None`), the live account, the account that was revoked last,
    /// and the older ones. Among those, one that still works is tried until it no longer does.
    fn choose(&mut self, turn: usize) -> Option<(usize, Right)> {
        let accounts = lock(&self.matrix.accounts);
        let rotated = self.matrix.settings.identities.len()..accounts.len();
        let revoked: Vec<usize> = rotated.clone().filter(|index| accounts[*index].is_revoked).collect();
        let account = match turn {
            1 => rotated.last()?,
            2 => *revoked.last()?,
            3 if !self.leaking.is_empty() && self.rng.chance(0.7) => {
                return Some(**self.rng.pick(&Vec::from_iter(&self.leaking)));
            }
            3 if !revoked.is_empty() => *self.rng.pick(&revoked),
            _ => return None,
        };
        Some((account, *self.rng.pick(&self.matrix.rights_of(accounts[account].identity))))
    }

    /// A revocation must also end the sessions that are open, so half of the attempts use those.
    fn send(&mut self, account: usize, right: Right) {
        let is_rotated = account >= self.matrix.settings.identities.len();
        let first_right = self.matrix.rights_of(self.account(account).identity).first().copied();
        if !is_rotated || Some(right) != first_right {
            self.send_on(None, account, right);
            return;
        }
        let kept = if self.rng.chance(0.5) { self.sessions.remove(&account) } else { None };
        let session = self.send_on(kept, account, right);
        self.sessions
            .extend(session.filter(|_| !self.sessions.contains_key(&account)).map(|session| (account, session)));
        while self.sessions.len() > KEPT_SESSIONS {
            self.sessions.pop_first();
        }
    }

    /// Returns the session if the attempt was served.
    fn send_on(&mut self, kept: Option<Session>, account: usize, right @ (action, keys): Right) -> Option<Session> {
        let (target, keys, before) = (self.matrix.target, &self.matrix.keys[keys], self.account(account));
        let invocation = target.operations.next(action, keys)?;
        let is_kept = kept.as_ref().is_some_and(|session| session.connection.is_some());
        let mut session = kept.unwrap_or_else(|| target.session(&before.login, keys, self.node));
        let start = target.seconds();
        let reply = session.call(&invocation, self.timeout);
        let (kind, end, node) = (OperationKind::Attempt, target.seconds(), self.node.index());
        let response = match reply.is_served() {
            true => Response::Ok,
            false if reply.is_refused() => Response::Refused,
            false => Response::Unknown,
        };
        match response {
            Response::Ok if before.is_revoked => _ = self.leaking.insert((account, right)),
            Response::Refused if is_kept || !self.sessions.contains_key(&account) => {
                self.leaking.remove(&(account, right));
            }
            _ => {}
        }
        lock(&self.matrix.history).push(Operation { kind, account, right, start, end, response, node, is_kept });
        reply.is_served().then_some(session)
    }

    fn account(&self, index: usize) -> Account {
        lock(&self.matrix.accounts)[index].clone()
    }
}
