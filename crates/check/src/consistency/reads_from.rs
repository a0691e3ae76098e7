//! Searches for a reads-from relation when it is ambiguous: values written more than once, and
//! failed compare-and-sets. A model holds if it holds for some choice. The search backtracks as
//! soon as the choices made so far violate the model.

use history::NIL;
use history::verdicts::Limit;
use history::verdicts::sort::sort_by_key;

use super::clocks::{Reason, poll};
use super::counterexample::Refutation;
use super::sessions::{INITIAL, Sessions, shows};

/// The unambiguous part: each operation's source, and which operations took effect.
pub(super) fn certain(sessions: &Sessions) -> (Vec<u32>, Vec<bool>) {
    let choice = Choice::certain(sessions);
    (choice.from, choice.kept)
}

/// Checks sessions whose reads-from relation is fixed; unresolved reads constrain nothing.
pub(super) type Refute = fn(&Sessions, &Limit) -> Result<Option<Refutation>, Reason>;

/// The result of checking sessions.
pub(super) enum SessionVerdict {
    /// The model holds. Contains the order, as history indices, if the checker found one.
    Holds(Option<Vec<u32>>),
    /// The model is violated. Contains the argument, if no choice was needed.
    Broken(Option<Refutation>),
    /// The budget ran out.
    Undecided(Reason),
}

/// Searches for a choice that satisfies the model, checking at most `work` operations in total.
pub(super) fn resolve(sessions: &Sessions, refute: Refute, limit: &Limit, work: usize) -> SessionVerdict {
    let verdict_of = |sessions: &Sessions| match poll(limit).and_then(|()| refute(sessions, limit)) {
        Ok(None) => SessionVerdict::Holds(None),
        Ok(refuted) => SessionVerdict::Broken(refuted),
        Err(reason) => SessionVerdict::Undecided(reason),
    };
    let mut search = ReadsFromSearch { sessions, refute, limit, work };
    let start = Choice::certain(sessions);
    if !sessions.ambiguous.is_empty() {
        return match search.extend(&start) {
            Ok(true) => SessionVerdict::Holds(None),
            Ok(false) => SessionVerdict::Broken(None),
            Err(reason) => SessionVerdict::Undecided(reason),
        };
    }
    if start.kept.iter().all(|kept| *kept) {
        return verdict_of(sessions);
    }
    match verdict_of(&sessions.resolved(&start.from, &start.kept)) {
        // The argument's indices refer to the reduced sessions, so it is dropped.
        SessionVerdict::Broken(_) => SessionVerdict::Broken(None),
        other => other,
    }
}

#[derive(Clone)]
struct Choice {
    from: Vec<u32>,
    /// Which operations happened.
    kept: Vec<bool>,
    /// The effective operations without a chosen source; the next one is last.
    unresolved: Vec<u32>,
}

struct ReadsFromSearch<'a> {
    sessions: &'a Sessions,
    refute: Refute,
    limit: &'a Limit,
    work: usize,
}

impl Choice {
    /// The choices that are forced.
    fn certain(sessions: &Sessions) -> Choice {
        let mut kept = vec![true; sessions.len()];
        sessions.optional.iter().for_each(|op| kept[*op as usize] = false);
        let unresolved: Vec<u32> =
            sessions.ambiguous.iter().map(|(op, _)| *op).filter(|op| kept[*op as usize]).rev().collect();
        let mut choice = Choice { from: sessions.from.clone(), kept, unresolved };
        if !sessions.optional.is_empty() {
            let certain_ops: Vec<u32> = (0..sessions.len() as u32).filter(|op| choice.kept[*op as usize]).collect();
            certain_ops.into_iter().for_each(|op| choice.mark_effective(sessions, sessions.from[op as usize]));
        }
        choice
    }

    /// Marks an observed operation as effective, and transitively what it read from.
    fn mark_effective(&mut self, sessions: &Sessions, mut op: u32) {
        while op < INITIAL && !std::mem::replace(&mut self.kept[op as usize], true) {
            if sessions.observation(op).is_some() {
                return self.unresolved.push(op);
            }
            op = self.from[op as usize];
        }
    }
}

impl ReadsFromSearch<'_> {
    /// Whether a choice can be completed.
    fn extend(&mut self, choice: &Choice) -> Result<bool, Reason> {
        poll(self.limit)?;
        let Some(left) = self.work.checked_sub(self.sessions.len() + 1) else {
            return Err(format!("too many ways in which {} values can have been seen", self.sessions.ambiguous.len()));
        };
        self.work = left;
        let resolved = self.sessions.resolved(&choice.from, &choice.kept);
        if (self.refute)(&resolved, self.limit)?.is_some() {
            return Ok(false);
        }
        let Some(&op) = choice.unresolved.last() else { return Ok(true) };
        let Some(observation) = self.sessions.observation(op) else { return Ok(false) };
        let mut writers_of = self.sessions.writers_of(op, observation);
        // Earlier writes are the likelier choice.
        sort_by_key(&mut writers_of, |writer| *writer > op);
        writers_of.extend(shows(observation, NIL).then_some(INITIAL));
        for writer in writers_of {
            let mut next = choice.clone();
            next.unresolved.pop();
            next.from[op as usize] = writer;
            next.mark_effective(self.sessions, writer);
            if self.extend(&next)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
