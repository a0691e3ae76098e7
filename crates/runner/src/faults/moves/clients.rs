//! The clients during a move. This counts the answers for which a step waits, and skips the operations that
//! would only block a client, hide a lost write, or cost time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Mutex;

use base::thread::lock;
use base::{NodeId, Time};
use fault::{ClientAccess, MoveWait, OperationClass};
use history::{Completion, ErrorKind, Function, NIL, Request};
use load::{DueOperation, OperationFilter};

/// Operations are at least 1 / this of the time without progress apart. So their number grows with the
/// logarithm of an outage, and its end is seen late by about that share.
const BACKOFF_DIVISOR: u32 = 6;
/// The same for the operations that a wait has no use for, of its time so far.
const UNCOUNTED_DIVISOR: u32 = 2;
/// While only some operations work, as with a leader for each shard, so many more must work in a row.
const PARTIAL_SERVICE_COUNT: usize = 12;
/// So many errors in a row are no accident.
const STEADY_REFUSALS: usize = 5;
/// How many attempts are kept beyond those that a wait needs.
const SPARE_ATTEMPTS: usize = 256;

#[derive(Debug, Default)]
pub(super) struct ClientFilter(Mutex<FilterState>);

#[derive(Debug, Default)]
struct FilterState {
    access: ClientAccess,
    away: BTreeSet<NodeId>,
    /// The latest one; `None` outside the moves.
    wait: Option<MoveWait>,
    /// The operations that this wait counts, in the order in which they were sent.
    attempts: VecDeque<Attempt>,
    wait_start: Time,
    last_progress: Time,
    /// Since when each counted operation has been answered with an error, and how many have.
    refusals: Option<(Time, usize)>,
    /// When the last read, the last write and the last counted operation were sent.
    last_sent: [Time; 3],
    /// Whether the load has had any.
    has_reads: bool,
    has_writes: bool,
    has_news: bool,
}

#[derive(Debug)]
struct Attempt {
    process: u32,
    node: Option<NodeId>,
    is_poll: bool,
    /// `None` while it is pending.
    has_succeeded: Option<bool>,
}

impl ClientFilter {
    pub(super) fn set_access(&self, access: ClientAccess) {
        lock(&self.0).access = access;
    }

    pub(super) fn set_away(&self, nodes: &BTreeSet<NodeId>) {
        lock(&self.0).away.clone_from(nodes);
    }

    pub(super) fn admit_all(&self) {
        *lock(&self.0) = FilterState::default();
    }

    pub(super) fn begin_wait(&self, wait: &MoveWait, now: Time) {
        let mut state = lock(&self.0);
        state.wait = Some(wait.clone());
        state.attempts.clear();
        state.refusals = None;
        state.wait_start = now;
        state.last_progress = now;
    }

    pub(super) fn has_writes(&self) -> bool {
        lock(&self.0).has_writes
    }

    pub(super) fn withholds_writes(&self) -> bool {
        let state = lock(&self.0);
        let write = DueOperation::new(Time::ZERO, 0, Request::write(0, 0), None);
        !state.counts(&write) && !state.allows(&write)
    }

    /// Since when the system has answered all writes of the wait with errors, if it has.
    pub(super) fn refused_since(&self) -> Option<Time> {
        let state = lock(&self.0);
        let (since, count) = state.refusals?;
        let awaits_writes = matches!(state.wait, Some(MoveWait::Answers(OperationClass::Writes, ..)));
        (awaits_writes && count >= STEADY_REFUSALS).then_some(since)
    }

    pub(super) fn take_news(&self) -> bool {
        std::mem::take(&mut lock(&self.0).has_news)
    }

    /// Whether the wait has its answers. While a node is away, only the streak of each other one's writes counts.
    pub(super) fn has_answers(&self) -> bool {
        let state = lock(&self.0);
        let in_all = state.attempts.iter().filter(|attempt| attempt.has_succeeded == Some(true)).count();
        if state.away.is_empty() || !matches!(state.wait, Some(MoveWait::Answers(OperationClass::Writes, ..))) {
            return in_all >= state.wanted_count();
        }
        let mut by_node = BTreeMap::<_, Vec<_>>::new();
        for attempt in &state.attempts {
            by_node.entry(attempt.node).or_default().push(attempt.has_succeeded);
        }
        let in_a_row: usize = by_node.values().map(|results| streak(results)).sum();
        in_a_row >= state.wanted_count() + if in_a_row < in_all { PARTIAL_SERVICE_COUNT } else { 0 }
    }
}

