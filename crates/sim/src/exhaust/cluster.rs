//! Presents the actors of a protocol as a [`Model`]: it lists the steps that are enabled in a
//! state, and computes their successors.

use std::collections::HashMap;
use std::sync::Arc;

use base::{Fingerprint, mix};
use history::Completion;
use proto::{Address, Protocol};

use super::history::{Entry, History, OperationStatus};
use super::intern::{IdentityState, Interner};
use super::model::{Model, PropertyViolation};
use super::participants::{ActorEvent, DynParticipants, MessageInfo, ParticipantInfo, Participants, Transition};
use super::render;
use super::scope::{Invocations, Network, Scope};
use crate::event::ParticipantId;

/// The participants of a protocol within a [`Scope`], to be [searched](super::search).
///
/// The properties are the protocol's [oracles](proto::Oracle), checked after every step with their
/// own state, and linearizability of the clients' operations if the scope requests it.
pub struct Cluster {
    pub(super) participants: Box<dyn DynParticipants>,
    pub(super) scope: Scope,
    histories: Interner<CheckedHistory>,
    unchecked: Vec<&'static str>,
}

/// The operations so far, and whether they are linearizable.
struct CheckedHistory {
    history: History,
    hash: u64,
    linearizable: bool,
}

/// A state of a cluster, as indices of interned values.
pub struct ClusterState {
    /// The sum of the components' hashes, each mixed with its index, so it updates incrementally.
    sum: u64,
    /// The history, the oracles' state, the fault budget, the participants, and the messages in
    /// flight.
    pub(super) words: Box<[u32]>,
    /// The step by which this state was first reached.
    pub(super) last_step: Option<LastStep>,
}

/// The step that led to a state, with the participant's and the oracles' states before it.
#[derive(Clone, Copy)]
pub(super) struct LastStep {
    pub(super) who: u16,
    pub(super) actor_event: ActorEvent,
    pub(super) local: u32,
    pub(super) oracle_state: u32,
}

const HISTORY: usize = 0;
pub(super) const ORACLES: usize = 1;
const BUDGET: usize = 2;
const LOCALS: usize = 3;

/// A step that is enabled in a state.
#[derive(Clone, Copy, Debug)]
pub enum ClusterStep {
    /// A participant handles an event.
    Handle(ParticipantEvent),
    /// The message at this index is lost.
    Lose(u32),
}

/// An event and the participant that handles it.
#[derive(Clone, Copy, Debug)]
pub struct ParticipantEvent {
    pub(super) who: usize,
    pub(super) actor_event: ActorEvent,
}

/// How many faults of each kind remain, as the bytes of one word.
#[derive(Clone, Copy)]
struct FaultBudget {
    crashes: u8,
    timeouts: u8,
    abandons: u8,
}

impl FaultBudget {
    fn from_word(word: u32) -> FaultBudget {
        let [crashes, timeouts, abandons, _] = word.to_le_bytes();
        FaultBudget { crashes, timeouts, abandons }
    }

    fn word(self) -> u32 {
        u32::from_le_bytes([self.crashes, self.timeouts, self.abandons, 0])
    }
}

/// A worker's caches of the transitions of participants, histories and oracles.
#[derive(Default)]
pub struct Scratch {
    transitions: HashMap<u64, Arc<Transition>, IdentityState>,
    histories: HashMap<u64, u32, IdentityState>,
    oracle_states: HashMap<u64, u32, IdentityState>,
}

/// The size limit of the transition cache.
const MAX_CACHED_TRANSITIONS: usize = 1 << 16;

impl Scratch {
    /// The oracles' state after a participant handles an event.
    pub(super) fn step_oracles(
        &mut self,
        cluster: &Cluster,
        oracle_state: u32,
        who: usize,
        local: u32,
        actor_event: ActorEvent,
    ) -> u32 {
        if who >= cluster.scope.servers {
            return oracle_state;
        }
        if self.oracle_states.len() >= MAX_CACHED_TRANSITIONS {
            self.oracle_states.clear();
        }
        let key = mix(actor_event.word(), u64::from(oracle_state) << 32 | u64::from(local));
        let step = || cluster.participants.step_oracles(oracle_state, who, local, actor_event);
        *self.oracle_states.entry(key).or_insert_with(step)
    }
}

