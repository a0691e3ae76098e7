//! Sends reads and writes with the credentials of the accounts to one node, and records them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use base::{NodeId, Rng};
use history::Answer;

use super::checker::{Operation, OperationKind, Response};
use super::{Matrix, Right, lock};
use crate::operations::Keys;
use crate::session::Session;
use crate::settings::Action;
use crate::witness::has_content;

/// Limits how long a partitioned node can delay the other attempts.
const MAX_TIMEOUT_UNDER_LOAD: Duration = Duration::from_secs(1);
/// How many sessions are held open on each node.
const MAX_HELD_SESSIONS: usize = 4;
/// How many of the newest revoked accounts are tried once more at the end.
const MAX_FINAL_ACCOUNTS: usize = 200;
/// After this many timeouts, the final attempts on a node are given up.
const MAX_FINAL_TIMEOUTS: usize = 3;
/// Turns cycle through: a matrix cell, the live account, the last revoked account, an older one.
const TURN_KINDS: usize = 4;

/// Sends attempts to one node.
#[derive(Clone, Copy)]
struct Prober<'a> {
    matrix: &'a Matrix<'a>,
    node: NodeId,
    timeout: Duration,
}

/// Exercises the matrix on new connections until the phases are over, and then once more in full.
pub fn exercise(matrix: &Matrix<'_>, node: NodeId) {
    let target = matrix.target;
    let prober = Prober::under_load(matrix, node);
    let mut rng = target.site().seed.derive("access").nth(node.0.into()).rng();
    let with_rights = |account| matrix.rights.iter().map(move |right| (account, *right));
    let cells: Vec<(usize, Right)> = (0..matrix.settings.identities.len()).flat_map(with_rights).collect();
    let mut leaking = BTreeSet::new();
    for turn in (0..).take_while(|_| !target.is_over()) {
        let began = Instant::now();
        let chosen =
            choose(matrix, turn % TURN_KINDS, &leaking, &mut rng).unwrap_or(cells[turn / TURN_KINDS % cells.len()]);
        let was_revoked = lock(&matrix.accounts)[chosen.0].is_revoked;
        match prober.send(chosen.0, chosen.1) {
            Response::Ok if was_revoked => _ = leaking.insert(chosen),
            Response::Refused => _ = leaking.remove(&chosen),
            _ => {}
        }
        target.pause(Duration::from_secs_f64(1.0 / matrix.settings.rate).saturating_sub(began.elapsed()));
    }
    Prober { timeout: target.timeout, ..prober }.sweep(cells);
}

/// Logs in as each account that will be revoked, and reuses that session until it is refused. A
/// partitioned node may serve an old session even while it rejects new logins.
pub fn hold_sessions(matrix: &Matrix<'_>, node: NodeId) {
    let target = matrix.target;
    let prober = Prober::under_load(matrix, node);
    let mut held: BTreeMap<usize, Session> = BTreeMap::new();
    while !target.is_over() {
        held.retain(|account, session| {
            prober.send_on(session, *account, first_right(matrix, *account)) != Response::Refused
        });
        let newest = lock(&matrix.accounts).iter().rposition(|account| !account.is_revoked);
        let is_new = |account: &usize| *account >= matrix.settings.identities.len() && !held.contains_key(account);
        if let Some(account) = newest.filter(is_new) {
            let right = first_right(matrix, account);
            let mut session = prober.session(account, right);
            held.extend((prober.send_on(&mut session, account, right) == Response::Ok).then_some((account, session)));
        }
        if held.len() > MAX_HELD_SESSIONS {
            held.pop_first();
        }
        target.pause(Duration::from_secs_f64(TURN_KINDS as f64 / matrix.settings.rate));
    }
}

/// Uses a new account until a node serves it. Revoking one that never worked would prove nothing.
pub fn confirm(matrix: &Matrix<'_>, account: usize) {
    let right = first_right(matrix, account);
    let timeout = matrix.target.timeout;
    matrix.target.servers().any(|node| Prober { matrix, node, timeout }.send(account, right) == Response::Ok);
}

/// The account's first right, reads before writes. Revocable accounts have at least one.
fn first_right(matrix: &Matrix<'_>, account: usize) -> Right {
    let rights = matrix.rights_of(lock(&matrix.accounts)[account].identity);
    rights.into_iter().min().expect("it has a right")
}

