//! Draws the user's operations, their keys and their arguments.

use std::collections::VecDeque;

use base::{Rng, Seed, Time};
use history::{Answer, Datum, Function, Invocation, Outcome};

use super::CUSTOM;
use super::declaration::{ArgumentSource, DeclaredOperation, DeclaredOperations};
use super::live_keys::{KeySettings, KeySlot};
use crate::{Access, Generator};

/// So many operations are sent at once, on one key.
const BURST: u64 = 3;
/// Most races are between two calls of one operation, so this share of the bursts has only one.
const SAME_OPERATION_SHARE: f64 = 0.5;
/// Most draws of an earlier result take one of the latest, so that operations meet on one object.
const RECENT_RESULTS: u64 = 3;
const RECENT_SHARE: f64 = 0.75;
/// The final reads try this many values of a choice or a range, and every earlier result.
const MAX_FINAL_VALUES: u64 = 32;

pub(super) struct CustomGenerator {
    seed: Seed,
    settings: KeySettings,
    operations: DeclaredOperations,
    /// By the index of the operation.
    progress: Vec<OperationProgress>,
    slots: Vec<KeySlot>,
    /// By key.
    keys: Vec<KeyRecord>,
    /// The keys that the `first` operation has set up, and that no slot has taken yet.
    ready_keys: VecDeque<u32>,
    /// No operation so far has had this unique value, or a higher one.
    next_unique: u64,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum OperationProgress {
    #[default]
    NotSent,
    NeverAnswered,
    Works,
    /// It was answered before, but not the last time.
    Fails,
}

#[derive(Default)]
struct KeyRecord {
    /// `None` until the load uses it.
    slot: Option<usize>,
    /// The results that later operations can take, each with the name of its operation.
    results: Vec<(String, Argument)>,
}

#[derive(Clone, Default)]
struct Argument {
    value: Datum,
    /// The value with the types that JSON lacks, if the client has given it with an earlier result.
    typed: Option<Datum>,
}

impl CustomGenerator {
    pub fn new(seed: Seed, settings: KeySettings, operations: DeclaredOperations) -> CustomGenerator {
        CustomGenerator {
            seed,
            settings,
            progress: vec![OperationProgress::default(); operations.all.len()],
            operations,
            slots: vec![KeySlot::default(); settings.keys],
            keys: Vec::new(),
            ready_keys: VecDeque::new(),
            next_unique: 1,
        }
    }

    /// The index of the next operation, and its key. `None` if none are declared.
    fn choose(&mut self, index: u64, rng: &mut Rng) -> Option<(usize, u32)> {
        let first = self.operations.all.iter().position(|operation| operation.first);
        let mut of_burst = self.seed.derive("burst").nth(index / BURST).rng();
        let slot = of_burst.below(self.slots.len() as u64) as usize;
        let rng = if of_burst.chance(SAME_OPERATION_SHARE) { &mut of_burst } else { rng };
        let key = self.slots[slot].next_key(self.settings, || match first {
            Some(_) => self.ready_keys.pop_front(),
            None => Some(add_key(&mut self.keys)),
        });
        if let Some(key) = key {
            self.keys[key as usize].slot = Some(slot);
            if let Some(operation) = self.choose_operation(key, rng) {
                return Some((operation, key));
            }
        }
        Some((first?, add_key(&mut self.keys)))
    }

    /// Each operation is sent as soon as it can be, so that a short run has them all.
    fn choose_operation(&self, key: u32, rng: &mut Rng) -> Option<usize> {
        let all = &self.operations.all;
        let is_possible = |index: &usize| all[*index].is_in_load() && self.keys[key as usize].allows(&all[*index]);
        let possible = Vec::from_iter((0..all.len()).filter(is_possible));
        if let Some(unsent) = possible.iter().find(|index| self.progress[**index] == OperationProgress::NotSent) {
            return Some(*unsent);
        }
        let weight = |index: &usize| u64::from(all[*index].weight);
        let drawn = rng.below(possible.iter().map(weight).sum::<u64>().max(1));
        let mut sum = 0;
        possible.into_iter().find(|index| {
            sum += weight(index);
            drawn < sum
        })
    }

    fn draw(&mut self, operation: usize, key: u32, rng: &mut Rng) -> Invocation {
        let record = &self.keys[key as usize];
        invocation(&self.operations.all[operation], key, |source| {
            let count = record.count(source);
            let index = match source {
                ArgumentSource::Unique => next(&mut self.next_unique),
                ArgumentSource::Earlier(_) if rng.chance(RECENT_SHARE) => rng.below(count.min(RECENT_RESULTS)),
                _ => rng.below(count),
            };
            record.value(source, index)
        })
    }

    fn used_keys(&self) -> impl DoubleEndedIterator<Item = (u32, &KeyRecord)> {
        (0..self.keys.len() as u32).zip(&self.keys).filter(|(_, record)| record.slot.is_some())
    }

    fn is_result_needed(&self, name: &str) -> bool {
        let mut sources = self.operations.all.iter().flat_map(|operation| operation.arguments.values());
        sources.any(|source| matches!(source, ArgumentSource::Earlier(names) if names.iter().any(|it| it == name)))
    }

