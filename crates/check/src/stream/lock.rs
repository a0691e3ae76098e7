//! The online checker of locks and semaphores, by exact search over their few states.

use history::Outcome;
use history::object::{NOTHING, ObjectAction};

use super::Span;
use super::frontier::{Frontier, SmallModel};
use super::object::{KeyChecker, OpenCall, Reply, StopReason};

#[derive(Clone, Copy, Debug)]
pub(super) enum LockKind {
    /// Any process may release it.
    Mutex,
    /// Its holder may acquire it up to `max_holds` times, and must release it as often.
    Owned { max_holds: u32 },
    /// Each holder gets a greater fencing token.
    Fenced,
    /// A semaphore with this many permits.
    Semaphore { permits: u32 },
}

/// The holders, sorted and with repetitions, and the last fencing token.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct LockState {
    holders: Vec<(u32, u32)>,
    token: i64,
}

/// The holder of a lock without an owner.
const ANYONE: u32 = 0;

impl SmallModel for LockKind {
    type State = LockState;
    type Call = (u32, ObjectAction);

    fn step(&self, state: &LockState, &(process, action): &(u32, ObjectAction), _now: u64) -> Option<LockState> {
        let process = if matches!(self, LockKind::Mutex) { ANYONE } else { process };
        let mut next = state.clone();
        let index = next.holders.binary_search_by_key(&process, |(holder, _)| *holder);
        if action == ObjectAction::Release {
            let index = index.ok()?;
            next.holders[index].1 -= 1;
            if next.holders[index].1 == 0 {
                next.holders.remove(index);
            }
            return Some(next);
        }
        let holds: u32 = state.holders.iter().map(|(_, holds)| holds).sum();
        let can_acquire = match *self {
            LockKind::Mutex | LockKind::Fenced => holds == 0,
            LockKind::Owned { max_holds } => holds == 0 || (index.is_ok() && holds < max_holds),
            LockKind::Semaphore { permits } => holds < permits,
        };
        match index {
            Ok(index) => next.holders[index].1 += 1,
            Err(index) => next.holders.insert(index, (process, 1)),
        }
        can_acquire.then_some(next)
    }

    fn covers(&self, one: &LockState, other: &LockState) -> bool {
        one.holders == other.holders && one.token <= other.token
    }
}

pub(super) struct Lock {
    frontier: Frontier<LockKind>,
    kind: LockKind,
}

pub(super) fn lock(kind: LockKind) -> Lock {
    let unlocked = LockState { holders: Vec::new(), token: NOTHING };
    Lock { frontier: Frontier::new(kind, unlocked), kind }
}

impl KeyChecker for Lock {
    fn begin(&mut self, open_call: &OpenCall, _now: u64) -> Result<i64, StopReason> {
        if !matches!(open_call.action, ObjectAction::Acquire | ObjectAction::Release) {
            return Err(StopReason::Undecided(format!("`{}` of a lock", open_call.action)));
        }
        if matches!(self.kind, LockKind::Fenced)
            && self.frontier.calls().any(|(process, _)| *process == open_call.process)
        {
            // The token of its open acquire would have to be known in advance.
            return Err(StopReason::Undecided(format!("p{} does two things at once", open_call.process)));
        }
        self.frontier.begin((open_call.process, open_call.action)).map(|slot| slot as i64)
    }

    fn end(&mut self, open_call: &OpenCall, answer: &Reply<'_>, span: Span) -> Result<(), StopReason> {
        let slot = open_call.note as usize;
        let token = match (self.kind, open_call.action) {
            (LockKind::Fenced, ObjectAction::Acquire) => answer.result,
            _ => NOTHING,
        };
        let apply_token = |state: &LockState| match token {
            NOTHING => Some(state.clone()),
            token => (token > state.token).then(|| LockState { token, ..state.clone() }),
        };
        let possible = match answer.outcome {
            Outcome::Ok => self.frontier.complete(slot, span.now, apply_token)?,
            Outcome::Fail => self.frontier.fail(slot),
            Outcome::Info => {
                self.frontier.give_up(slot);
                true
            }
        };
        if possible {
            return Ok(());
        }
        let what = if answer.is_ok() { "ended" } else { "failed" };
        let token = if token == NOTHING { String::new() } else { format!(" with token {token}") };
        let because =
            format!("p{} {what} `{}`{token}, and no order explains that", open_call.process, open_call.action);
        Err(StopReason::Broken("no order explains what was seen", because))
    }

    fn entries(&self) -> usize {
        self.frontier.entries()
    }
}
