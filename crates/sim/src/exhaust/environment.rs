//! The environment of one participant during model checking: its clock, timers, disk, and the
//! outputs that wait for a sync.
//!
//! The clock advances only when a timer fires, to that timer's deadline. Nothing else takes time.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};

use base::{Fingerprint, Rng, Seed, Time};
use history::Completion;
use proto::{Actor, Address, Barrier, Context, DiskWrite, Input, Message, Now, Out, Output, RecoveredState, TimerId};

/// The environment of one participant.
#[derive(Clone)]
pub(super) struct Environment<M> {
    /// The participant's index, which seeds its random choices.
    pub who: u8,
    /// The number of boots so far.
    pub incarnation: u32,
    /// The time since the last boot.
    pub now: Time,
    /// The deadline of each set timer.
    pub timers: BTreeMap<TimerId, Time>,
    out: Out<M>,
    durable: Barrier,
    /// Outputs that wait for a sync, sorted by barrier.
    waiting: VecDeque<Output<M>>,
    disk: RecoveredState,
    pub unsynced: VecDeque<DiskWrite>,
    /// Whether it halted permanently.
    pub halted: bool,
}

/// The externally visible effects of a step.
pub(super) struct StepEffects<M> {
    pub sent: Vec<(Address, M)>,
    pub completed: Vec<(u32, Completion)>,
    /// Lines for the transcript.
    pub labels: Vec<String>,
}

impl<M> Default for StepEffects<M> {
    fn default() -> Self {
        StepEffects { sent: Vec::new(), completed: Vec::new(), labels: Vec::new() }
    }
}

impl<M: Message> Environment<M> {
    pub(super) fn new(who: u8) -> Self {
        Environment {
            who,
            incarnation: 0,
            now: Time::ZERO,
            timers: BTreeMap::new(),
            out: Out::new(),
            durable: Barrier::NONE,
            waiting: VecDeque::new(),
            disk: RecoveredState::default(),
            unsynced: VecDeque::new(),
            halted: false,
        }
    }

