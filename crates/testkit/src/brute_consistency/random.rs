//! Generates random histories of lagging replicas, which satisfy some weak models and violate
//! others.

use base::{NodeId, Rng, Time};
use history::{Completion, ErrorKind, NIL, Operation, Request};

/// The parameters of [`random_sessions`].
#[derive(Clone, Copy, Debug)]
pub struct Sessions {
    /// Operations, at most.
    pub operations: u64,
    /// Processes at a time.
    pub processes: u64,
    /// Keys.
    pub keys: u64,
    /// Written values are unique; otherwise they are drawn from a few.
    pub unique: bool,
    /// Share of reads.
    pub reads: f64,
    /// Share of compare-and-sets among mutations.
    pub cas: f64,
    /// Share of unknown outcomes.
    pub pending: f64,
    /// How likely a write reaches another replica before the next operation.
    pub delivery: f64,
    /// Replicas receive the writes of each other in order.
    pub in_order: bool,
    /// Share of results that are falsified.
    pub lies: f64,
}

/// A random history with one replica per process. Writes reach the other replicas late and perhaps
/// out of order, so most histories satisfy some models and violate others. Operations of different
/// processes overlap a little.
pub fn random_sessions(rng: &mut Rng, mix: Sessions) -> Vec<Operation> {
    let count = rng.within(2..=mix.operations);
    let mut replicas = vec![vec![NIL; mix.keys as usize]; mix.processes as usize];
    // Writes in flight: receiver, sender, key, value.
    let mut in_flight: Vec<(usize, usize, usize, u64)> = Vec::new();
    let mut ids: Vec<u64> = (0..mix.processes).collect();
    let mut idle_from = vec![0; mix.processes as usize];
    let mut history: Vec<Operation> = Vec::new();
    for i in 0..count {
        deliver(rng, mix, &mut replicas, &mut in_flight);
        let process = rng.below(mix.processes) as usize;
        let key = rng.below(mix.keys) as usize;
        let value = if mix.unique { i + 1 } else { rng.below(3) + 1 };
        let (request, mut completion) = operate(rng, mix, key, value, &mut replicas[process][key]);
        let wrote = request.function.is_mutation() && replicas[process][key] == value;
        if wrote {
            in_flight.extend((0..replicas.len()).filter(|p| *p != process).map(|to| (to, process, key, value)));
        }
        if !request.function.is_mutation() && rng.chance(mix.lies) {
            let false_result = rng.below(count + 1);
            completion.result = if false_result == 0 { NIL } else { false_result };
        }
        if request.function.is_mutation() && rng.chance(mix.pending) {
            completion = Completion::info(ErrorKind::Timeout);
        }
        let sent = idle_from[process].max(i * 4);
        let done = sent + rng.within(1..=7);
        idle_from[process] = done + 1;
        let is_indeterminate = completion.outcome == history::Outcome::Info;
        let done = if is_indeterminate { Time::MAX } else { Time(done) };
        history.push(Operation {
            node: NodeId(process as u16),
            ..Operation::new(ids[process] as u32, request, (Time(sent), done), completion)
        });
        if is_indeterminate {
            ids[process] += mix.processes;
        }
    }
    history.sort_by_key(|op| op.sent);
    history
}

fn deliver(rng: &mut Rng, mix: Sessions, replicas: &mut [Vec<u64>], in_flight: &mut Vec<(usize, usize, usize, u64)>) {
    let mut at = 0;
    while at < in_flight.len() {
        let (to, from, key, value) = in_flight[at];
        let is_oldest_on_link = !in_flight[..at].iter().any(|(t, f, ..)| (*t, *f) == (to, from));
        if rng.chance(mix.delivery) && (is_oldest_on_link || !mix.in_order) {
            replicas[to][key] = value;
            in_flight.remove(at);
        } else {
            at += 1;
        }
    }
}

fn operate(rng: &mut Rng, mix: Sessions, key: usize, value: u64, register: &mut u64) -> (Request, Completion) {
    let old = *register;
    let key = key as u32;
    if rng.chance(mix.reads) {
        return (Request::read(key), Completion::ok(old));
    }
    if rng.chance(mix.cas) {
        let expected = if rng.chance(0.7) { old } else { rng.below(value) + 1 };
        let request = Request::cas(key, expected, value);
        if expected != old {
            return (request, Completion::fail(ErrorKind::Precondition));
        }
        *register = value;
        return (request, Completion::ok(NIL));
    }
    if rng.chance(0.05) {
        return (Request::write(key, value), Completion::fail(ErrorKind::Other));
    }
    *register = value;
    (Request::write(key, value), Completion::ok(NIL))
}