    fn count_write(&mut self, key: u32, outcome: Outcome) {
        // Unknown outcomes cost rules nothing.
        if !self.operations.has_model {
            return;
        }
        let Some(slot) = self.keys[key as usize].slot else { return };
        match outcome {
            Outcome::Info => self.slots[slot].count_unknown(key),
            Outcome::Ok => self.slots[slot].count_success(),
            Outcome::Fail => {}
        }
    }
}

impl Generator for CustomGenerator {
    fn invocation(&mut self, index: u64, _process: u32) -> Invocation {
        let mut rng = self.seed.nth(index).rng();
        let Some((operation, key)) = self.choose(index, &mut rng) else {
            return Invocation::new(CUSTOM.object, Function::Visit, 0, Datum::Nil);
        };
        if self.progress[operation] == OperationProgress::NotSent {
            self.progress[operation] = OperationProgress::NeverAnswered;
        }
        self.draw(operation, key, &mut rng)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let mut reads = Vec::new();
        let mut unique = self.next_unique;
        for (key, record) in self.used_keys() {
            for operation in self.operations.all.iter().filter(|it| it.reads && record.allows(it)) {
                for index in 0..record.final_reads(operation) {
                    reads.push(invocation(operation, key, |source| match source {
                        ArgumentSource::Unique => record.value(source, next(&mut unique)),
                        _ => record.value(source, index % record.count(source)),
                    }));
                }
            }
        }
        reads
    }

    /// Prefers an operation that has stopped working.
    fn probe(&mut self, access: Access, index: u64, _process: u32) -> Option<Invocation> {
        let all = &self.operations.all;
        let fits = |at: &usize| all[*at].is_in_load() && all[*at].reads == (access == Access::Read);
        let in_state = |wanted| (0..all.len()).filter(fits).find(|at| self.progress[*at] == wanted);
        let operation = in_state(OperationProgress::Fails).or_else(|| in_state(OperationProgress::Works))?;
        let (key, _) = self.used_keys().rfind(|(_, record)| record.allows(&all[operation]))?;
        Some(self.draw(operation, key, &mut self.seed.nth(index).rng()))
    }

    fn burst(&self) -> u64 {
        BURST
    }

    fn listens(&self) -> bool {
        true
    }

    fn on_complete(&mut self, _process: u32, invoked: &Invocation, answer: &mut Answer, _now: Option<Time>) {
        let name = super::name(invoked).unwrap_or_default();
        let Some(index) = self.operations.all.iter().position(|operation| operation.name == name) else { return };
        let key = invoked.request.key;
        if answer.completion.is_answer() {
            self.progress[index] = OperationProgress::Works;
        } else if self.progress[index] == OperationProgress::Works {
            self.progress[index] = OperationProgress::Fails;
        }
        if invoked.request.function.is_mutation() {
            self.count_write(key, answer.completion.outcome);
        }
        if answer.is_ok() && self.operations.all[index].first {
            self.ready_keys.push_back(key);
        }
        if let Some(result) = answer.body.get("value").filter(|it| !it.is_nil() && self.is_result_needed(name)) {
            let argument = Argument { value: result.clone(), typed: answer.body.get("typed").cloned() };
            self.keys[key as usize].results.push((name.into(), argument));
        }
    }
}

impl KeyRecord {
    /// Whether each argument of the operation has a value.
    fn allows(&self, operation: &DeclaredOperation) -> bool {
        operation.arguments.values().all(|source| self.count(source) > 0)
    }

    fn final_reads(&self, operation: &DeclaredOperation) -> u64 {
        let count = |source: &ArgumentSource| match source {
            ArgumentSource::Earlier(_) => self.count(source),
            _ => self.count(source).min(MAX_FINAL_VALUES),
        };
        operation.arguments.values().map(count).max().unwrap_or(1)
    }

    /// How many values there are to choose from.
    fn count(&self, source: &ArgumentSource) -> u64 {
        match source {
            ArgumentSource::Choice(values) => values.len() as u64,
            ArgumentSource::Range(low, high) => high.abs_diff(*low).saturating_add(1),
            ArgumentSource::Unique => 1,
            ArgumentSource::Earlier(names) => self.latest_results(names).count() as u64,
        }
    }

    fn value(&self, source: &ArgumentSource, index: u64) -> Argument {
        let value = match source {
            ArgumentSource::Choice(values) => Datum::parse(&values[index as usize].to_string()).unwrap_or_default(),
            ArgumentSource::Range(low, _) => low.wrapping_add_unsigned(index).into(),
            ArgumentSource::Unique => (index as i64).into(),
            ArgumentSource::Earlier(names) => {
                return self.latest_results(names).nth(index as usize).cloned().unwrap_or_default();
            }
        };
        Argument { value, typed: None }
    }

    fn latest_results(&self, names: &[String]) -> impl Iterator<Item = &Argument> {
        self.results.iter().rev().filter(|(name, _)| names.contains(name)).map(|(_, result)| result)
    }
}

fn invocation(
    operation: &DeclaredOperation,
    key: u32,
    mut draw: impl FnMut(&ArgumentSource) -> Argument,
) -> Invocation {
    let drawn = Vec::from_iter(operation.arguments.iter().map(|(name, source)| (name.as_str(), draw(source))));
    let arguments = Datum::map(drawn.iter().map(|(name, argument)| (*name, argument.value.clone())));
    let typed = Vec::from_iter(drawn.into_iter().filter_map(|(name, argument)| Some((name, argument.typed?))));
    let mut body = vec![("name", operation.name.as_str().into()), ("arguments", arguments)];
    if !typed.is_empty() {
        body.push(("typed", Datum::map(typed)));
    }
    let function = if operation.reads { Function::Visit } else { Function::Submit };
    Invocation::new(CUSTOM.object, function, key, Datum::map(body))
}

fn add_key(keys: &mut Vec<KeyRecord>) -> u32 {
    keys.push(KeyRecord::default());
    keys.len() as u32 - 1
}

fn next(counter: &mut u64) -> u64 {
    *counter += 1;
    *counter - 1
}
