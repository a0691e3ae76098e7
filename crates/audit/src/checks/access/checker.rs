//! Checks a history of grants, revocations and attempts. It is a pure function of that history.
//!
//! Each (account, right) is a flag: a grant sets it and a revocation clears it, at some instant
//! between the operation's start and end. A grant or revocation that failed or timed out may take
//! effect at any later time, or never. A served attempt is legal if these instants can be chosen so
//! that the flag is set during the attempt. That holds iff there is a grant G with
//!
//! ```text
//! G.start <= attempt.end, and no revocation R has G.end < R.start and R.end + grace < attempt.start
//! ```

use std::collections::BTreeMap;

use serde::Serialize;

use super::Right;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum OperationKind {
    Grant,
    Revoke,
    Attempt,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Response {
    Ok,
    /// The operation had no effect (Jepsen's `:fail`).
    Refused,
    /// The operation may have taken effect, or may later (Jepsen's `:info`).
    Unknown,
}

/// A grant, revocation or access attempt. Times are seconds on the run's clock.
#[derive(Clone, Debug, Serialize)]
pub struct Operation {
    pub kind: OperationKind,
    pub account: usize,
    pub right: Right,
    pub start: f64,
    pub end: f64,
    pub response: Response,
    /// The index of the node that got an attempt.
    pub node: usize,
    /// Whether the attempt reused an open connection.
    pub is_kept: bool,
}

impl Operation {
    pub fn is(&self, kind: OperationKind, response: Response) -> bool {
        (self.kind, self.response) == (kind, response)
    }

    /// The latest time at which the operation can take effect.
    fn latest_effect(&self) -> f64 {
        if self.response == Response::Ok { self.end } else { f64::INFINITY }
    }
}

/// An attempt that was served and should not have been.
#[derive(Debug)]
pub struct Violation<'h> {
    pub attempt: &'h Operation,
    /// The first revocation that forbids it; `None` if the right was never granted.
    pub revocation: Option<&'h Operation>,
}

/// All violations, in history order. A revocation may take effect `grace` seconds after its end.
pub fn violations(history: &[Operation], grace: f64) -> Vec<Violation<'_>> {
    let mut changes: BTreeMap<(usize, Right), Vec<&Operation>> = BTreeMap::new();
    for change in history.iter().filter(|it| it.kind != OperationKind::Attempt && it.response != Response::Refused) {
        changes.entry((change.account, change.right)).or_default().push(change);
    }
    let served = history.iter().filter(|it| it.is(OperationKind::Attempt, Response::Ok));
    served.filter_map(|it| check(it, changes.get(&(it.account, it.right)).map_or(&[], Vec::as_slice), grace)).collect()
}

fn check<'h>(attempt: &'h Operation, changes: &[&'h Operation], grace: f64) -> Option<Violation<'h>> {
    let of_kind = |kind| changes.iter().copied().filter(move |change| change.kind == kind);
    // Only the grant with the latest possible effect matters: a revocation must follow it.
    let grants = of_kind(OperationKind::Grant).filter(|grant| grant.start <= attempt.end);
    let Some(latest_grant) = grants.map(Operation::latest_effect).reduce(f64::max) else {
        return Some(Violation { attempt, revocation: None });
    };
    let revocations_between = of_kind(OperationKind::Revoke)
        .filter(|it| latest_grant < it.start && it.latest_effect() + grace < attempt.start);
    Some(Violation {
        attempt,
        revocation: Some(revocations_between.min_by(|one, other| one.end.total_cmp(&other.end))?),
    })
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};

    use super::OperationKind::{Attempt, Grant, Revoke};
    use super::*;
    use crate::settings::Action;

    fn random(kind: OperationKind, rng: &mut Rng) -> Operation {
        let start = rng.below(14) as f64;
        let responses = [Response::Ok, Response::Ok, Response::Ok, Response::Ok, Response::Refused, Response::Unknown];
        let end = start + rng.below(3) as f64;
        let response = *rng.pick(&responses);
        let account = usize::from(rng.chance(0.1));
        Operation { kind, account, right: (Action::Read, 0), start, end, response, node: 0, is_kept: false }
    }

    /// Tries every order that respects real time. Operations may also follow the attempt.
    fn has_legal_order(left: &[&Operation], attempt: &Operation, is_granted: bool, grace: f64) -> bool {
        let end = |it: &Operation| match (it.response, it.kind) {
            (Response::Ok, Revoke) => it.end + grace,
            (Response::Ok, _) => it.end,
            _ => f64::INFINITY,
        };
        let can_be_next = |it: &Operation| left.iter().chain([&attempt]).all(|other| it.start <= end(other));
        let after = |index: usize| {
            has_legal_order(&[&left[..index], &left[index + 1..]].concat(), attempt, left[index].kind == Grant, grace)
        };
        is_granted && can_be_next(attempt) || (0..left.len()).any(|index| can_be_next(left[index]) && after(index))
    }

    #[test]
    fn the_checker_agrees_with_brute_force() {
        let mut rng = Seed(44).rng();
        let mut counts = [0; 3];
        for _ in 0..20_000 {
            let grace = rng.below(2) as f64;
            let changes = rng.below(7);
            let mut history: Vec<_> = (0..changes).map(|_| random(*rng.pick(&[Grant, Revoke]), &mut rng)).collect();
            let attempt = random(Attempt, &mut rng);
            let own: Vec<_> =
                history.iter().filter(|it| it.account == attempt.account && it.response != Response::Refused).collect();
            let is_legal = attempt.response != Response::Ok || has_legal_order(&own, &attempt, false, grace);
            history.push(attempt);
            let found = violations(&history, grace);
            assert_eq!(found.is_empty(), is_legal, "grace {grace}: {history:#?}");
            counts[found.first().map_or(0, |it| 1 + usize::from(it.revocation.is_some()))] += 1;
        }
        assert!(counts.iter().all(|count| *count > 200), "legal, never granted, revoked: {counts:?}");
    }
}
