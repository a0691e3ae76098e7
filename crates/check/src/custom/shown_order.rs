//! A heuristic for logs that are read as a whole and can be overwritten, such as a text that grows by
//! appends: values went in next to each other as answers show them.
//!
//! Overlapping appends that are overwritten before anybody reads them make a new state for each of
//! their orders, and no answer prefers one. So once the order has left what answers show, only one is
//! tried: that of the completions. That turns k! states into 2^k.

use std::collections::BTreeSet;

use crate::search::Map;
use serde_json::Value;

use crate::custom::json::scalars;
use crate::custom::named_history::NamedOperation;
use crate::custom::protocol::ModelAnswer;

/// The sequences of one key's arguments that its answers show. A value's id is the index of its first writer.
pub(crate) struct ShownOrder {
    /// By the index of the operation.
    writes: Vec<Option<ValueWrite>>,
    /// The values with which an answer begins.
    starts: BTreeSet<usize>,
    /// The values that follow each other in an answer.
    neighbours: BTreeSet<(usize, usize)>,
}

#[derive(Clone, Copy)]
struct ValueWrite {
    value: usize,
    /// `None` if several operations have the value, since the search does not tell equal calls apart.
    completed: Option<u64>,
}

/// How far a search has come in a [`ShownOrder`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum ShownProgress {
    #[default]
    Empty,
    /// Answers show the latest writes in this order, up to this value.
    Shown(usize),
    /// They do not, and the last write completed at this rank.
    Hidden(u64),
}

impl ShownOrder {
    /// `None` if no answer shows two values.
    pub fn from_operations(operations: &[&NamedOperation]) -> Option<ShownOrder> {
        let values = rarest_arguments(operations);
        let mut writers = Map::<&Value, Vec<usize>>::default();
        for (index, value) in values.iter().enumerate() {
            if let Some(value) = *value {
                writers.entry(value).or_default().push(index);
            }
        }
        let write = |(value, operation): (&Option<&Value>, &&NamedOperation)| {
            let writers = &writers[(*value)?];
            let completed = (writers.len() == 1).then_some(operation.completed.unwrap_or(u64::MAX));
            Some(ValueWrite { value: writers[0], completed })
        };
        let writes = values.iter().zip(operations).map(write).collect();
        let mut order = ShownOrder { writes, starts: BTreeSet::new(), neighbours: BTreeSet::new() };
        let finder = ValueFinder::from_writers(&writers);
        for operation in operations {
            let Some(ModelAnswer::Value { value: answer, .. }) = &operation.answer else { continue };
            // A repeated argument shows nothing.
            if *answer != operation.arguments {
                let shown = finder.values_in(answer);
                order.starts.extend(shown.first());
                order.neighbours.extend(shown.windows(2).map(|pair| (pair[0], pair[1])));
            }
        }
        (!order.neighbours.is_empty()).then_some(order)
    }

    /// The progress after the operation at this index, which writes; `None` if it is not its turn.
    pub fn advance(&self, progress: ShownProgress, operation: usize) -> Option<ShownProgress> {
        let Some(ValueWrite { value, completed }) = self.writes[operation] else { return Some(progress) };
        let follows = matches!(progress, ShownProgress::Shown(last) if self.neighbours.contains(&(last, value)));
        if follows || self.starts.contains(&value) {
            return Some(ShownProgress::Shown(value));
        }
        match (progress, completed) {
            (ShownProgress::Hidden(last), Some(completed)) if completed < last => None,
            _ => Some(ShownProgress::Hidden(completed.unwrap_or(0))),
        }
    }
}

/// For each operation, the number or text in its arguments that the fewest operations have.
fn rarest_arguments<'a>(operations: &[&'a NamedOperation]) -> Vec<Option<&'a Value>> {
    let mut counts = Map::<&Value, usize>::default();
    for value in operations.iter().flat_map(|operation| scalars(&operation.arguments)) {
        *counts.entry(value).or_default() += 1;
    }
    operations.iter().map(|it| scalars(&it.arguments).into_iter().min_by_key(|value| counts[value])).collect()
}

/// Finds written values in answers, also as parts of a text.
struct ValueFinder<'a> {
    writers: &'a Map<&'a Value, Vec<usize>>,
    texts: Map<&'a [u8], usize>,
    lengths: BTreeSet<usize>,
}

impl<'a> ValueFinder<'a> {
    fn from_writers(writers: &'a Map<&'a Value, Vec<usize>>) -> ValueFinder<'a> {
        let texts = writers.iter().filter_map(|(value, indices)| Some((value.as_str()?.as_bytes(), indices[0])));
        let texts: Map<&[u8], usize> = texts.filter(|(text, _)| !text.is_empty()).collect();
        let lengths = texts.keys().map(|text| text.len()).collect();
        ValueFinder { writers, texts, lengths }
    }

    fn values_in(&self, answer: &'a Value) -> Vec<usize> {
        let mut found = Vec::new();
        for scalar in scalars(answer) {
            match self.writers.get(scalar) {
                Some(indices) => found.push(indices[0]),
                None => found.extend(self.split(scalar.as_str().unwrap_or_default().as_bytes())),
            }
        }
        found
    }

    /// Takes the longest value at each position, and skips bytes at which none begins.
    fn split(&self, mut text: &[u8]) -> Vec<usize> {
        let mut found = Vec::new();
        while !text.is_empty() {
            let mut lengths = self.lengths.range(..=text.len()).rev();
            let longest = lengths.find_map(|&length| Some((length, *self.texts.get(&text[..length])?)));
            found.extend(longest.map(|(_, value)| value));
            text = &text[longest.map_or(1, |(length, _)| length)..];
        }
        found
    }
}