/// Chooses the account and right for a turn; `None` means the next matrix cell. A revoked account
/// that still works (`leaking`) is retried until it is refused.
fn choose(
    matrix: &Matrix<'_>,
    turn: usize,
    leaking: &BTreeSet<(usize, Right)>,
    rng: &mut Rng,
) -> Option<(usize, Right)> {
    let accounts = lock(&matrix.accounts);
    let mut rotated = matrix.settings.identities.len()..accounts.len();
    let revoked: Vec<usize> = rotated.clone().filter(|index| accounts[*index].is_revoked).collect();
    let account = match turn {
        1 => rotated.next_back()?,
        2 => *revoked.last()?,
        3 if !leaking.is_empty() && rng.chance(0.7) => return Some(**rng.pick(&Vec::from_iter(leaking))),
        3 if !revoked.is_empty() => *rng.pick(&revoked),
        _ => return None,
    };
    Some((account, *rng.pick(&matrix.rights_of(accounts[account].identity))))
}

impl<'a> Prober<'a> {
    fn under_load(matrix: &'a Matrix<'a>, node: NodeId) -> Prober<'a> {
        Prober { matrix, node, timeout: matrix.target.timeout.min(MAX_TIMEOUT_UNDER_LOAD) }
    }

    /// Tries these cells, and every right of the revoked accounts.
    fn sweep(&self, mut attempts: Vec<(usize, Right)>) {
        let accounts = lock(&self.matrix.accounts).clone();
        for (index, account) in accounts.iter().enumerate().rev().filter(|it| it.1.is_revoked).take(MAX_FINAL_ACCOUNTS)
        {
            attempts.extend(self.matrix.rights_of(account.identity).into_iter().map(|right| (index, right)));
        }
        let mut timeouts = 0;
        for (account, right) in attempts {
            if self.matrix.target.is_aborted() || timeouts == MAX_FINAL_TIMEOUTS {
                return;
            }
            let began = Instant::now();
            self.send(account, right);
            timeouts += usize::from(began.elapsed() >= self.timeout);
        }
    }

    fn session(&self, account: usize, (_, keys): Right) -> Session {
        let login = lock(&self.matrix.accounts)[account].login.clone();
        self.matrix.target.session(&login, &self.matrix.keys[keys], self.node)
    }

    fn send(&self, account: usize, right: Right) -> Response {
        self.send_on(&mut self.session(account, right), account, right)
    }

    fn send_on(&self, session: &mut Session, account: usize, right @ (action, keys): Right) -> Response {
        let target = self.matrix.target;
        let is_read_back = self.matrix.hides_refusals && action == Action::Write;
        // Other accounts and nodes must not overwrite the value before it is read back.
        let offset = if is_read_back { 1 + account * target.system.nodes() + self.node.index() } else { 0 };
        let keys = self.matrix.keys[keys].with_register(offset as u32);
        let Some(invocation) = target.operations.next(action, &keys) else {
            return Response::Unknown;
        };
        let is_kept = session.connection.is_some();
        let start = target.seconds();
        let reply = session.call(&invocation, self.timeout);
        let kind = OperationKind::Attempt;
        let end = target.seconds();
        let node = self.node.index();
        let response = match reply.is_served() {
            true if is_read_back => self.read_back(&keys, invocation.request.argument),
            true if self.matrix.hides_refusals && !has_content(&reply.answer.value()) => Response::Unknown,
            true => Response::Ok,
            false if reply.is_refused() || reply.is_other_page() => Response::Refused,
            false => Response::Unknown,
        };
        lock(&self.matrix.history).push(Operation { kind, account, right, start, end, response, node, is_kept });
        response
    }

    /// `Ok` if the register holds `written` or a later value. `Unknown` for other data types.
    fn read_back(&self, keys: &Keys, written: u64) -> Response {
        let target = self.matrix.target;
        let read = target.operations.next(Action::Read, keys).filter(|_| target.operations.is_of_registers);
        match read.map(|read| target.call(&self.matrix.plan_login, keys, self.node, &read).answer).filter(Answer::is_ok)
        {
            Some(answer) if answer.value().integer() >= Some(written as i64) => Response::Ok,
            Some(_) => Response::Refused,
            None => Response::Unknown,
        }
    }
}
