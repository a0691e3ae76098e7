//! The parallel breadth-first and depth-first search. Workers expand states in batches, and insert
//! the successors into the store one shard at a time.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use super::model::{Counterexample, Limits, Model, Order, Report, StopReason};
use super::store::{InsertOutcome, ROOT, SHARDS, Store};

/// A state to expand, with its fingerprint and depth.
type Item<S> = (u64, u32, S);

/// How many successors are inserted into the store at a time.
const BATCH: usize = 8192;
/// How many states a worker takes at a time.
const CHUNK: usize = 512;

/// Visits every state of `model` within `limits`, and stops at a violation.
pub fn search<M: Model>(model: &M, limits: &Limits) -> Report {
    let search = Search::new(model, limits);
    let mut first = Worker::new(&search);
    for state in model.initial() {
        first.add_candidate(ROOT, 0, state);
    }
    first.flush();
    let start = std::mem::take(&mut first.new_states);
    first.finish();
    match limits.order {
        Order::Breadth => breadth_first(&search, start),
        Order::Depth => depth_first(&search, start),
    }
    search.report()
}

/// The state shared by the workers of one search.
struct Search<'a, M: Model> {
    model: &'a M,
    limits: &'a Limits,
    store: Store,
    unique: AtomicU64,
    generated: AtomicU64,
    depth: AtomicU32,
    /// Set if a state beyond the depth limit exists.
    hit_depth_limit: AtomicBool,
    /// Bytes of the frontier.
    frontier: AtomicU64,
    peak_bytes: AtomicU64,
    marks: AtomicU64,
    /// The first reason to stop.
    stop: OnceLock<StopReason>,
    /// `(depth, fingerprint)` of the shallowest violating state; the smaller fingerprint wins ties.
    broken: Mutex<Option<(u32, u64)>>,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, limits: &'a Limits) -> Self {
        Search {
            model,
            limits,
            store: Store::new(),
            unique: AtomicU64::new(0),
            generated: AtomicU64::new(0),
            depth: AtomicU32::new(0),
            hit_depth_limit: AtomicBool::new(false),
            frontier: AtomicU64::new(0),
            peak_bytes: AtomicU64::new(0),
            marks: AtomicU64::new(0),
            stop: OnceLock::new(),
            broken: Mutex::new(None),
        }
    }

    /// Whether to stop now. After a violation, a breadth-first search finishes its level.
    fn should_stop(&self) -> bool {
        self.stop.get().is_some_and(|reason| *reason != StopReason::Broken || self.limits.order == Order::Depth)
    }

    fn record_violation(&self, level: u32, fingerprint: u64) {
        let mut broken = self.broken.lock().unwrap_or_else(PoisonError::into_inner);
        if broken.is_none_or(|nearest| (level, fingerprint) < nearest) {
            *broken = Some((level, fingerprint));
        }
        _ = self.stop.set(StopReason::Broken);
    }

    fn check_limits(&self) {
        let bytes = self.store.bytes() + self.frontier.load(Ordering::Relaxed);
        self.peak_bytes.fetch_max(bytes, Ordering::Relaxed);
        if bytes > self.limits.bytes {
            _ = self.stop.set(StopReason::Bytes);
        }
        if self.unique.load(Ordering::Relaxed) > self.limits.states {
            _ = self.stop.set(StopReason::States);
        }
    }

    fn report(self) -> Report {
        self.check_limits();
        let broken = *self.broken.lock().unwrap_or_else(PoisonError::into_inner);
        let too_deep = self.hit_depth_limit.load(Ordering::Relaxed).then_some(StopReason::Depth);
        let stopped = if broken.is_some() { Some(StopReason::Broken) } else { self.stop.get().copied().or(too_deep) };
        let marks = self.marks.load(Ordering::Relaxed);
        let names = self.model.sometimes().iter().enumerate();
        let (reached, missed): (Vec<_>, Vec<_>) = names.partition(|(bit, _)| marks >> bit & 1 == 1);
        let names = |marks: Vec<(usize, &&'static str)>| marks.into_iter().map(|(_, name)| *name).collect();
        Report {
            unique: self.store.len(),
            generated: self.generated.load(Ordering::Relaxed),
            depth: self.depth.load(Ordering::Relaxed),
            stopped,
            bytes: self.peak_bytes.load(Ordering::Relaxed),
            reached: names(reached),
            missed: names(missed),
            counterexample: broken.and_then(|(_, fingerprint)| self.counterexample(fingerprint)),
        }
    }

    /// Executes the path to a violating state again, to render it.
    fn counterexample(&self, fingerprint: u64) -> Option<Counterexample> {
        let path = self.store.path(fingerprint.max(1));
        let fingerprint_of = |state: &M::State| self.model.fingerprint(state).max(1);
        let mut state = self.model.initial().into_iter().find(|state| fingerprint_of(state) == path[0])?;
        let mut lines = Vec::new();
        let mut scratch = M::Scratch::default();
        for next in &path[1..] {
            let mut successors = Vec::new();
            self.model.expand(&mut scratch, &state, &mut successors);
            let (step, after) = successors.into_iter().find(|(_, after)| fingerprint_of(after) == *next)?;
            lines.extend(self.model.tell(&state, step, &after));
            state = after;
        }
        Some(Counterexample { broken: self.model.check(&state)?, steps: path.len() - 1, lines })
    }
}