impl OperationFilter for ClientFilter {
    fn admits(&self, operation: &DueOperation) -> bool {
        let state = &mut *lock(&self.0);
        let is_write = operation.request.function.is_mutation();
        state.has_writes |= is_write;
        state.has_reads |= !is_write;
        let is_counted = state.counts(operation);
        let is_useful = is_counted || state.allows(operation);
        if !operation.is_required && (!is_useful || state.backs_off(operation, is_counted)) {
            return false;
        }
        state.last_sent[state.slot(operation)] = operation.at;
        if is_counted {
            let DueOperation { process, node, request, .. } = *operation;
            let is_poll = request.function == Function::Poll;
            state.attempts.push_back(Attempt { process, node, is_poll, has_succeeded: None });
        }
        if state.attempts.len() > state.wanted_count() + SPARE_ATTEMPTS {
            let oldest_failure = state.attempts.iter().position(|it| it.has_succeeded == Some(false));
            state.attempts.remove(oldest_failure.unwrap_or(0));
        }
        true
    }

    fn completed(&self, process: u32, node: NodeId, completion: &Completion, at: Time) {
        let state = &mut *lock(&self.0);
        // After a power cut, each idle connection fails once. That says nothing about the service.
        if completion.error == ErrorKind::Disconnected {
            state.attempts.retain(|it| it.process != process || it.has_succeeded.is_some());
            state.last_sent = Default::default();
            return;
        }
        let has_target = matches!(state.wait, Some(MoveWait::Answers(_, _, Some(_))));
        let is_from_wanted_node = has_target || !state.away.contains(&node);
        let needs_load = state.needs_load();
        let attempt = state.attempts.iter_mut().rfind(|it| it.process == process && it.has_succeeded.is_none());
        // A consumer fetches from all nodes, so its poll is credited to any of them.
        let is_from_any_node = attempt.as_ref().is_some_and(|it| it.is_poll && it.node.is_none());
        let has_succeeded = completion.is_answer() && (is_from_wanted_node || is_from_any_node);
        if has_succeeded && (attempt.is_some() || needs_load) {
            state.last_progress = at;
        }
        if let Some(attempt) = attempt {
            attempt.has_succeeded = Some(has_succeeded);
            state.has_news = true;
            // A timeout says nothing either way.
            if completion.error != ErrorKind::Timeout {
                let (since, count) = state.refusals.unwrap_or((at, 0));
                state.refusals = (!has_succeeded).then_some((since, count + 1));
            }
        }
    }
}

impl FilterState {
    fn wanted_count(&self) -> usize {
        if let Some(MoveWait::Answers(_, count, _)) = self.wait { count } else { 0 }
    }

    fn counts(&self, operation: &DueOperation) -> bool {
        let Some(MoveWait::Answers(class, _, target)) = &self.wait else { return false };
        let is_at_target = |node| match target.as_ref().and_then(|target| target.named_nodes()) {
            Some(nodes) => nodes.contains(&node),
            None => !self.away.contains(&node),
        };
        self.is_of_class(&operation.request, *class) && operation.node.is_none_or(is_at_target)
    }

    fn is_of_class(&self, request: &Request, class: OperationClass) -> bool {
        match class {
            // They show nothing about the data.
            _ if joins_logs(request) || matches!(request.function, Function::Commit | Function::Crash) => false,
            // Transactions, for example, read and write at once.
            OperationClass::Reads => !request.function.is_mutation() || !self.has_reads,
            OperationClass::Deletes => request.function == Function::Write && request.argument == NIL,
            _ => request.function.is_mutation(),
        }
    }

    /// For an operation that the wait does not count.
    fn allows(&self, operation: &DueOperation) -> bool {
        let is_connected = operation.node.is_none_or(|node| !self.away.contains(&node));
        match (&self.wait, self.access) {
            (Some(MoveWait::Replicas), _) | (_, ClientAccess::None) => false,
            (_, ClientAccess::All) => true,
            // Polls depend on it.
            _ if joins_logs(&operation.request) => is_connected,
            (Some(MoveWait::Answers(OperationClass::Reads | OperationClass::Deletes, ..)), _) => false,
            (_, ClientAccess::Reads) => is_connected && !operation.request.function.is_mutation(),
            _ => is_connected,
        }
    }

    fn backs_off(&self, operation: &DueOperation, is_counted: bool) -> bool {
        let gap = if is_counted || self.needs_load() {
            operation.at.since(self.last_progress) / BACKOFF_DIVISOR
        } else {
            operation.at.since(self.wait_start) / UNCOUNTED_DIVISOR
        };
        self.wait.is_some() && operation.at.since(self.last_sent[self.slot(operation)]) < gap
    }

