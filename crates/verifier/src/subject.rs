//! The history that a certificate is about, and the fingerprint that ties the two together.

use std::collections::BTreeMap;
use std::hash::Hasher;

use base::Fingerprint;
use history::object::Objects;
use history::txn::Transactions;
use history::{Columns, History};

use crate::observed;

/// A history of any kind. Operations are numbered in order of invocation, from 0.
#[derive(Clone, Copy, Debug)]
pub enum HistoryRef<'a> {
    /// Registers.
    Registers(&'a History),
    /// Any other object.
    Objects(&'a Objects),
    /// Transactions.
    Transactions(&'a Transactions),
}

impl HistoryRef<'_> {
    /// Calls `then` with the history rewritten so that the setting `initial` is the empty value.
    pub fn with_initial<T>(self, settings: &BTreeMap<String, String>, then: impl FnOnce(HistoryRef<'_>) -> T) -> T {
        match (self, settings.get("initial")) {
            (HistoryRef::Registers(history), Some(value)) => {
                then(HistoryRef::Registers(&history.with_initial_value(value)))
            }
            (HistoryRef::Transactions(history), Some(value)) => {
                then(HistoryRef::Transactions(&history.with_initial_value(value).0))
            }
            // The definitions of objects read the setting themselves.
            _ => then(self),
        }
    }

    /// The number of operations or transactions.
    pub fn len(self) -> usize {
        match self {
            HistoryRef::Registers(history) => history.len(),
            HistoryRef::Objects(history) => history.len(),
            HistoryRef::Transactions(history) => history.len(),
        }
    }

    /// Whether the history is empty.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// The reason why the history proves nothing, if no operation succeeded.
    pub fn unobserved(self) -> Option<String> {
        match self {
            HistoryRef::Registers(history) => observed::registers(&history.operations),
            HistoryRef::Objects(history) => observed::objects(history),
            HistoryRef::Transactions(history) => observed::transactions(history),
        }
    }

    /// A hash of everything that is checked. It detects a mix-up of histories, but not a forgery.
    pub fn fingerprint(self) -> u64 {
        let mut hash = Fingerprint::new();
        match self {
            HistoryRef::Registers(history) => registers(&mut hash, &history.operations),
            HistoryRef::Objects(history) => objects(&mut hash, history),
            HistoryRef::Transactions(history) => transactions(&mut hash, history),
        }
        hash.finish()
    }
}

fn registers(hash: &mut Fingerprint, columns: &Columns) {
    for i in 0..columns.len() {
        let kind = u64::from(columns.key[i]) << 16 | (columns.function[i] as u64) << 8 | columns.outcome[i] as u64;
        let values = [columns.argument[i], columns.expected[i], columns.result[i]];
        let words = [kind, columns.sent[i], columns.done[i], columns.process[i].into()];
        words.iter().chain(&values).for_each(|word| hash.word(*word));
    }
}

fn objects(hash: &mut Fingerprint, history: &Objects) {
    for call in &history.calls {
        let kind = u64::from(call.key) << 16 | (call.action as u64) << 8 | call.outcome as u64;
        let values = [call.argument as u64, call.result as u64, u64::from(call.list.len)];
        [kind, call.invoked, call.completed, call.process.into()]
            .iter()
            .chain(&values)
            .for_each(|word| hash.word(*word));
    }
    history.elements.iter().for_each(|element| hash.word(*element as u64));
    history.names.iter().for_each(|name| hash.write(name.as_bytes()));
}

fn transactions(hash: &mut Fingerprint, history: &Transactions) {
    for t in 0..history.len() {
        let times = u64::from(history.invoked[t]) << 32 | u64::from(history.completed[t]);
        let kind = u64::from(history.process[t]) << 8 | history.outcome[t] as u64;
        [times, kind, history.first[t].into()].iter().for_each(|word| hash.word(*word));
    }
    for op in &history.ops {
        hash.word(u64::from(op.key) << 8 | op.kind as u64);
        hash.word(u64::from(op.value) << 32 | u64::from(op.length));
    }
    history.elements.iter().for_each(|element| hash.word((*element).into()));
    history.version_value.iter().for_each(|value| hash.word(*value as u64));
    history.keys.iter().for_each(|key| hash.write(key.as_bytes()));
}