impl Cluster {
    /// The servers of `protocol`, and clients that run the operations of `scope`.
    ///
    /// # Errors
    ///
    /// If an actor lacks [`Actor::fork`](proto::Actor::fork) or
    /// [`Actor::fingerprint`](proto::Actor::fingerprint), or the scope has more than 64
    /// participants or operations.
    pub fn new<P: Protocol>(protocol: P, scope: Scope) -> Result<Cluster, String>
    where
        P::Server: Send + Sync,
        P::Client: Sync,
        P::Message: Sync,
    {
        if scope.servers + scope.clients.len() > 64 || scope.clients.iter().map(Vec::len).sum::<usize>() > 64 {
            return Err("a scope of more than 64 participants or operations".into());
        }
        let (participants, unchecked) = Participants::new(protocol, scope.clone());
        for who in 0..scope.servers + scope.clients.len() {
            let up = participants.step(who, participants.initial_local(who), ActorEvent::Restart).next;
            let info = participants.info(up);
            if !info.halted && (!info.up || !participants.is_supported(up)) {
                let who = ParticipantId(who as u16).address(scope.servers);
                return Err(format!("{who} does not expose its state: its actor lacks `fork` or `fingerprint`"));
            }
        }
        Ok(Cluster { participants: Box::new(participants), scope, histories: Interner::new(), unchecked })
    }

    /// The oracles that are skipped because they cannot be copied.
    pub fn unchecked(&self) -> &[&'static str] {
        &self.unchecked
    }

    /// The numbers of interned participant states, messages, oracle states and histories.
    pub fn kept(&self) -> [usize; 4] {
        let (locals, messages, oracle_states) = self.participants.kept();
        [locals, messages, oracle_states, self.histories.len()]
    }

    pub(super) fn local(&self, state: &ClusterState, who: usize) -> u32 {
        state.words[LOCALS + who]
    }

    pub(super) fn history(&self, state: &ClusterState) -> &History {
        &self.histories.get(state.words[HISTORY]).history
    }

    pub(super) fn address(&self, who: usize) -> Address {
        ParticipantId(who as u16).address(self.scope.servers)
    }

    fn participant_count(&self) -> usize {
        self.scope.servers + self.scope.clients.len()
    }

    fn in_flight<'a>(&self, state: &'a ClusterState) -> &'a [u32] {
        &state.words[LOCALS + self.participant_count()..]
    }

    pub(super) fn message_at(&self, state: &ClusterState, index: u32) -> u32 {
        self.in_flight(state)[index as usize]
    }

    fn info(&self, state: &ClusterState, who: usize) -> &ParticipantInfo {
        self.participants.info(self.local(state, who))
    }

    // Enabled steps.

    fn deliveries(&self, state: &ClusterState, emit: &mut dyn FnMut(ClusterStep)) {
        let in_flight = self.in_flight(state);
        for (index, &message_id) in in_flight.iter().enumerate() {
            let MessageInfo { from, to, .. } = self.participants.header(message_id);
            let (from, to) = (usize::from(from), usize::from(to));
            let is_deliverable = match index.checked_sub(1).map(|previous| in_flight[previous]) {
                None => true,
                Some(previous) if self.scope.network.is_ordered() => {
                    let previous = self.participants.header(previous);
                    (usize::from(previous.from), usize::from(previous.to)) != (from, to)
                }
                Some(previous) => previous != message_id,
            };
            if !is_deliverable {
                continue;
            }
            if self.scope.network == Network::OrderedLossy {
                emit(ClusterStep::Lose(index as u32));
            }
            if self.info(state, to).up {
                emit(ClusterStep::Handle(ParticipantEvent { who: to, actor_event: ActorEvent::Deliver(message_id) }));
            }
        }
    }

    fn timeouts(&self, state: &ClusterState, emit: &mut dyn FnMut(ClusterStep)) {
        let budget = FaultBudget::from_word(state.words[BUDGET]);
        if self.scope.timeouts.is_some() && budget.timeouts == 0 {
            return;
        }
        for who in 0..self.participant_count() {
            for &timer in &self.info(state, who).timers {
                emit(ClusterStep::Handle(ParticipantEvent { who, actor_event: ActorEvent::Timer(timer) }));
            }
        }
    }

    fn requests(&self, state: &ClusterState, emit: &mut dyn FnMut(ClusterStep)) {
        let history = self.history(state);
        let budget = FaultBudget::from_word(state.words[BUDGET]);
        for (client, requests) in self.scope.clients.iter().enumerate() {
            let who = self.scope.servers + client;
            if let Some(operation) = history.next(client, requests) {
                emit(ClusterStep::Handle(ParticipantEvent { who, actor_event: ActorEvent::Invoke(operation) }));
            }
            let open = history.clients[client].last().is_some_and(|entry| entry.end == OperationStatus::Open);
            if budget.abandons > 0 && open {
                let operation = history.clients[client].len() as u32 - 1;
                emit(ClusterStep::Handle(ParticipantEvent { who, actor_event: ActorEvent::Abandon(operation) }));
            }
        }
    }

    fn fault_steps(&self, state: &ClusterState, emit: &mut dyn FnMut(ClusterStep)) {
        let budget = FaultBudget::from_word(state.words[BUDGET]);
        for who in 0..self.scope.servers {
            let info = self.info(state, who);
            let mut apply_event = |actor_event| emit(ClusterStep::Handle(ParticipantEvent { who, actor_event }));
            if !info.up && !info.halted {
                apply_event(ActorEvent::Restart);
            }
            if info.unsynced > 0 {
                apply_event(ActorEvent::Sync);
            }
            if info.up && budget.crashes > 0 {
                (0..=info.unsynced).for_each(|kept| apply_event(ActorEvent::Crash(kept as u8)));
            }
        }
    }

    fn steps(&self, state: &ClusterState, emit: &mut dyn FnMut(ClusterStep)) {
        self.deliveries(state, emit);
        self.timeouts(state, emit);
        self.requests(state, emit);
        self.fault_steps(state, emit);
    }

    // Successor states.

    /// The state after `step`, or `None` if the step has no effect or leaves the scope.
    fn successor(&self, scratch: &mut Scratch, state: &ClusterState, step: ClusterStep) -> Option<ClusterState> {
        let mut next = StateBuilder { cluster: self, scratch, sum: state.sum, words: state.words.to_vec() };
        match step {
            ClusterStep::Lose(index) => {
                next.remove_message(index as usize);
                Some(next.finish(None))
            }
            ClusterStep::Handle(ParticipantEvent { who, actor_event }) => {
                let local = self.local(state, who);
                let oracle_state = state.words[ORACLES];
                let last_step = LastStep { who: who as u16, actor_event, local, oracle_state };
                next.apply_event(who, actor_event).then(|| next.finish(Some(last_step)))
            }
        }
    }
}