/// One thread's part of a search.
struct Worker<'s, 'a, M: Model> {
    search: &'s Search<'a, M>,
    scratch: M::Scratch,
    successors: Vec<(M::Step, M::State)>,
    /// Successors that are not in the store yet: fingerprint, parent, depth and state.
    candidates: Vec<(u64, u64, u32, Option<M::State>)>,
    order: Vec<u32>,
    /// States that were not in the store, and are yet to be expanded.
    new_states: Vec<Item<M::State>>,
    generated: u64,
    marks: u64,
    depth: u32,
}

impl<'s, 'a, M: Model> Worker<'s, 'a, M> {
    fn new(search: &'s Search<'a, M>) -> Self {
        Worker {
            search,
            scratch: M::Scratch::default(),
            successors: Vec::new(),
            candidates: Vec::new(),
            order: Vec::new(),
            new_states: Vec::new(),
            generated: 0,
            marks: 0,
            depth: 0,
        }
    }

    /// Computes the successors of a state, unless it is at the depth limit.
    fn expand(&mut self, (fingerprint, level, state): &Item<M::State>) {
        let search = self.search;
        let mut successors = std::mem::take(&mut self.successors);
        if search.limits.reduce && search.limits.order == Order::Breadth {
            search.model.expand_reduced(&mut self.scratch, state, &mut successors)
        } else {
            search.model.expand(&mut self.scratch, state, &mut successors)
        }
        if search.limits.depth.is_some_and(|limit| *level >= limit) {
            search.hit_depth_limit.fetch_or(!successors.is_empty(), Ordering::Relaxed);
            successors.clear();
        }
        for (_, next) in successors.drain(..) {
            self.add_candidate(*fingerprint, level + 1, next);
        }
        self.successors = successors;
    }

    fn add_candidate(&mut self, parent: u64, level: u32, state: M::State) {
        let fingerprint = self.search.model.fingerprint(&state);
        self.generated += 1;
        self.candidates.push((fingerprint, parent, level, Some(state)));
    }

    /// Inserts the candidates into the store, locking each shard once. Checks and keeps new ones.
    fn flush(&mut self) {
        let search = self.search;
        // A shorter path to a known state matters only with a depth limit.
        let keep_shorter = search.limits.depth.is_some() && search.limits.order == Order::Depth;
        self.sort();
        let mut rest = &self.order[..];
        while let Some(&first) = rest.first() {
            let shard = Store::shard_of(self.candidates[first as usize].0);
            let count = rest.iter().take_while(|&&at| Store::shard_of(self.candidates[at as usize].0) == shard).count();
            let (group, others) = rest.split_at(count);
            let mut locked = search.store.lock(shard);
            locked.prefetch(&mut group.iter().map(|&at| self.candidates[at as usize].0));
            for &at in group {
                let (fingerprint, parent, level, state) = &mut self.candidates[at as usize];
                if locked.insert(*fingerprint, *parent, *level, keep_shorter) == InsertOutcome::Seen {
                    *state = None;
                }
            }
            rest = others;
        }
        self.keep_new();
    }

    /// Counting sort of the candidates by shard.
    fn sort(&mut self) {
        let mut starts = [0u32; SHARDS + 1];
        self.candidates.iter().for_each(|candidate| starts[Store::shard_of(candidate.0) + 1] += 1);
        (0..SHARDS).for_each(|shard| starts[shard + 1] += starts[shard]);
        self.order.resize(self.candidates.len(), 0);
        for (index, candidate) in self.candidates.iter().enumerate() {
            let start = &mut starts[Store::shard_of(candidate.0)];
            self.order[*start as usize] = index as u32;
            *start += 1;
        }
    }

