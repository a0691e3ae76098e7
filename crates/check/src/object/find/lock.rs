//! Builds the order of an owned lock or a semaphore: late acquires and early releases.

use history::object::{NEVER, NOTHING, ObjectAction};
use history::verdicts::sort::sort_nearly_sorted;

use super::KeyHistory;
use crate::object::Values;

/// Leaves out acquires with unknown outcome, and lets releases take effect at once. `None`: a
/// process has two operations at a time.
pub(super) fn order(part: KeyHistory<'_>) -> Option<Vec<u32>> {
    let mut processes = Values::new(part.indices.len());
    // By process: its hold count, and the completion of its last operation.
    let mut held: Vec<(u32, u64)> = Vec::new();
    let mut instants: Vec<(u64, bool, u32)> = Vec::with_capacity(part.indices.len());
    for (i, call) in part.calls() {
        let process = processes.number(call.process.into());
        held.resize(held.len().max(process + 1), (0, 0));
        let (held, busy_until) = &mut held[process];
        if *busy_until > 0 && call.invoked <= *busy_until {
            return None;
        }
        *busy_until = call.completed;
        let acquires = call.action == ObjectAction::Acquire;
        if acquires && call.is_ok() {
            *held += 1;
            instants.push((call.completed, true, i));
        } else if !acquires && (call.is_ok() || *held > 0) {
            *held = held.saturating_sub(1);
            instants.push((call.invoked, false, i));
        }
    }
    sort_nearly_sorted(&mut instants, |instant| *instant);
    Some(instants.into_iter().map(|(.., i)| i).collect())
}

/// Orders the holders by their fencing tokens. `None`: one has no token.
pub(super) fn order_by_token(part: KeyHistory<'_>) -> Option<Vec<u32>> {
    let mut processes = Values::new(part.indices.len());
    let mut holding: Vec<Option<usize>> = Vec::new();
    // The token, the acquire and the release of each hold.
    let mut holds: Vec<(i64, u32, Option<u32>)> = Vec::new();
    for (i, call) in part.calls() {
        let process = processes.number(call.process.into());
        holding.resize(holding.len().max(process + 1), None);
        match call.action {
            ObjectAction::Acquire if !call.is_ok() => {}
            ObjectAction::Acquire if call.result == NOTHING || call.completed == NEVER => return None,
            ObjectAction::Acquire => {
                holding[process] = Some(holds.len());
                holds.push((call.result, i, None));
            }
            _ => match holding[process].take() {
                Some(hold) => holds[hold].2 = Some(i),
                None if call.is_ok() => return None,
                None => {}
            },
        }
    }
    sort_nearly_sorted(&mut holds, |(token, ..)| *token);
    Some(holds.into_iter().flat_map(|(_, acquire, release)| std::iter::once(acquire).chain(release)).collect())
}
