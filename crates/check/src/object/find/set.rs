//! Builds the order of a set: each element separately if the history has only `contains` reads;
//! if it has reads of the full set, the set must be grow-only.

use history::object::{Call, NEVER, ObjectAction};
use verifier::definition::elements;

use super::KeyHistory;
use crate::object::Values;

pub(super) fn order(part: KeyHistory<'_>) -> Option<Vec<u32>> {
    let has_full_reads = part.calls().any(|(_, call)| call.action == ObjectAction::Read && call.is_ok());
    if has_full_reads { order_grow_only(part) } else { order_per_element(part) }
}

/// `None`: an element is added or removed twice, or there is a read of the full set.
fn order_per_element(part: KeyHistory<'_>) -> Option<Vec<u32>> {
    let mut values = Values::new(part.indices.len());
    let mut element_ids: Vec<u32> = Vec::with_capacity(part.indices.len());
    // By element: whether it was added, and removed.
    let mut changed: Vec<[bool; 2]> = Vec::new();
    for (_, call) in part.calls() {
        let id = values.number(call.argument);
        changed.resize(changed.len().max(id + 1), [false; 2]);
        let is_unsupported = match call.action {
            ObjectAction::Add => std::mem::replace(&mut changed[id][0], true),
            ObjectAction::Remove => std::mem::replace(&mut changed[id][1], true),
            action => action == ObjectAction::Read,
        };
        if is_unsupported {
            return None;
        }
        element_ids.push(id as u32);
    }
    // Counting sort: groups the operations by element, keeping their order of invocation.
    let element_count = changed.len();
    let mut starts = vec![0u32; element_count + 1];
    element_ids.iter().for_each(|id| starts[*id as usize + 1] += 1);
    (0..element_count).for_each(|id| starts[id + 1] += starts[id]);
    let mut next_slot = starts.clone();
    let mut sorted = vec![0; element_ids.len()];
    for (index, id) in part.indices.iter().zip(&element_ids) {
        sorted[next_slot[*id as usize] as usize] = *index;
        next_slot[*id as usize] += 1;
    }
    let mut order = Vec::with_capacity(sorted.len());
    for range in starts.windows(2) {
        order_element(part, &sorted[range[0] as usize..range[1] as usize], &mut order);
    }
    Some(order)
}

/// Orders the operations (sorted by invocation) on an element that is added and removed at most
/// once.
fn order_element(part: KeyHistory<'_>, indices: &[u32], order: &mut Vec<u32>) {
    let calls = || indices.iter().map(|&i| (i, &part.history.calls[i as usize]));
    let find_call = |action: ObjectAction| calls().map(|(_, call)| call).find(|call| call.action == action);
    let add = find_call(ObjectAction::Add);
    let remove = find_call(ObjectAction::Remove);
    let present = |call: &Call| call.action == ObjectAction::Contains && call.is_ok() && call.result != 0;
    let absent = |call: &Call| call.action == ObjectAction::Contains && call.is_ok() && call.result == 0;
    let positive_reads = || calls().filter(|(_, call)| present(call)).map(|(_, call)| call);
    let last_seen_invoked = positive_reads().map(|call| call.invoked).max().unwrap_or(0);
    let first_seen_completed = positive_reads().map(|call| call.completed).min().unwrap_or(NEVER);
    // An addition of unknown outcome that nobody saw is left out.
    let add = add.filter(|add| add.is_ok() || first_seen_completed != NEVER);
    let (add_invoked, add_completed) = add.map_or((NEVER, NEVER), |add| (add.invoked, add.completed));
    let (remove_invoked, remove_completed) = remove.map_or((NEVER, NEVER), |remove| (remove.invoked, remove.completed));
    // The latest addition and the earliest removal that the positive reads allow.
    let added = add_completed.min(first_seen_completed).min(remove_completed);
    let removed = remove_invoked.max(last_seen_invoked).max(add_invoked);
    let absent_after_add = |call: &Call| absent(call) && call.invoked > added;
    let absences_follow_remove = calls().all(|(_, call)| !absent_after_add(call) || call.completed >= removed);
    let mut emit = |keep: &dyn Fn(&Call) -> bool| order.extend(calls().filter(|(_, call)| keep(call)).map(|(i, _)| i));
    let is_add = |call: &Call| call.action == ObjectAction::Add && add.is_some();
    if add.is_some() && add_invoked <= added && removed <= remove_completed && absences_follow_remove {
        emit(&|call| absent(call) && !absent_after_add(call));
        emit(&is_add);
        emit(&present);
        emit(&|call| call.action == ObjectAction::Remove);
        emit(&absent_after_add);
    } else {
        // Otherwise the removal goes before the addition, and has no effect.
        emit(&|call| absent(call) || call.action == ObjectAction::Remove);
        emit(&is_add);
        emit(&present);
    }
}

/// Orders a grow-only set: reads by size, each addition before the first read that sees it.
fn order_grow_only(part: KeyHistory<'_>) -> Option<Vec<u32>> {
    let history = part.history;
    let mut values = Values::new(part.indices.len());
    let mut adds: Vec<u32> = Vec::new();
    let mut reads: Vec<(usize, u64, u32)> = Vec::new();
    for (i, call) in part.calls() {
        match call.action {
            ObjectAction::Add if values.number(call.argument) == adds.len() => adds.push(i),
            ObjectAction::Read if call.is_ok() => reads.push((elements(history, call).len(), call.invoked, i)),
            ObjectAction::Read => {}
            _ => return None,
        }
    }
    reads.sort_unstable();
    let mut order = Vec::with_capacity(part.indices.len());
    let mut placed = vec![false; adds.len()];
    let mut set_size = 0;
    for (length, _, read) in reads {
        if length > set_size {
            let start = order.len();
            for element in elements(history, &history.calls[read as usize]) {
                let number = values.number(*element);
                if !std::mem::replace(placed.get_mut(number)?, true) {
                    order.push(adds[number]);
                }
            }
            order[start..].sort_unstable();
            set_size = length;
        }
        order.push(read);
    }
    let unread = adds.iter().zip(placed).filter(|(add, placed)| !placed && history.calls[**add as usize].is_ok());
    order.extend(unread.map(|(add, _)| *add));
    Some(order)
}