    /// Boots the participant from the contents of its disk.
    pub(super) fn boot<A>(
        &mut self,
        effects: &mut StepEffects<M>,
        boot: impl FnOnce(RecoveredState, &mut Context<'_, M>) -> A,
    ) -> A {
        self.incarnation += 1;
        let mut rng = self.rng();
        let disk = self.disk.clone();
        let actor = boot(disk, &mut Context { now: self.clocks(), rng: &mut rng, out: &mut self.out });
        self.flush(effects);
        actor
    }

    /// Passes an input to the participant. A server gets batches of one input.
    pub(super) fn step<A: Actor<Message = M>>(
        &mut self,
        actor: &mut A,
        input: Input<M>,
        ends_batch: bool,
        effects: &mut StepEffects<M>,
    ) {
        let mut rng = self.rng();
        let now = self.clocks();
        let mut ctx = Context { now, rng: &mut rng, out: &mut self.out };
        actor.step(&mut ctx, input);
        if ends_batch {
            actor.step(&mut ctx, Input::BatchEnd);
        }
        self.flush(effects);
    }

    /// Advances the clock to a timer's deadline and fires it.
    pub(super) fn fire(&mut self, timer: TimerId) -> Input<M> {
        let due = self.timers.remove(&timer).unwrap_or(self.now);
        self.now = self.now.max(due);
        Input::Timer(timer)
    }

    /// Makes all writes durable. Returns `None` if they already were.
    pub(super) fn sync(&mut self, effects: &mut StepEffects<M>) -> Option<Input<M>> {
        if self.unsynced.is_empty() {
            return None;
        }
        self.persist(self.unsynced.len());
        self.durable = self.out.barrier();
        while self.waiting.front().is_some_and(|output| barrier_of(output) <= self.durable) {
            let output = self.waiting.pop_front();
            output.into_iter().for_each(|output| emit(output, effects));
        }
        Some(Input::Durable(self.durable))
    }

    /// Simulates a power loss that the first `kept` unsynced writes survive.
    pub(super) fn crash(&mut self, kept: usize) {
        self.persist(kept);
        let disk = std::mem::take(&mut self.disk);
        *self = Environment { incarnation: self.incarnation, disk, halted: self.halted, ..Environment::new(self.who) };
    }

    /// Each boot has its own random stream, and each step restarts it. That loses nothing: actors
    /// draw timeouts, and a timer may fire at any time anyway.
    fn rng(&self) -> Rng {
        Seed(u64::from(self.who)).nth(u64::from(self.incarnation)).rng()
    }

    fn clocks(&self) -> Now {
        Now { monotonic: self.now, wall: self.now }
    }

    fn flush(&mut self, effects: &mut StepEffects<M>) {
        for output in self.out.drain() {
            match output {
                _ if barrier_of(&output) > self.durable => {
                    let index = self.waiting.partition_point(|other| barrier_of(other) <= barrier_of(&output));
                    self.waiting.insert(index, output);
                }
                Output::Write { write, .. } => self.unsynced.push_back(write),
                Output::Append { records, .. } => {
                    self.unsynced.extend(records.iter().cloned().map(DiskWrite::Append));
                }
                Output::SetTimer { timer, after } => _ = self.timers.insert(timer, self.now + after),
                Output::CancelTimer(timer) => _ = self.timers.remove(&timer),
                Output::Halt(reason) => {
                    self.halted = true;
                    effects.labels.push(format!("stops: {reason}"));
                }
                other => emit(other, effects),
            }
        }
    }

    fn persist(&mut self, writes: usize) {
        let RecoveredState { first_index, log, blobs, .. } = &mut self.disk;
        for write in self.unsynced.drain(..writes) {
            match write {
                DiskWrite::Append(record) => log.push(record),
                DiskWrite::Truncate { from } => log.truncate(from.saturating_sub(*first_index) as usize),
                DiskWrite::Discard { before } => {
                    let discarded = (before.saturating_sub(*first_index) as usize).min(log.len());
                    log.drain(..discarded);
                    *first_index = before.max(*first_index);
                }
                DiskWrite::Put { name, bytes } => _ = blobs.insert(name.into_owned(), bytes),
            }
        }
    }

    /// Hashes the actor and the parts of the environment that affect its future. The disk is
    /// included only if the scope has crashes.
    pub(super) fn fingerprint(
        &self,
        horizon: Time,
        crashes: bool,
        actor: impl FnOnce(&mut dyn Hasher) -> bool,
    ) -> Option<u64> {
        let mut state =
            RelativeHasher { hash: Fingerprint::new(), now: self.now.0, durable: self.durable.0, horizon: horizon.0 };
        (self.who, self.incarnation, self.halted, &self.timers, self.out.barrier(), self.waiting.len())
            .hash(&mut state);
        for output in &self.waiting {
            barrier_of(output).hash(&mut state);
            match output {
                Output::Send { to, message, .. } => (to, message).hash(&mut state),
                Output::Complete { token, completion, .. } => (token, completion).hash(&mut state),
                Output::Answer { token, answer, .. } => (token, answer).hash(&mut state),
                _ => {}
            }
        }
        if crashes {
            let RecoveredState { first_index, log, blobs, .. } = &self.disk;
            (first_index, log, blobs).hash(&mut state);
            self.unsynced.iter().for_each(|write| write.hash(&mut state));
        }
        actor(&mut state).then(|| state.finish())
    }
}

fn barrier_of<M>(output: &Output<M>) -> Barrier {
    match output {
        Output::Send { after, .. } | Output::Complete { after, .. } | Output::Answer { after, .. } => *after,
        _ => Barrier::NONE,
    }
}

fn emit<M>(output: Output<M>, effects: &mut StepEffects<M>) {
    match output {
        Output::Send { to, message, .. } => effects.sent.push((to, message)),
        Output::Complete { token, completion, .. } => effects.completed.push((token.0, completion)),
        Output::Answer { token, answer, .. } => effects.completed.push((token.0, answer.completion)),
        Output::Label(text) => effects.labels.push(text.into_owned()),
        _ => {}
    }
}

/// Hashes times by their age and barriers by their distance from the durable one, so that states
/// that differ only in when they were reached are equal.
struct RelativeHasher {
    hash: Fingerprint,
    now: u64,
    durable: u64,
    horizon: u64,
}

impl Hasher for RelativeHasher {
    fn finish(&self) -> u64 {
        self.hash.finish()
    }

    fn write(&mut self, bytes: &[u8]) {
        self.hash.write(bytes);
    }

    fn write_u8(&mut self, value: u8) {
        self.hash.write_u8(value);
    }

    fn write_u32(&mut self, value: u32) {
        self.hash.write_u32(value);
    }

    fn write_u64(&mut self, value: u64) {
        self.hash.write_u64(value);
    }

    fn write_usize(&mut self, value: usize) {
        self.hash.write_usize(value);
    }

    /// A [`Time`].
    fn write_i128(&mut self, time: i128) {
        let age = (i128::from(self.now) - time).min(i128::from(self.horizon));
        self.hash.write_u64(age as u64);
    }

    /// A [`Barrier`].
    fn write_u128(&mut self, barrier: u128) {
        self.hash.write_u64((barrier as u64).saturating_sub(self.durable));
    }
}