impl Model for Cluster {
    type State = ClusterState;
    type Step = ClusterStep;
    type Scratch = Scratch;

    fn initial(&self) -> Vec<ClusterState> {
        let history = History::new(self.scope.clients.len());
        let Scope { crashes, timeouts, abandons, .. } = self.scope;
        let budget = FaultBudget { crashes, timeouts: timeouts.unwrap_or(0), abandons };
        let mut words = vec![self.check_history(history), self.participants.initial_oracles(), budget.word()];
        words.extend((0..self.participant_count()).map(|who| self.participants.initial_local(who)));
        let mut scratch = Scratch::default();
        let mut builder = StateBuilder { cluster: self, scratch: &mut scratch, sum: 0, words };
        builder.sum = builder.total_hash();
        (0..self.participant_count()).for_each(|who| _ = builder.apply_event(who, ActorEvent::Restart));
        if self.scope.invocations == Invocations::AtOnce {
            (0..self.scope.clients.len()).for_each(|client| builder.invoke_next(client));
        }
        vec![builder.finish(None)]
    }

    fn expand(&self, scratch: &mut Scratch, state: &ClusterState, out: &mut Vec<(ClusterStep, ClusterState)>) {
        self.steps(state, &mut |step| out.extend(self.successor(scratch, state, step).map(|next| (step, next))));
    }

    fn expand_reduced(&self, scratch: &mut Scratch, state: &ClusterState, out: &mut Vec<(ClusterStep, ClusterState)>) {
        self.steps(state, &mut |step| {
            if !self.is_redundant(scratch, state, step) {
                out.extend(self.successor(scratch, state, step).map(|next| (step, next)));
            }
        });
    }

    fn fingerprint(&self, state: &ClusterState) -> u64 {
        mix(state.sum, 0)
    }

    fn check(&self, state: &ClusterState) -> Option<PropertyViolation> {
        if let (_, Some(broken)) = self.participants.oracle_status(state.words[ORACLES]) {
            return Some(broken.clone());
        }
        let checked = self.histories.get(state.words[HISTORY]);
        (!checked.linearizable).then(|| {
            let operations = render::operations(self, &checked.history);
            let sentence = format!("no order of the operations explains what they returned: {operations}");
            PropertyViolation { property: "linearizable".into(), sentence }
        })
    }

    fn sometimes(&self) -> &[&'static str] {
        &["an operation is ok", "every operation is ok", "nothing is under way"]
    }