    fn needs_load(&self) -> bool {
        matches!(self.wait, Some(MoveWait::Time | MoveWait::Event)) || self.access == ClientAccess::All
    }

    /// Its index in `last_sent`.
    fn slot(&self, operation: &DueOperation) -> usize {
        if self.counts(operation) { 2 } else { usize::from(operation.request.function.is_mutation()) }
    }
}

/// The most successes in a row since the last failure. An operation that is pending may hang, so it ends a row.
/// The latest row would not do, since some operations are always pending if they overlap.
fn streak(results: &[Option<bool>]) -> usize {
    let since_failure = results.rsplit(|it| *it == Some(false)).next().unwrap_or_default();
    since_failure.split(Option::is_none).map(<[_]>::len).max().unwrap_or(0)
}

fn joins_logs(request: &Request) -> bool {
    matches!(request.function, Function::Assign | Function::Subscribe)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITES: MoveWait = MoveWait::Answers(OperationClass::Writes, 3, None);

    /// A wait for three writes, while `n3` is away.
    fn filter() -> ClientFilter {
        let filter = ClientFilter::default();
        filter.set_access(ClientAccess::Connected);
        filter.set_away(&[NodeId(2)].into());
        filter.begin_wait(&WRITES, Time::ZERO);
        filter
    }

    fn write(at_ms: u64, process: u32, node: u16) -> DueOperation {
        DueOperation::new(Time(at_ms * 1_000_000), process, Request::write(0, 1), Some(NodeId(node)))
    }

    /// Writes to `n1`: `+` succeeds, `-` fails, `x` is disconnected, `?` hangs, and `3` is answered by `n3`.
    fn is_over(writes: &str) -> bool {
        let filter = filter();
        for (mark, process) in writes.chars().zip(0..) {
            assert!(filter.admits(&write(0, process, 0)));
            match mark {
                '+' => filter.completed(process, NodeId(0), &Completion::ok(1), Time::ZERO),
                '3' => filter.completed(process, NodeId(2), &Completion::ok(1), Time::ZERO),
                '-' => filter.completed(process, NodeId(0), &Completion::info(ErrorKind::Timeout), Time::ZERO),
                'x' => filter.completed(process, NodeId(0), &Completion::info(ErrorKind::Disconnected), Time::ZERO),
                _ => {}
            }
        }
        filter.has_answers()
    }

    #[test]
    fn writes_count_once_the_connected_nodes_serve_all_of_them() {
        assert_eq!(["+x++", "-?-+++", "+++?", "+-+++++++++++++++"].map(is_over), [true; 4]);
        assert_eq!(["++", "333", "+-+++", "+?+++"].map(is_over), [false; 4]);
    }

    #[test]
    fn slow_writes_among_the_latest_do_not_prolong_a_wait() {
        assert!(is_over("-+++++++++++++++?+?++?"));
        assert!(!is_over("+++++++++++++++?+-++?"));
    }

    #[test]
    fn refusals_are_steady_until_a_write_succeeds() {
        let filter = filter();
        let answer = |second: u32, completion: Completion| {
            let at_ms = 1000 * u64::from(second);
            assert!(filter.admits(&write(at_ms, second, 0)));
            filter.completed(second, NodeId(0), &completion, Time(at_ms * 1_000_000));
            filter.refused_since().map(|since| since.nanos() / 1_000_000_000)
        };
        let seen = [1, 2, 3, 4, 5].map(|second| answer(second, Completion::info(ErrorKind::Unavailable)));
        assert_eq!(seen, [None, None, None, None, Some(1)]);
        assert_eq!(answer(6, Completion::ok(1)), None);
    }

    #[test]
    fn only_all_clients_reach_a_node_that_is_away() {
        let filter = filter();
        assert!(!filter.admits(&write(0, 0, 2)));
        filter.set_access(ClientAccess::All);
        assert!(filter.admits(&write(0, 0, 2)));
    }

    #[test]
    fn no_write_comes_between_a_fault_and_its_reads() {
        let filter = filter();
        filter.set_access(ClientAccess::Reads);
        filter.begin_wait(&MoveWait::CatchUp, Time::ZERO);
        assert!(!filter.admits(&write(0, 0, 0)));
        assert!(filter.admits(&DueOperation::new(Time::ZERO, 0, Request::read(0), None)));
    }

    #[test]
    fn an_outage_of_two_minutes_gets_few_operations() {
        let filter = filter();
        let sent = (0..120_000).step_by(25).filter(|at_ms| filter.admits(&write(*at_ms, 0, 0))).count();
        assert!((30..50).contains(&sent), "{sent}");
    }
}
