//! The online checker of locks and semaphores, by exact search over their few states.

use history::Outcome;
use history::object::{NOTHING, ObjectAction};

use super::Span;
use super::frontier::{Frontier, SmallModel};
use super::object::{KeyChecker, OpenCall, Reply, StopReason};

/// Which lock.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// Anyone may release it.
    Mutex,
    /// Its holder may take it so often, and releases it as often.
    Owned { most: u32 },
    /// Its holder releases it, and each has a greater token.
    Fenced,
    /// A semaphore with this many permits.
    Semaphore { permits: u32 },
}

/// The holders, sorted and with repetitions, and the last fencing token.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct LockState {
    by: Vec<(u32, u32)>,
    token: i64,
}

/// The holder of a lock without an owner.
const ANYONE: u32 = 0;

impl SmallModel for Kind {
    type State = LockState;
    type Call = (u32, ObjectAction);

    fn step(&self, held: &LockState, &(process, action): &(u32, ObjectAction), _now: u64) -> Option<LockState> {
        let process = if matches!(self, Kind::Mutex) { ANYONE } else { process };
        let mut next = held.clone();
        let place = next.by.binary_search_by_key(&process, |(holder, _)| *holder);
        if action == ObjectAction::Release {
            let place = place.ok()?;
            next.by[place].1 -= 1;
            if next.by[place].1 == 0 {
                next.by.remove(place);
            }
            return Some(next);
        }
        let times: u32 = held.by.iter().map(|(_, times)| times).sum();
        let free = match *self {
            Kind::Mutex | Kind::Fenced => times == 0,
            Kind::Owned { most } => times == 0 || (place.is_ok() && times < most),
            Kind::Semaphore { permits } => times < permits,
        };
        match place {
            Ok(place) => next.by[place].1 += 1,
            Err(place) => next.by.insert(place, (process, 1)),
        }
        free.then_some(next)
    }

    fn covers(&self, one: &LockState, other: &LockState) -> bool {
        one.by == other.by && one.token <= other.token
    }
}

pub(super) struct Lock {
    frontier: Frontier<Kind>,
    kind: Kind,
}

pub(super) fn lock(kind: Kind) -> Lock {
    let nobody = LockState { by: Vec::new(), token: NOTHING };
    Lock { frontier: Frontier::new(kind, nobody), kind }
}

impl KeyChecker for Lock {
    fn begin(&mut self, open_call: &OpenCall, _now: u64) -> Result<i64, StopReason> {
        if !matches!(open_call.action, ObjectAction::Acquire | ObjectAction::Release) {
            return Err(StopReason::Undecided(format!("`{}` of a lock", open_call.action)));
        }
        if matches!(self.kind, Kind::Fenced) && self.frontier.calls().any(|(process, _)| *process == open_call.process)
        {
            // The token of its open acquire would have to be known in advance.
            return Err(StopReason::Undecided(format!("p{} does two things at once", open_call.process)));
        }
        self.frontier.begin((open_call.process, open_call.action)).map(|slot| slot as i64)
    }

    fn end(&mut self, open_call: &OpenCall, answer: &Reply<'_>, span: Span) -> Result<(), StopReason> {
        let slot = open_call.note as usize;
        let token = match (self.kind, open_call.action) {
            (Kind::Fenced, ObjectAction::Acquire) => answer.result,
            _ => NOTHING,
        };
        let answered = |held: &LockState| match token {
            NOTHING => Some(held.clone()),
            token => (token > held.token).then(|| LockState { token, ..held.clone() }),
        };
        let possible = match answer.outcome {
            Outcome::Ok => self.frontier.complete(slot, span.now, answered)?,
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

    fn undecided_reason(&self) -> Option<&'static str> {
        None
    }

    fn entries(&self) -> usize {
        self.frontier.entries()
    }
}