    fn marks(&self, state: &ClusterState) -> u64 {
        let history = self.history(state);
        let is_ok = |entry: &Entry| matches!(entry.end, OperationStatus::Ok(_));
        let any_ok = history.clients.iter().flatten().any(is_ok);
        let mut clients = self.scope.clients.iter().zip(&history.clients);
        let all_ok = clients.all(|(requests, entries)| requests.len() == entries.len() && entries.iter().all(is_ok));
        u64::from(any_ok) | u64::from(all_ok) << 1 | u64::from(self.in_flight(state).is_empty()) << 2
    }

    fn bytes(&self, state: &ClusterState) -> usize {
        // The allocator adds an 8-byte header and rounds up to 16 bytes.
        size_of::<ClusterState>() + (state.words.len() * 4 + 8).next_multiple_of(16)
    }

    fn tell(&self, before: &ClusterState, step: ClusterStep, after: &ClusterState) -> Vec<String> {
        render::step(self, before, step, after)
    }
}

impl Cluster {
    /// Interns a history, and checks it if it is new.
    fn check_history(&self, history: History) -> u32 {
        let hash = Fingerprint::of(&history);
        self.histories.number(hash, || {
            let linearizable = !self.scope.linearizable || history.is_linearizable(&self.scope.clients);
            CheckedHistory { history, hash, linearizable }
        })
    }
}

/// A successor state under construction.
struct StateBuilder<'a> {
    cluster: &'a Cluster,
    scratch: &'a mut Scratch,
    sum: u64,
    words: Vec<u32>,
}

