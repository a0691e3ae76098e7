//! The definition of a file that is written under leased locks, and a generator of small histories.

use base::Rng;
use history::Outcome;
use history::object::{Call, NOTHING, ObjectAction, Objects};

use crate::brute_objects::Contents;

/// A rule for [`linearizable`](crate::brute_objects::linearizable): a file and its lock. `number`
/// is the last token granted.
pub fn guarded(contents: &mut Contents, call: &Call, _list: &[i64]) -> bool {
    let is_ok = call.outcome == Outcome::Ok;
    match call.action {
        ObjectAction::Acquire if is_ok => {
            let token_increases = call.result > contents.number;
            contents.number = call.result;
            token_increases
        }
        ObjectAction::Write => {
            // A greater token may come from an acquire of unknown outcome.
            let has_latest_token = call.result >= contents.number;
            contents.number = call.result;
            contents.values = vec![call.argument];
            has_latest_token
        }
        ObjectAction::Read => !is_ok || call.result == contents.values.first().copied().unwrap_or(NOTHING),
        _ => true,
    }
}

/// A random execution in which leases expire silently, with a share of its calls falsified.
pub fn random_guarded(rng: &mut Rng, falsified_share: f64) -> Objects {
    let mut last_token = 0;
    let mut content = NOTHING;
    // The id, the token and the last completion time of each process.
    let mut processes = [(0, 0, 0), (1, 0, 0), (2, 0, 0)];
    let mut calls: Vec<Call> = Vec::new();
    for i in 0..rng.within(2..=9) {
        let at = i * 3 + 10;
        let (process, token, busy_until) = &mut processes[rng.below(3) as usize];
        if *busy_until >= at {
            continue;
        }
        let begin = (at - rng.within(0..=8)).max(*busy_until + 1);
        let mut call = Call::new(*process, ObjectAction::Read, begin, at + rng.within(0..=8));
        *busy_until = call.completed;
        match rng.below(4) {
            0 => call.result = content,
            1 if *token > 0 => {
                call.action = ObjectAction::Write;
                call.result = *token;
                call.argument = i as i64 + 1;
                if *token < last_token {
                    call.outcome = Outcome::Fail;
                } else {
                    content = call.argument;
                }
            }
            2 if *token > 0 => (call.action, *token) = (ObjectAction::Release, 0),
            _ => {
                last_token += rng.within(1..=2) as i64;
                call.action = ObjectAction::Acquire;
                call.result = last_token;
                *token = last_token;
            }
        }
        if call.outcome == Outcome::Ok && rng.chance(0.15) {
            call.outcome = Outcome::Info;
            call.result = if call.action == ObjectAction::Write { call.result } else { NOTHING };
            *process += 3;
            *token = 0;
        }
        calls.push(call);
    }
    for call in &mut calls {
        match call.action {
            _ if !rng.chance(falsified_share) => {}
            ObjectAction::Read | ObjectAction::Acquire | ObjectAction::Write if call.outcome == Outcome::Ok => {
                call.result = rng.within(1..=last_token.max(9) as u64) as i64;
            }
            _ => (call.invoked, call.completed) = (call.invoked + 6, call.completed.saturating_add(6)),
        }
    }
    calls.sort_by_key(|call| call.invoked);
    let mut history = Objects::default();
    calls.iter().for_each(|call| history.push(*call, &[]));
    history
}