    fn keep_new(&mut self) {
        let search = self.search;
        let mut bytes = 0;
        let before = self.new_states.len();
        for (fingerprint, _, level, state) in self.candidates.drain(..) {
            let Some(state) = state else { continue };
            self.depth = self.depth.max(level);
            self.marks |= search.model.marks(&state);
            if search.model.check(&state).is_some() {
                search.record_violation(level, fingerprint);
            }
            bytes += search.model.bytes(&state) + size_of::<Item<M::State>>() - size_of::<M::State>();
            self.new_states.push((fingerprint, level, state));
        }
        search.unique.fetch_add((self.new_states.len() - before) as u64, Ordering::Relaxed);
        search.frontier.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Subtracts expanded states from the frontier's size.
    fn release_bytes(&self, items: &[Item<M::State>]) {
        let extra = size_of::<Item<M::State>>() - size_of::<M::State>();
        let bytes: usize = items.iter().map(|(_, _, state)| self.search.model.bytes(state) + extra).sum();
        self.search.frontier.fetch_sub(bytes as u64, Ordering::Relaxed);
    }

    fn finish(self) {
        let search = self.search;
        search.generated.fetch_add(self.generated, Ordering::Relaxed);
        search.marks.fetch_or(self.marks, Ordering::Relaxed);
        search.depth.fetch_max(self.depth, Ordering::Relaxed);
    }
}

/// Breadth-first search. Workers take the states of a level in chunks, and free each when done.
fn breadth_first<M: Model>(search: &Search<'_, M>, start: Vec<Item<M::State>>) {
    let mut workers: Vec<_> = (0..search.limits.threads.max(1)).map(|_| Worker::new(search)).collect();
    let mut level = vec![start];
    while level.iter().any(|chunk| !chunk.is_empty()) && search.stop.get().is_none() {
        let states: usize = level.iter().map(Vec::len).sum();
        let chunks = Mutex::new(level);
        let next = Mutex::new(Vec::new());
        match &mut workers[..] {
            // A small level is not worth starting threads.
            [first, ..] if states < CHUNK => expand_level(search, first, &chunks, &next),
            all => base::thread::scope(|scope| {
                for worker in all {
                    let chunks = &chunks;
                    let next = &next;
                    scope.spawn(move || expand_level(search, worker, chunks, next));
                }
            }),
        }
        search.check_limits();
        level = next.into_inner().unwrap_or_else(PoisonError::into_inner);
    }
    workers.into_iter().for_each(Worker::finish);
}

type Chunks<S> = Mutex<Vec<Vec<Item<S>>>>;

fn expand_level<M: Model>(
    search: &Search<'_, M>,
    worker: &mut Worker<'_, '_, M>,
    chunks: &Chunks<M::State>,
    next: &Chunks<M::State>,
) {
    let mut batches = 0;
    loop {
        let chunk = chunks.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let Some(chunk) = chunk.filter(|_| !search.should_stop()) else { break };
        for item in &chunk {
            worker.expand(item);
            if worker.candidates.len() >= BATCH {
                worker.flush();
                batches += 1;
                push_chunks(&mut worker.new_states, next, CHUNK);
                if batches % 16 == 0 {
                    search.check_limits();
                }
            }
        }
        worker.release_bytes(&chunk);
    }
    worker.flush();
    push_chunks(&mut worker.new_states, next, 1);
}

/// Moves new states to the next level, in chunks that balance locking against idle workers.
fn push_chunks<S>(new_states: &mut Vec<Item<S>>, next: &Chunks<S>, at_least: usize) {
    while new_states.len() >= at_least {
        // Copied, so that a chunk has no spare capacity.
        let chunk = new_states.drain(new_states.len().saturating_sub(CHUNK)..).collect();
        next.lock().unwrap_or_else(PoisonError::into_inner).push(chunk);
    }
}

/// Depth-first search. Busy workers put half of their stack in a pool when others are idle.
fn depth_first<M: Model>(search: &Search<'_, M>, start: Vec<Item<M::State>>) {
    let threads = search.limits.threads.max(1);
    let pool = Mutex::new(vec![start]);
    let idle = AtomicU32::new(0);
    base::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| depth_first_worker(search, &pool, &idle, threads as u32));
        }
    });
}

fn depth_first_worker<M: Model>(search: &Search<'_, M>, pool: &Chunks<M::State>, idle: &AtomicU32, threads: u32) {
    let mut worker = Worker::new(search);
    let mut expanded = 0u64;
    while let Some(stack) = wait_for_work(search, pool, idle, threads) {
        worker.new_states = stack;
        while let Some(item) = worker.new_states.pop().filter(|_| !search.should_stop()) {
            worker.release_bytes(std::slice::from_ref(&item));
            worker.expand(&item);
            worker.flush();
            expanded += 1;
            if expanded.is_multiple_of(4096) {
                search.check_limits();
            }
            if idle.load(Ordering::Relaxed) > 0 && worker.new_states.len() > 1 {
                let rest = worker.new_states.split_off(worker.new_states.len() / 2);
                let shared = std::mem::replace(&mut worker.new_states, rest);
                pool.lock().unwrap_or_else(PoisonError::into_inner).push(shared);
            }
        }
    }
    worker.finish();
}

/// The next stack to work on, or `None` when all workers are idle.
fn wait_for_work<M: Model>(
    search: &Search<'_, M>,
    pool: &Chunks<M::State>,
    idle: &AtomicU32,
    threads: u32,
) -> Option<Vec<Item<M::State>>> {
    idle.fetch_add(1, Ordering::SeqCst);
    loop {
        {
            let mut pool = pool.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(stack) = pool.pop() {
                idle.fetch_sub(1, Ordering::SeqCst);
                return Some(stack);
            }
            // A busy worker may still share work. The search is over only when all workers wait,
            // under the lock.
            if idle.load(Ordering::SeqCst) == threads || search.should_stop() {
                return None;
            }
        }
        std::thread::yield_now();
    }
}