impl StateBuilder<'_> {
    /// Applies an event to a participant. Returns false if it has no effect or leaves the scope.
    fn apply_event(&mut self, who: usize, actor_event: ActorEvent) -> bool {
        let cluster = self.cluster;
        let local = self.words[LOCALS + who];
        let transition = self.transition(who, local, actor_event);
        let ordered = cluster.scope.network.is_ordered();
        let is_visible = matches!(actor_event, ActorEvent::Invoke(_) | ActorEvent::Abandon(_) | ActorEvent::Crash(_));
        let dequeues = ordered && matches!(actor_event, ActorEvent::Deliver(_));
        if !(transition.has_effect || is_visible || dequeues) {
            return false; // a message that is ignored might as well arrive later
        }
        if cluster.scope.epoch.is_some_and(|limit| cluster.participants.info(transition.next).epoch > limit) {
            return false;
        }
        self.charge_budget(who, actor_event);
        let oracle_state = self.scratch.step_oracles(cluster, self.words[ORACLES], who, local, actor_event);
        self.set_word(ORACLES, oracle_state);
        self.set_word(LOCALS + who, transition.next);
        transition.sent.iter().for_each(|message_id| self.send(*message_id));
        for (operation, completion) in &transition.completed {
            self.complete(who, *operation, completion);
        }
        true
    }

    fn charge_budget(&mut self, who: usize, actor_event: ActorEvent) {
        let cluster = self.cluster;
        let mut budget = FaultBudget::from_word(self.words[BUDGET]);
        match actor_event {
            ActorEvent::Deliver(message_id) if cluster.scope.network != Network::Repeating => {
                let index = self.in_flight().iter().position(|other| *other == message_id);
                index.into_iter().for_each(|index| self.remove_message(index));
            }
            ActorEvent::Timer(_) => budget.timeouts = budget.timeouts.saturating_sub(1),
            ActorEvent::Crash(_) => budget.crashes -= 1,
            ActorEvent::Invoke(_) => self.record(mix(1, who as u64), |history, recorded| {
                history.invoke(who - cluster.scope.servers, recorded);
            }),
            ActorEvent::Abandon(operation) => {
                budget.abandons -= 1;
                self.complete(who, operation, &Completion::info(history::ErrorKind::Timeout));
            }
            _ => {}
        }
        self.set_word(BUDGET, budget.word());
    }

    fn complete(&mut self, who: usize, operation: u32, completion: &Completion) {
        let client = who - self.cluster.scope.servers;
        let event = Fingerprint::of(&(who, operation, completion));
        self.record(event, |history, recorded| history.complete(client, operation, completion, recorded));
        if self.cluster.scope.invocations == Invocations::AtOnce {
            self.invoke_next(client);
        }
    }

    fn invoke_next(&mut self, client: usize) {
        let cluster = self.cluster;
        let history = &cluster.histories.get(self.words[HISTORY]).history;
        if let Some(operation) = history.next(client, &cluster.scope.clients[client]) {
            self.apply_event(cluster.scope.servers + client, ActorEvent::Invoke(operation));
        }
    }

    /// Applies a change to the history. It is cached by `event`, which must identify the change.
    fn record(&mut self, event: u64, change: impl FnOnce(&mut History, bool)) {
        let cluster = self.cluster;
        let before = self.words[HISTORY];
        let after = *self.scratch.histories.entry(mix(event, u64::from(before))).or_insert_with(|| {
            let mut history = cluster.histories.get(before).history.clone();
            change(&mut history, cluster.scope.linearizable);
            cluster.check_history(history)
        });
        self.set_word(HISTORY, after);
    }

    fn transition(&mut self, who: usize, local: u32, actor_event: ActorEvent) -> Arc<Transition> {
        let cache = &mut self.scratch.transitions;
        if cache.len() >= MAX_CACHED_TRANSITIONS {
            cache.clear();
        }
        let key = mix(actor_event.word(), u64::from(local));
        cache.entry(key).or_insert_with(|| Arc::new(self.cluster.participants.step(who, local, actor_event))).clone()
    }

    // Incremental hashing.

    fn set_word(&mut self, index: usize, word: u32) {
        if self.words[index] != word {
            let before = self.word_hash(index);
            self.words[index] = word;
            self.sum = self.sum.wrapping_sub(before).wrapping_add(self.word_hash(index));
        }
    }

    /// The contribution of the word at this index to the sum.
    fn word_hash(&self, index: usize) -> u64 {
        let cluster = self.cluster;
        let word = self.words[index];
        let hash = match index {
            HISTORY => cluster.histories.get(word).hash,
            ORACLES => cluster.participants.oracle_status(word).0,
            BUDGET => u64::from(word),
            _ => cluster.participants.info(word).hash,
        };
        mix(hash, index as u64 + 1)
    }

    fn total_hash(&self) -> u64 {
        (0..LOCALS + self.cluster.participant_count())
            .fold(0, |sum: u64, index| sum.wrapping_add(self.word_hash(index)))
    }

    // The messages in flight, sorted by hash, or by link and then in sending order.

    fn first_message(&self) -> usize {
        LOCALS + self.cluster.participant_count()
    }

    fn in_flight(&self) -> &[u32] {
        &self.words[self.first_message()..]
    }

    fn remove_message(&mut self, index: usize) {
        let message_id = self.in_flight()[index];
        let before = self.message_hash(message_id);
        let at = self.first_message() + index;
        self.words.remove(at);
        let after = if self.cluster.scope.network.is_ordered() { self.message_hash(message_id) } else { 0 };
        self.sum = self.sum.wrapping_sub(before).wrapping_add(after);
    }

    fn send(&mut self, message_id: u32) {
        let participants = &self.cluster.participants;
        let scope = &self.cluster.scope;
        let header = participants.header(message_id);
        let link = |number: u32| {
            let header = participants.header(number);
            (header.from, header.to)
        };
        let on_same_link = || self.in_flight().iter().filter(|other| link(**other) == (header.from, header.to));
        if scope.network == Network::Repeating && self.in_flight().contains(&message_id) {
            return;
        }
        if scope.in_flight.is_some_and(|limit| on_same_link().count() >= usize::from(limit)) {
            return;
        }
        let ordered = scope.network.is_ordered();
        let before = if ordered { self.message_hash(message_id) } else { 0 };
        let index = if ordered {
            self.in_flight().partition_point(|other| link(*other) <= (header.from, header.to))
        } else {
            self.in_flight().partition_point(|other| participants.header(*other).hash <= header.hash)
        };
        let at = self.first_message() + index;
        self.words.insert(at, message_id);
        self.sum = self.sum.wrapping_sub(before).wrapping_add(self.message_hash(message_id));
    }

    /// The contribution of a message to the sum or, in an ordered network, of its whole link.
    fn message_hash(&self, message_id: u32) -> u64 {
        let participants = &self.cluster.participants;
        let header = participants.header(message_id);
        if !self.cluster.scope.network.is_ordered() {
            return mix(header.hash, 0);
        }
        let link = self.in_flight().iter().map(|number| participants.header(*number));
        let link = link.filter(|other| (other.from, other.to) == (header.from, header.to));
        link.enumerate().fold(0, |sum: u64, (index, other)| sum.wrapping_add(mix(other.hash, index as u64 + 1000)))
    }

    fn finish(self, last_step: Option<LastStep>) -> ClusterState {
        ClusterState { sum: self.sum, words: self.words.into_boxed_slice(), last_step }
    }
}
